"""Every kind of mount survives the death of its daemon: unprivileged, from fstab, and in a container."""
import ctypes
import errno
import fcntl
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

from cluster import wait_for
from fs_control import control
from mountlib import NOBODY, Mount, Node, acquire, fails, fuse_for_all, in_child, is_mounted, program, show, take
from users_mount import UsersMount

OPTIONS = None
CLONE_NEWNS = 0x20000


def children(pid):
    """Return the live children of a process."""
    with open(f"/proc/{pid}/task/{pid}/children", encoding="utf-8") as f:
        found = [int(child) for child in f.read().split()]
    return [child for child in found if state(child) not in "ZX"]


def state(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
            return f.read().rsplit(")", 1)[1].split()[0]
    except OSError:
        return "X"


def kill(keeper):
    """Send SIGKILL to the mount's daemon."""
    wait_for(lambda: children(keeper))
    os.kill(children(keeper)[-1], signal.SIGKILL)


def check_locks_survive(m, keeper, uid=None):
    """Kill the daemon twice, and check that the same process still holds its locks exclusively."""
    def use():
        fd = acquire(m.path("lease"))
        mine, other = (os.open(m.path("locked"), os.O_CREAT | os.O_RDWR) for _ in range(2))
        fcntl.flock(mine, fcntl.LOCK_EX)
        before = int(show(control(m, "status"))["restarts"])
        for i in range(1, 3):
            kill(keeper)
            with fails("EAGAIN"):
                fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert int(show(control(m, "status"))["restarts"]) == before + i
        os.write(fd, b"release")
        for one in (fd, mine, other):
            os.close(one)
        take(m.path("lease"))
        os.unlink(m.path("lease"))

    in_child(use, uid)


def apart(function):
    """Use a private mount namespace.  Only containers see its mounts, through a directory in /mnt."""
    if subprocess.run(["unshare", "--mount", "--pid", "--fork", "true"], check=False, capture_output=True).returncode:
        raise unittest.SkipTest("no name spaces here")

    def alone():
        assert ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        # Drop the copies of other tests' mounts, which cannot exit while any namespace has them.
        subprocess.run(["umount", "--all", "--lazy", "--types", "fuse.holdfast"], check=False)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/mnt"], check=True)
        subprocess.run(["mount", "--make-shared", "/mnt"], check=True)
        function()

    in_child(alone)


def test_unprivileged_mount_survives_a_crash():
    with fuse_for_all(), UsersMount() as m:
        check_locks_survive(m, m.process.pid, NOBODY)
        with fails("EACCES"):  # Other users still have no access.
            os.listdir(m.dir)
        m.process.shut_down()  # The unmount works although a previous daemon made the mount.
        assert not is_mounted(m.dir)


def cover(path, text):
    """Mount other contents over a file."""
    with open("/mnt/" + os.path.basename(path), "w", encoding="utf-8") as f:
        f.write(text)
        os.fchmod(f.fileno(), 0o755)
    subprocess.run(["mount", "--bind", f.name, path], check=True)


def test_unprivileged_allow_other_mount_survives_a_crash():
    """The mount uses `allow_other`, and recovers even when mounting and unmounting are no longer permitted."""
    def use():
        cover("/etc/fuse.conf", "user_allow_other\n")
        with UsersMount("allow_other") as m:
            cover(shutil.which("fusermount3"), "#!/bin/sh\nexit 1\n")
            check_locks_survive(m, m.process.pid, NOBODY)
            check_locks_survive(m, m.process.pid)
            m.process.shut_down()
            assert is_mounted(m.dir)
            with fails("ENOTCONN"):
                os.listdir(m.dir)

    with fuse_for_all():
        apart(use)


class ContainedMount(Mount):
    """A mount that runs in a container, as PID 1 or not, and propagates to the host below /mnt."""

    def __init__(self, prepare="true", first=True):
        self.prepare, self.first = prepare, first
        super().__init__(base=tempfile.mkdtemp(dir="/mnt"))

    def argv(self):
        script = self.prepare + ("; exec \"$@\"" if self.first else "; \"$@\"; exit $?")
        return ["unshare", "--pid", "--fork", "--kill-child", "--mount", "--propagation", "unchanged", "bash", "-ec",
                "mount -t proc proc /proc; " + script, "container", *super().argv()]

    def keeper(self):
        """Return the supervisor's pid in the test's namespace."""
        first = children(self.process.pid)[0]
        return first if self.first else children(first)[0]

    def close(self):
        os.kill(self.keeper(), signal.SIGTERM)
        self.process.check_exit()
        assert not is_mounted(self.dir)
        super().close()


def test_mount_in_a_container_survives_a_crash():
    """The supervisor runs as PID 1 or under an init process, and on a read-only file system."""
    read_only = "mount -o remount,bind,ro /; test ! -w /"

    def use():
        for arguments in ((), ("true", False), (read_only,)):
            with ContainedMount(*arguments) as m:
                check_locks_survive(m, m.keeper())

    apart(use)


class OddlyNumberedMount(ContainedMount):
    """A mount in a container that sees the host's /proc, in which the supervisor's pid belongs to another process."""

    def __init__(self, number):
        self.number = number
        super().__init__(first=False)

    def argv(self):
        # LeakSanitizer would read the wrong /proc too.
        script = ('export ASAN_OPTIONS=${ASAN_OPTIONS-}:detect_leaks=0; '
                  'echo $(($1 - 1)) >/proc/sys/kernel/ns_last_pid; shift; "$@"; exit $?')
        return ["unshare", "--pid", "--fork", "--kill-child", "bash", "-ec", script, "container", str(self.number),
                *Mount.argv(self)]


def test_recovery_ignores_a_stopped_process_with_the_same_pid():
    if not os.path.exists("/proc/sys/kernel/ns_last_pid"):
        raise unittest.SkipTest("processes can't be numbered here")

    def use():
        with subprocess.Popen(["sleep", "1000"]) as other:
            other.send_signal(signal.SIGSTOP)
            try:
                with OddlyNumberedMount(other.pid) as m:
                    check_locks_survive(m, m.keeper())
            finally:
                other.kill()

    apart(use)


class LimitedMount(Mount):
    """A mount with a low file size limit."""

    def argv(self):
        # TSan would write a larger file in TMPDIR.
        return ["env", "TMPDIR=/nonexistent", "prlimit", "--fsize=100000", *super().argv()]


def test_file_size_limit_disables_only_crash_recovery():
    """Under `ulimit -f` the mount works, but cannot replace a crashed daemon."""
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        node = Node(base)
        try:
            with LimitedMount(source=node.address) as m:
                take(m.path("x"))
                assert f" error={errno.EFBIG}\n" in m.process.text()
                kill(m.process.pid)
                wait_for(lambda: not m.process.alive())
                with fails("ENOTCONN"):
                    os.listdir(m.dir)
        finally:
            node.close()


def test_exit_status_is_correct_with_sigchld_ignored():
    """The exit status is correct even if the parent ignores SIGCHLD."""
    ignore = "import os, sys; from signal import *; signal(SIGCHLD, SIG_IGN); os.execv(sys.argv[1], sys.argv[1:])"
    done = subprocess.run([sys.executable, "-c", ignore, program("mount.holdfast"), "nonsense", "/mnt", "-f"],
                          check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == 32 and "nonsense" in done.stderr, done


def limit(keeper, soft, hard):
    """Set the limit on the user's processes that applies to the next fork."""
    in_child(lambda: resource.prlimit(keeper, resource.RLIMIT_NPROC, (soft, hard)), NOBODY)


def test_recovery_waits_while_fork_fails():
    """If the process limit temporarily prevents a new daemon, the mount waits."""
    with fuse_for_all(), UsersMount() as m:
        keeper = m.process.pid
        most = resource.getrlimit(resource.RLIMIT_NPROC)[1]
        limit(keeper, 0, most)
        kill(keeper)
        wait_for(lambda: f" error={errno.EAGAIN}\n" in m.process.text())
        limit(keeper, most, most)
        check_locks_survive(m, keeper, NOBODY)


def read(path):
    with open(path, encoding="utf-8", errors="replace") as f:
        return f.read()
