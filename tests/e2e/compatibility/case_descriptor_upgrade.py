"""The descriptors of an fcntl lock keep it through a live upgrade from 0.9.0, and through the rollback."""
# seconds: 5
# released: yes
import errno
import fcntl
import os
import signal

import released
from cluster import Mount, equal, expect_errno, run_case, wait_for
from jobs import install, replace_daemon
from two_hosts import LIMITS, expect_locked, start_cluster, try_lock


def open_name(mount, name):
    return os.open(mount.path(name), os.O_CREAT | os.O_RDWR)


def is_lost(fd):
    try:
        os.fsync(fd)
    except OSError as e:
        return e.errno == errno.ESTALE
    return False


def check_switch(c, m, other, name, switch):
    """Lock through several descriptors, replace the program with `switch`, and check who carries each lock."""
    carriers = [open_name(m, f"{name}-shared") for _ in range(3)]
    for offset, fd in enumerate(carriers):
        fcntl.lockf(fd, fcntl.LOCK_EX, 1, offset)
    bystander = open_name(m, f"{name}-shared")
    idle, later = (open_name(m, f"{name}-reused") for _ in range(2))
    fcntl.lockf(idle, fcntl.LOCK_EX)
    fcntl.lockf(idle, fcntl.LOCK_UN)
    fcntl.lockf(later, fcntl.LOCK_EX)

    switch()
    rivals = [open_name(other, f"{name}-{suffix}") for suffix in ("shared", "reused")]
    for fd in rivals:
        expect_locked(fd, f"a lock after the {name}")
    equal([is_lost(fd) for fd in (*carriers, later)], [False] * 4, f"lost descriptors after the {name}")

    c.cli("break", f"{name}-shared", "--token", other.token(f"{name}-shared"))
    wait_for("the loss", 60, lambda: is_lost(carriers[0]))
    equal([is_lost(fd) for fd in (*carriers, bystander)], [True, True, True, False], "lost descriptors after a break")
    expect_errno(errno.ESTALE, lambda: os.write(carriers[-1], b"stale"), "a write without the lock")
    fcntl.lockf(later, fcntl.LOCK_UN)
    try_lock(rivals[1])
    for fd in (*carriers, bystander, idle, later, *rivals):
        os.close(fd)


def main(t):
    c = start_cluster(t)
    old = os.path.join(released.programs(released.RELEASES["0.9.0"]), "mount.holdfast")
    directory = os.path.join(t.directory, "installed")
    program = os.path.join(directory, "mount.holdfast")
    os.mkdir(directory)
    install(old, program)
    m = Mount(released.with_programs(c, directory), "switched", c.addresses(), LIMITS)
    other = c.mount("other", options=LIMITS)

    def switch_to(new):
        before = m.read(".holdfast/status")["version"]
        install(new, program)
        replace_daemon(m, lambda: m.process.signal(signal.SIGUSR2))
        wait_for("another version", 60, lambda: m.read(".holdfast/status")["version"] != before)

    check_switch(c, m, other, "upgrade", lambda: switch_to(t.program("mount.holdfast")))
    check_switch(c, m, other, "rollback", lambda: switch_to(old))
    equal(m.unmount(), 0, "exit status of the mount")


if __name__ == "__main__":
    run_case(main)
