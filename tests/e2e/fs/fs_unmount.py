"""The mount daemon's own system calls on its mount must not make umount(2) fail with EBUSY.

Before Linux 6.18, a thread of the daemon looks up a file 50 ms after its last close
(fs/report/watch/inotify_thread.h)."""
import os
import subprocess

from blocking_calls import Call
from cluster import wait_for
from eviction import ProbingMount
from gate import gated
from mountlib import read_files, take

# seconds: 2
OPTIONS = None


def waits_for_inode_lock(pid):
    """The wait is uninterruptible, unlike those of the daemon's idle threads."""
    return any("\nState:\tD" in status for status in read_files(f"/proc/{pid}/task/*/status").values())


def test_unmount_during_a_lookup_by_the_daemon():
    """The lookup is blocked on the root directory's inode lock, which a mkdir holds through a bind mount."""
    with gated("timeout=10m,dircache=1h", ProbingMount) as (m, other, gate):
        bind = m.base + "/bind"
        take(other.path("x"))
        os.mkdir(bind)
        subprocess.run(["mount", "--bind", m.dir, bind], check=True)
        try:
            fd = os.open(bind + "/x", os.O_RDONLY)
            gate.pause_queries("d")
            mkdir = Call(os.mkdir, bind + "/d")
            wait_for(lambda: gate.paused)
            os.close(fd)
            wait_for(lambda: waits_for_inode_lock(m.daemon()))
            # With these options, umount(8) sends no request to the mount.
            subprocess.run(["umount", "--no-canonicalize", "--internal-only", m.dir], check=True, timeout=60)
            gate.resume()
            mkdir.returned()
        finally:
            gate.resume()
            subprocess.run(["umount", "--lazy", bind], check=True)
        # The daemon exits only after its thread has dropped its reference to the file system.
        m.process.check_exit()
