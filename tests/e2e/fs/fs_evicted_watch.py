"""A watch pins only the inode of its file, so the kernel can evict the directories above it."""
import fcntl
import os
import time

from inotify import DELETE_SELF, Inotify
from races import EXCL, WINDOW_S, check_all, racing, syscall

# seconds: 5
OPTIONS = None
MS_REMOUNT = 32


def evict_names(mount):
    """A remount drops the unused names of this mount only."""
    syscall("mount", "", mount.dir, "", MS_REMOUNT, 0)


def test_watch_reports_the_deletion_after_its_directory_is_evicted():
    def check(kind):
        a, b = race.hosts()
        if kind == "file":
            b.write("job", b"text")
        held = b.open("job", EXCL) if kind == "lease" else b.flock("job") if kind == "flock" else None
        with Inotify() as inotify:
            inotify.watch(a.path("job"), DELETE_SELF)
            time.sleep(WINDOW_S)
            evict_names(race.mounts[0])
            time.sleep(WINDOW_S)
            if kind == "flock":
                fcntl.flock(held, fcntl.LOCK_UN)
            else:
                os.unlink(b.path("job"))
            inotify.wait(DELETE_SELF)

    for options in "", "dirwatch":
        with racing(options, "") as race:
            check_all(check, zip(("lease", "flock", "file")))
