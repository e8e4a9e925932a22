"""Many readers, pollers or waiters do not multiply the mount's work for a request."""
import contextlib
import fcntl
import os
import re
import select
import threading
import unittest

from cluster import wait_for
from daemon_crash import kill
from file_readers import by_sendfile, number_in, opened
from fs_control import control
from lock_files import CREATE
from mountlib import Helper, acquire

# seconds: 5
OPTIONS = ""


def need_sendfile_from_the_page_cache():
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 5):
        raise unittest.SkipTest("before Linux 6.5, sendfile does not read the text that open has saved")


def test_readers_of_a_control_file_share_one_saved_text(m):
    def saved_bytes():
        return 1024 * number_in(f"/proc/{m.daemon()}/status", "RssShmem")

    n_readers = 500
    with contextlib.ExitStack() as stack:
        size = len(by_sendfile(stack.enter_context(opened(control(m, "metrics")))))
        before = saved_bytes()
        for _ in range(n_readers):
            stack.enter_context(opened(control(m, "metrics")))
        assert saved_bytes() - before < n_readers * size / 4


def test_shared_text_survives_a_crash_after_its_newest_reader_has_closed(m):
    need_sendfile_from_the_page_cache()
    path = control(m, "status")
    with opened(path) as first, opened(path) as second:
        with opened(path):
            pass
        os.stat(m.dir)
        kill(m)
        for fd in (first, second):
            assert b"\nrestarts=0\n" in by_sendfile(fd)


def test_older_reader_keeps_the_shared_text_through_several_crashes(m):
    need_sendfile_from_the_page_cache()
    path = control(m, "status")
    with opened(path) as older:
        with opened(path):
            restarts = number_in(path, "restarts")
            kill(m)
            kill(m)
        kill(m)
        assert f"\nrestarts={restarts}\n".encode() in by_sendfile(older)


def test_poller_is_woken_once_until_it_polls_again(m):
    def n_writes():
        return number_in(f"/proc/{m.daemon()}/io", "syscw")

    n_pollers, n_ranges = 200, 100
    with opened(m.path("polled"), CREATE) as holder, select.epoll() as poller, contextlib.ExitStack() as stack:
        os.write(holder, b"text")
        for _ in range(n_pollers):
            poller.register(stack.enter_context(opened(m.path("polled"), os.O_WRONLY)), select.EPOLLIN)
        fcntl.lockf(holder, fcntl.LOCK_EX, 1)
        wait_for(lambda: len(poller.poll(0)) == n_pollers)
        before = n_writes()
        for i in range(1, n_ranges):
            fcntl.lockf(holder, fcntl.LOCK_EX, 1, 2 * i)
        assert n_writes() - before < n_pollers * n_ranges / 10


def test_waiters_of_a_pinned_lease_all_get_its_lock_although_a_turn_starts_only_some(m):
    path, n_waiters, granted = m.path("pinned"), 50, []

    def wait_for_lock(i):
        with opened(path, os.O_RDWR) as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
            granted.append(i)

    holder = acquire(path)
    os.write(holder, b"renew\n")
    fcntl.flock(holder, fcntl.LOCK_EX)
    for i in range(n_waiters):
        threading.Thread(target=wait_for_lock, args=(i,), daemon=True).start()
        wait_for(lambda: number_in(control(m, "status"), "waiters") == i + 1)
    os.close(holder)
    wait_for(lambda: len(granted) == n_waiters)


def test_unlink_releases_all_locks_of_its_caller_and_no_other(m):
    path = m.path("shared")
    with contextlib.ExitStack() as stack, Helper() as other:
        for _ in range(50):
            fcntl.flock(stack.enter_context(opened(path, CREATE)), fcntl.LOCK_SH)
        other.ok(f"exec 3<>{path}; flock -s 3")
        os.unlink(path)
        assert number_in(control(m, "status"), "flock") == 1
