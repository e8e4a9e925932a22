#!/usr/bin/python3
"""All machines of docs/cluster.md lose their power and start again in the worst order: nobody types a command.

The hosts of the locks come first, while no node runs; one of them also has a node, which starts behind its mount.
Until a majority is back nobody gets a lock, and then everybody can."""
# seconds: 30
# sanitized: no
import os
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "lib")]
import pages  # noqa: E402
from case_pages import GO_ON, WORK, Reader, read  # noqa: E402
from cluster import check, equal, run_case  # noqa: E402
from machines import Machines  # noqa: E402

LIMIT_S = 120
# As somebody does it who read the page: the second host of locks is the machine of a node.
ALSO_MOUNT = """
cd /root && holdfast cert certs mount/b
ssh b mkdir -p /etc/holdfast/mount /locks && scp certs/mount-b/* b:/etc/holdfast/mount/
ssh b "echo 'a:7100,b:7100,c:7100 /locks holdfast tls=/etc/holdfast/mount,timeout=2s,_netdev,nofail 0 0' >> /etc/fstab"
sed -i 's/_netdev/timeout=2s,_netdev/' /etc/fstab
ssh b mount /locks
"""
POWER_CUT = "umount -l /locks 2>/dev/null; rm -rf /run/*.pid /run/holdfast; kill -9 -1"  # (All but the first process.)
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
    with Machines(t, ["a", "b", "c", "d", "web1"]) as machines:
        machines["web1"].write("/root/work", WORK, 0o755)
        reader = Reader(machines)
        for block in pages.blocks("docs/cluster.md", read("cluster")[1].split(GO_ON)[0]):
            reader.run(block)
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
