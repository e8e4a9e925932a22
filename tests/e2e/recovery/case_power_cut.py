#!/usr/bin/python3
"""All hosts of a cluster lose power and restart in the worst order, and the cluster recovers without an operator.

The cluster is the one from MANUAL SETUP in holdfastd(8).  The mounts start first, while no node is running; one of
them is on the host of a node.  No lock is granted until a quorum is back, and then every mount can lock."""
# seconds: 30
# sanitized: no
import tempfile
import time

from cluster import check, equal, run_case
from machines import Machines
from man_examples import HOSTS, run_section
from typist import Typist

LIMIT_S = 120
# Add a second mount, on the host of node 2.
ALSO_MOUNT = """
cd /root && holdfast cert certs mount/b
ssh b mkdir -p /etc/holdfast/mount /locks && scp certs/mount-b/* b:/etc/holdfast/mount/
ssh b "echo 'a:7100,b:7100,c:7100 /locks holdfast tls=/etc/holdfast/mount,timeout=2s,_netdev,nofail 0 0' >> /etc/fstab"
sed -i 's/_netdev/timeout=2s,_netdev/' /etc/fstab
ssh b mount /locks
"""
# Kills every process except init.
POWER_CUT = "umount -l /locks 2>/dev/null; rm -rf /run/*.pid /run/holdfast; kill -9 -1"
TAKE = "( set -C; echo $$ > /locks/job ) && rm /locks/job"


def typed(machine, text):
    """Exit status and output of a command."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        status = machine.run(text, output).wait(LIMIT_S)
        output.seek(0)
        return status, output.read()


def must(machine, text):
    status, output = typed(machine, text)
    equal(status, 0, f"{machine.name}: {text}: {output}")
    return output


def wait_for_lock(machine):
    end = time.monotonic() + LIMIT_S
    while True:
        status, output = typed(machine, TAKE)
        if status == 0:
            return
        check(time.monotonic() < end, f"{machine.name} has no locks: {output}")


def main(t):
    with Machines(t, HOSTS) as machines:
        run_section(Typist(t, machines), "MANUAL SETUP")
        must(machines["web1"], ALSO_MOUNT)
        token = must(machines["web1"], "holdfast acquire kept --ttl 10m").strip()
        for name in ("a", "b", "c", "web1"):
            typed(machines[name], POWER_CUT)
        for name in ("web1", "b"):
            must(machines[name], "mount -a")
            check(typed(machines[name], TAKE)[0] != 0, f"{name} has a lock without a cluster")
        must(machines["b"], "systemctl start holdfastd")
        check(typed(machines["b"], TAKE)[0] != 0, "one node of three granted a lock")
        must(machines["c"], "systemctl start holdfastd")
        for name in ("b", "web1"):
            wait_for_lock(machines[name])
        must(machines["a"], "systemctl start holdfastd")
        check(token in must(machines["web1"], "holdfast show kept"), "a lease from before")


run_case(main)
