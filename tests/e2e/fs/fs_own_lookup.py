"""A holder's lookup of its own lease is answered from memory (fs/report/cache/own_lookup.h)."""
import fcntl
import os

from blocking_calls import Call
from gate import gated
from mountlib import Helper, acquire, fails, say, show, take

OPTIONS = None


def release_elsewhere(other, name):
    say(other.path(name), "release " + show(other.path(name))["token"])


def test_a_release_needs_no_read():
    with gated() as (m, other, gate):
        for make, remove, name in (take, os.unlink, "job"), (os.mkdir, os.rmdir, "job.lock"):
            make(m.path(name))
            gate.queried.clear()
            remove(m.path(name))
            assert name not in gate.queried and not os.path.exists(other.path(name))


def test_stat_and_open_query_the_cluster():
    """The mount has not yet learned that its lease was released, or that another host now has the name."""
    with gated() as (m, other, gate):
        for check in os.stat, lambda path: os.open(path, os.O_RDONLY), os.unlink:
            take(m.path("job"))
            gate.pause_events()
            release_elsewhere(other, "job")
            with fails("ENOENT"):
                check(m.path("job"))
            gate.resume()
        take(m.path("job"))
        gate.pause_events()
        release_elsewhere(other, "job")
        take(other.path("job"))
        assert os.stat(m.path("job")).st_ino == os.stat(other.path("job")).st_ino
        with fails("EPERM"):
            os.unlink(m.path("job"))
        assert os.path.exists(other.path("job"))


def test_fstat_shows_no_links_after_a_release():
    with gated() as (m, _, _):
        fd = acquire(m.path("job"))
        os.unlink(m.path("job"))
        assert os.fstat(fd).st_nlink == 0
        os.close(fd)


def test_fstat_succeeds_after_another_thread_has_locked_the_lease():
    with gated("files") as (m, _, _):
        fd = os.open(m.path("job"), os.O_CREAT | os.O_EXCL | os.O_RDWR)
        with fails("ENOTDIR"):  # No GETATTR follows this lookup.
            os.stat(m.path("job", "below"))
        Call(fcntl.lockf, fd, fcntl.LOCK_EX, 0, 2).returned()
        assert os.fstat(fd).st_nlink == 1
        os.close(fd)


def test_other_processes_see_the_cluster():
    with gated() as (m, other, gate), Helper(stranger=True) as stranger:
        take(m.path("job"))
        gate.pause_events()
        release_elsewhere(other, "job")
        stranger.ok(f"mkdir {m.path('job')}")
