"""A mount tells the rename of another host's lease directory from its removal, even if it has missed the event."""
import itertools
import os
import time

from inotify import DELETE_SELF, Inotify
from races import EXCL, WINDOW_S, check_all, racing

# seconds: 5
OPTIONS = None
# The mount options, and the suffix with which mkdir(2) acquires a lease.
LEASE_DIRECTORIES = ("", ".lock"), ("files", "")
# The mount subscribes to a directory's events 50 ms after its lookup.
DELAYS_S = 0, WINDOW_S


def test_descriptor_follows_a_rename_of_the_directory_or_its_parent():
    def check(delay_s, rename):
        a, b = race.hosts()
        os.mkdir(b.path("parent"))
        os.mkdir(b.path("parent/job"))
        directory = a.open("parent/job", os.O_RDONLY)
        time.sleep(delay_s)
        old, new = rename
        os.rename(b.path(old), b.path(new))
        time.sleep(WINDOW_S)
        os.close(os.open("entry", EXCL, dir_fd=directory))
        assert os.listdir(b.path("parent/job".replace(old, new))) == ["entry"]

    with racing("files") as race:
        check_all(check, itertools.product(DELAYS_S, (("parent/job", "parent/new"), ("parent", "new"))))


def test_watch_reports_the_removal_but_no_rename():
    def check(delay_s, is_renamed):
        a, b = race.hosts()
        old, new = (b.path(name + suffix) for name in ("old", "new"))
        os.mkdir(old)
        with Inotify() as inotify:
            inotify.watch(a.path("old" + suffix), DELETE_SELF)
            time.sleep(delay_s)
            if is_renamed:
                os.rename(old, new)
                inotify.quiet(WINDOW_S)
                assert inotify.text() == [], "a renamed directory is reported as deleted"
            os.rmdir(new if is_renamed else old)
            inotify.wait(DELETE_SELF)

    for options, suffix in LEASE_DIRECTORIES:
        with racing(options) as race:
            check_all(check, itertools.product(DELAYS_S, (False, True)))
