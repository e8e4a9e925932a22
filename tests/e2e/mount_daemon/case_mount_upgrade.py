#!/usr/bin/python3
"""A mount upgrades to the installed executable and keeps its locks and waiters, but refuses an incompatible executable.
kill -9 of the supervisor leaves a dead mount."""
# seconds: 15
import contextlib
import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys

from cluster import check, equal, expect_errno, is_mounted, run_case, unmount, wait_for
from errno import ECONNABORTED, ENOTCONN

WAITER = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
print("locked", flush=True)
"""


def status(directory):
    with open(directory + "/.holdfast/status", encoding="utf-8") as f:
        return dict(line.rstrip("\n").split("=", 1) for line in f)


def waiters(path):
    return int(re.search(rb"^waiters=(\d+)$", os.getxattr(path, "user.holdfast.report"), re.M)[1])


def install(program, text=None):
    """Replace the executable with a new file, as a package manager does."""
    if text is None:
        shutil.copy(program + ".built", program + ".new")
    else:
        with open(program + ".new", "w", encoding="utf-8") as f:
            f.write(text)
    os.chmod(program + ".new", 0o755)
    os.rename(program + ".new", program)


def restarts(directory, n):
    wait_for(f"restart {n}", 60, lambda: int(status(directory)["restarts"]) == n)


def upgrade_keeps_locks_and_waiters(program, directory, read_log):
    """Upgrade a running mount."""
    pid = int(status(directory)["pid"])
    path = directory + "/held"
    with open(path, "w", encoding="utf-8") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        lease = os.open(directory + "/lease", os.O_CREAT | os.O_EXCL | os.O_RDWR)
        waiter = subprocess.Popen([sys.executable, "-c", WAITER, path], stdout=subprocess.PIPE, text=True)
        wait_for("the waiter to be queued", 60, lambda: waiters(path) == 1)
        for n, text in enumerate((None, "#!/bin/sh\nexit 1\n", "nonsense", None), 1):
            install(program, text)
            os.kill(pid, signal.SIGUSR2)
            restarts(directory, n)
            equal(int(status(directory)["pid"]), pid, "the keeper")
            equal(is_new(pid), text is None, f"the new program, after {text!r}")
        rejected = re.findall(rf'level=error .* program="?{re.escape(program)}"? status=', read_log())
        equal(len(rejected), 2, "log entries about a rejected program")
        os.write(lease, b"release")
        os.close(lease)
        equal(subprocess.run(["flock", "-n", path, "true"], check=False).returncode, 1, "a competing flock")
        fcntl.flock(held, fcntl.LOCK_UN)
        equal(waiter.stdout.readline(), "locked\n", "the waiter")
        equal(waiter.wait(60), 0, "its exit status")


def is_new(pid):
    """Return whether the supervisor runs the installed executable."""
    return not os.readlink(f"/proc/{pid}/exe").endswith("(deleted)")


def mount_on_the_working_directory_upgrades(program, source):
    """After `cd /locks; mount.holdfast SOURCE .`, the new executable must not access the mount, which waits for it."""
    os.mkdir("within")
    subprocess.run([program, source, ".", "-o", "timeout=60s,log=../within.log"], check=True, timeout=60,
                   cwd="within")
    directory = os.path.abspath("within")
    pid = int(status(directory)["pid"])
    install(program)
    os.kill(pid, signal.SIGUSR2)
    restarts(directory, 1)
    check(is_new(pid), "a mount started inside its mount point was not upgraded")
    unmount(directory)


@contextlib.contextmanager
def foreground(*argv):
    """Run a mount whose supervisor is a child of this process."""
    with subprocess.Popen(argv) as keeper:
        try:
            yield keeper
        finally:
            keeper.terminate()


def upgrade_signal_during_startup_is_safe(program, c):
    """The package is upgraded while the mount still waits for the cluster."""
    os.mkdir("early")
    c.nodes[1].process.stop()
    with foreground(program, c.addresses(), "early", "-f", "-o", "timeout=10m,log=early.log") as keeper:
        def knows():
            with open(f"/proc/{keeper.pid}/status", encoding="utf-8") as f:
                blocked = dict(line.split(":", 1) for line in f)["SigBlk"]
            return int(blocked, 16) & 1 << signal.SIGUSR2 - 1
        wait_for("the supervisor to block SIGUSR2", 60, knows)
        install(program)
        keeper.send_signal(signal.SIGUSR2)
        c.nodes[1].process.cont()
        wait_for("the mount", 60, lambda: is_mounted(os.path.abspath("early")))
        restarts("early", 1)
        check(is_new(keeper.pid), "SIGUSR2 during startup did not upgrade the mount")


def hung_upgrade_check_loses_no_lock(program, source):
    """The new executable hangs in the compatibility check.  Locks with a TTL below the check's timeout stay held."""
    os.mkdir("vain")
    with foreground(program, source, "vain", "-f", "-o", "session_ttl=3s,timeout=60s,log=vain.log") as keeper:
        wait_for("the mount", 60, lambda: is_mounted(os.path.abspath("vain")))
        with open("vain/held", "a", encoding="utf-8") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            install(program, "#!/bin/sh\nexec sleep 1000\n")
            keeper.send_signal(signal.SIGUSR2)
            restarts("vain", 1)
            os.fsync(held.fileno())
    install(program)


def upgrade_checks_libfuse(t, program, source):
    """An upgrade needs no custom I/O from libfuse, and is refused if libfuse cannot serve the mount."""
    os.mkdir("libfuse")
    script = (f"#!/bin/sh\nexport LD_PRELOAD={t.build}/tests/e2e/nofuse.so {{}}\n"
              f'export ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0"\nexec {program}.built "$@"\n')
    with foreground(program, source, "libfuse", "-f", "-o", "timeout=60s,session_ttl=10m,log=libfuse.log") as keeper:
        wait_for("the mount", 60, lambda: is_mounted(os.path.abspath("libfuse")))
        with open("libfuse/held", "a", encoding="utf-8") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            for n, variable in enumerate(("NOFUSE_REPLIES=1", ""), 1):
                install(program, script.format(variable))
                keeper.send_signal(signal.SIGUSR2)
                restarts("libfuse", n)
                equal(is_new(keeper.pid), not variable, f"the new program runs, with '{variable}'")
                os.fsync(held.fileno())
    with open("libfuse.log", encoding="utf-8") as f:
        check("libfuse cannot serve" in f.read(), "the log does not explain the refusal")
    install(program)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    os.chdir(t.directory)
    program = t.directory + "/mount.holdfast"
    os.symlink(t.program("mount.holdfast"), program + ".built")
    install(program)

    os.mkdir("back")
    options = "ttl=10m,session_ttl=10m,timeout=60s,log=back.log"
    subprocess.run(["./mount.holdfast", c.addresses(), "back", "-o", options], check=True, timeout=60)
    back = t.directory + "/back"

    def read_log():
        with open(t.directory + "/back.log", encoding="utf-8") as f:
            return f.read()

    upgrade_keeps_locks_and_waiters(program, back, read_log)
    pid = int(status(back)["pid"])
    unmount(back)
    wait_for("its end", 60, lambda: not os.path.exists(f"/proc/{pid}"))

    mount_on_the_working_directory_upgrades(program, c.addresses())
    upgrade_signal_during_startup_is_safe(program, c)
    hung_upgrade_check_loses_no_lock(program, c.addresses())
    upgrade_checks_libfuse(t, program, c.addresses())

    a = c.mount("a")
    fd = os.open(a.path("x"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    a.kill()
    expect_errno((ENOTCONN, ECONNABORTED), lambda: os.stat(a.path("x")), "stat below a dead mount")
    expect_errno((ENOTCONN, ECONNABORTED), lambda: os.close(fd), "close of a file there")
    check(is_mounted(a.dir), "a dead mount is gone")
    a.start()


if __name__ == "__main__":
    run_case(main)
