#!/usr/bin/python3
"""Mounts from /etc/fstab under a real systemd, started by `mount` or by their unit.  A killed daemon is replaced, and
systemd keeps both the new daemon and the mount.  Stopping the unit unmounts cleanly.  Restarting it recovers from the
death of the supervisor."""
# seconds: 10
# sanitized: no
from booted import Booted
from cluster import equal, run_case, wait_for

UNIT = "locks.mount"
FIELD = "sed -n 's/^{}=//p' /locks/.holdfast/status"


def read(m, field):
    return m.run(FIELD.format(field)).stdout.strip()


def daemons(m):
    """Return the mount's processes, including supervisors."""
    return m.run("pgrep -x mount.holdfast", status=None).stdout.split()


def wait_unit(m, state):
    """Wait for the unit's state, because systemd notices external mounts and unmounts asynchronously."""
    wait_for(f"the unit to be {state}", 90, lambda: m.show(UNIT, "ActiveState") == state)


def check_lock_survives(m):
    """Check that a program keeps its lock while daemons are killed."""
    wait_unit(m, "active")
    m.run("systemd-run --unit=holder flock -F /locks/held sleep 1000")
    wait_for("the lock", 90, lambda: m.run("flock -n /locks/held true", status=None).returncode == 1)
    pid = read(m, "pid")
    for i in range(1, 3):
        m.run(f"kill -9 $(cat /proc/{pid}/task/{pid}/children)")
        equal(read(m, "restarts"), str(i), "restarts")
        m.run("flock -n /locks/held true", status=1)
        equal(m.show(UNIT, "ActiveState"), "active", "the unit")
    m.run("systemctl daemon-reload")
    equal(read(m, "pid"), pid, "the keeper")
    m.run("systemctl stop holder; flock -n /locks/held true")


def is_over(m):
    wait_for("the end of its processes", 90, lambda: not daemons(m))
    equal(m.run("grep fuse.holdfast /proc/mounts", status=None).stdout, "", "mounts")
    wait_unit(m, "inactive")


def main(t):
    with Booted(t, before="mkdir /locks; echo 'local /locks holdfast defaults 0 0' >>/etc/fstab") as m:
        check_lock_survives(m)  # This mount was started at boot.
        stopped = m.run(f"systemctl stop {UNIT}", status=None)
        equal(stopped.returncode, 0, f"exit status of systemctl stop; journal:\n{m.journal(UNIT)}")
        is_over(m)
        m.run("mount /locks")
        check_lock_survives(m)
        m.run(f"kill -9 {read(m, 'pid')}")
        wait_for("the end of its daemon", 90, lambda: not daemons(m))
        m.run("! ls /locks")
        m.run(f"systemctl restart {UNIT}")
        equal(read(m, "restarts"), "0", "restarts")
        m.run("umount /locks")
        is_over(m)


if __name__ == "__main__":
    run_case(main)
