#!/usr/bin/python3
"""`holdfast cluster create` under a real systemd: its services start, also after a boot, and machines join through the
one that answers them."""
# seconds: 10
# sanitized: no
import json
import os
import sys

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
from booted import Booted  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402

UNIT = "holdfast-invitations.service"
PLACE = "/usr/local/lib/systemd/system"
EXPOSURE_MAX = 25  # Tenths, as `systemd-analyze security` counts; 100 is no protection at all.
ADDRESS = "10.99.0.1"  # A machine has one that others can use; this one has it on loopback.


def name(m):
    """As Debian does, the host name is that of a loopback address: it is of no use for others."""
    m.run(f"ip address add {ADDRESS}/32 dev lo; ip link set lo up")
    m.write("/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 booted\n")


def refused(m, text, *words):
    done = m.run(text, status=1)
    check(all(word in done.stderr for word in words), f"$ {text}\n{done.stderr}")


def traces(m):
    """What another cluster has left is not touched."""
    m.run("mkdir -p /var/lib/holdfast/node; touch /var/lib/holdfast/node/something")
    refused(m, f"holdfast cluster create --name {ADDRESS}", "/var/lib/holdfast/node")
    m.run("rm -r /var/lib/holdfast/node; test ! -e /etc/holdfast/ca")


def interrupted(m):
    """The port is taken: it says so, and goes on where it stopped."""
    m.run("systemd-run --quiet --unit=taken python3 -m http.server 7100")
    wait_for("another server", 90, lambda: m.run("ss -Hltn 'sport = 7100'").stdout)
    refused(m, f"holdfast cluster create --name {ADDRESS}", "7100")
    m.run("systemctl stop taken")


def main(t):
    with Booted(t) as m:
        m.run(f"systemd-analyze verify {UNIT}")
        m.run(f"systemd-analyze security --offline=true --threshold={EXPOSURE_MAX} {PLACE}/{UNIT}")
        name(m)
        traces(m)
        interrupted(m)
        made = json.loads(m.run("holdfast cluster create --json").stdout)
        equal(made["client_address"], ADDRESS + ":7100", "its address")
        m.run("set -C; echo x >/locks/job")
        for unit in ("holdfastd", "holdfast-mount@locks"):
            equal(m.run(f"systemctl is-enabled {unit}").stdout, "enabled\n", unit)

        # The same machine as another one that only uses locks: it has no mount, and no certificate for one.
        m.run("systemctl stop holdfast-mount@locks; rm -r /etc/holdfast/mounts /etc/holdfast/tls-mount")
        word = made["invitations"][1]["word"]
        done = m.run(f"holdfast cluster join {word}", status=1)
        check("'booted'" in done.stderr, done.stderr)
        m.run(f"rm -r /etc/holdfast/ca/mount-booted; holdfast cluster join {word}; test -e /locks/job")
        for one in json.loads(m.run("holdfast cluster invite --list --json").stdout)["invitations"]:
            m.run(f"holdfast cluster invite --end {one['id']}")
        wait_for("the end of the service with the last word", 90, lambda: m.show(UNIT, "ActiveState") == "inactive")


if __name__ == "__main__":
    run_case(main)
