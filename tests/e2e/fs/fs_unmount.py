"""The mount daemon's own system calls on its mount must not make umount(2) fail with EBUSY.

To serve inotify, a thread of the daemon looks up a file 50 ms after its last close (fs/watch/inotify_thread.h)."""
import os
import subprocess

from blocking_calls import Call, waits
from cluster import wait_for
from fs_timeouts import Stopped
from mountlib import Mount, read_files, take

# seconds: 2
OPTIONS = None


def waits_for_inode_lock(pid):
    """The wait is uninterruptible, unlike those of the daemon's idle threads."""
    return any("\nState:\tD" in status for status in read_files(f"/proc/{pid}/task/*/status").values())


def test_unmount_during_a_lookup_by_the_daemon():
    """The lookup is blocked on the root directory's inode lock, which a mkdir holds through a bind mount."""
    with Stopped("timeout=10m,dircache=1h") as s, Mount("host=other", s.node.address) as other:
        m, bind = s.mount, s.base + "/bind"
        take(other.path("x"))
        os.mkdir(bind)
        subprocess.run(["mount", "--bind", m.dir, bind], check=True)
        try:
            fd = os.open(bind + "/x", os.O_RDONLY)
            s.stop()
            mkdir = Call(os.mkdir, bind + "/d")
            wait_for(lambda: waits(mkdir))
            os.close(fd)
            wait_for(lambda: waits_for_inode_lock(m.daemon()))
            # With these options, umount(8) sends no request to the stopped node.
            subprocess.run(["umount", "--no-canonicalize", "--internal-only", m.dir], check=True, timeout=60)
            s.go_on()
            mkdir.returned()
        finally:
            s.go_on()
            subprocess.run(["umount", "--lazy", bind], check=True)
        # The daemon exits only after its thread has dropped its reference to the file system.
        m.process.check_exit()
