#!/usr/bin/python3
"""Services under a real systemd while the packages are upgraded, removed and purged; tests/deploy/packages runs it.

    upgrade_services.py BUILDDIR DIR

DIR is a Debian system with Holdfast installed and newer packages in /home/new/holdfast/new.  It is not modified.
"""
import subprocess

from booted import Booted
from cluster import check, equal, run_case, wait_for

ADDRESS = "10.99.0.1"
SERVICES = ["holdfastd", "holdfast-invitations", "holdfast-mount@locks"]
APT = "DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 apt-get -q -y --no-install-recommends"


def states(m):
    return [m.show(unit, "ActiveState") for unit in SERVICES]


def main(t):
    with Booted(t, system=t.arguments[0]) as m:
        subprocess.run(["nsenter", "--net", "--target", m.pid, "ip", "address", "add", ADDRESS, "dev", "lo"],
                       check=True)
        m.run(f"holdfast cluster create --name {ADDRESS}")
        equal(states(m), ["active"] * 3, "a new cluster")
        m.run("(set -C; echo me >/locks/job); echo renew 1h >/locks/job")
        pids = [m.show(unit, "MainPID") for unit in SERVICES]

        m.run(f"{APT} install /home/new/holdfast/new/*.deb", seconds=300)
        equal(states(m), ["active"] * 3, "after the upgrade")
        same = [m.show(unit, "MainPID") == pid for unit, pid in zip(SERVICES, pids)]
        equal(same, [False, False, True], "services that kept their PID")
        wait_for("the node", 30, lambda: m.run("holdfast ls", status=None).returncode == 0, pause=0.2)
        m.run("set -C; echo me >/locks/job", status=1)
        check("token=" in m.read("/locks/job"), "the lock is gone")

        m.run(f"{APT} remove holdfastd", seconds=300)
        equal(states(m), ["inactive", "inactive", "active"], "after a removal")
        m.run("ls /var/lib/holdfast/node/meta.db")
        m.run("systemctl stop holdfast-mount@locks")
        m.run(f"{APT} purge 'holdfast*'", seconds=300)
        equal(m.run("ls -A /etc/holdfast; find /etc/systemd /var/lib/holdfast -name '*holdfast*'", status=None).stdout,
              "ca\n", "what a purge leaves")


if __name__ == "__main__":
    run_case(main)
