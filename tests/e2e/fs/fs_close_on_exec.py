"""The FLUSH that exec(2) sends does not make the daemon read /proc/PID/stat or /proc/PID/fd.

On some kernels those reads wait for the exec, which deadlocks the mount.  inotify shows them on every kernel."""
import contextlib
import os
import re
import select
import subprocess
import sys
import tempfile

from mountlib import Mount
from races import syscall

OPTIONS = None
IN_OPEN = 0x20
MNT_DETACH = 2

PROGRAM = """
import os, sys
path = sys.argv[1]
{setup}
print(os.getpid(), flush=True)
os.read(0, 1)
os.execvp("cat", ["cat"])
"""
CREATE = "fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)"
ACQUIRE = "fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)"


@contextlib.contextmanager
def without_program(pid):
    """Imitate the affected kernels, which unmap the old program before the FLUSH.  Linux 7.3 does so after it."""
    path = f"/proc/{pid}/status"
    with open(path, "rb") as real, tempfile.NamedTemporaryFile(buffering=0) as edited:
        edited.write(re.sub(rb"(VmExe:\s+)\d+", rb"\g<1>0", real.read()))
        subprocess.run(["mount", "--bind", edited.name, path], check=True)
        try:
            yield
        finally:
            syscall("umount2", path, MNT_DETACH)


def check_exec(path, *setup, parent_exits=False):
    """Run the statements `setup` in a new process, and watch /proc while that process or its child calls exec."""
    argv = [sys.executable, "-c", PROGRAM.format(setup="\n".join(setup)), path]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process, \
            open(syscall("inotify_init1", os.O_CLOEXEC), "rb", buffering=0) as events:
        pid = int(process.stdout.readline())
        if parent_exits:
            process.wait(60)
        for name in "stat", "fd":
            syscall("inotify_add_watch", events.fileno(), f"/proc/{pid}/{name}", IN_OPEN)
        with without_program(pid):
            process.stdin.write(b"\nechoed\n")
            assert process.stdout.readline() == b"echoed\n"
        assert not select.select([events], [], [], 0)[0], "the daemon has read /proc during the exec"
        os.listdir(f"/proc/{pid}/fd")
        assert select.select([events], [], [], 0)[0], "inotify does not report reads of /proc"


def test_exec_by_the_creator_stores_the_file():
    with Mount() as m:
        check_exec(m.path("new"), CREATE)
        assert os.path.exists(m.path("new"))


def test_exec_by_a_child_of_the_creator_reads_nothing():
    with Mount() as m:
        check_exec(m.path("new"), CREATE, "if os.fork(): os._exit(os.wait()[1])")


def test_exec_after_the_holder_of_a_lease_has_exited_reads_nothing():
    with Mount("autorenew") as m:
        check_exec(m.path("job"), ACQUIRE, "if os.fork(): os._exit(0)", parent_exits=True)
