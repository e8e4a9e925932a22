"""A call in a directory that another host has renamed does not reach a lease at the directory's former path."""
import fcntl
import itertools
import os

from cluster import wait_for as wait_until
from daemon_crash import kill
from races import EXCL, attempt, check_all, racing

# seconds: 2
OPTIONS = None
CREATE = os.O_CREAT | os.O_RDWR
CALLS = {
    "write": (lambda fd, _: os.write(fd, b"text"), "ok"),
    "release": (lambda fd, _: os.write(fd, b"release"), "ENOENT"),
    "flock": (lambda fd, _: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB), "ok"),
    "unlink": (lambda _, directory: os.unlink("job", dir_fd=directory), "ok"),
    "rename": (lambda _, directory: os.rename("job", "done", src_dir_fd=directory, dst_dir_fd=directory), "ok"),
}


def test_call_in_a_renamed_directory_leaves_the_lease_at_its_former_path():
    def check(name, is_swapped):
        a, b = race.hosts()
        for path in ("current", "next"):
            os.mkdir(b.path(path))
            b.write(path + "/keep", b"text")
        directory = a.open("current", os.O_RDONLY)
        fd = a.open("current/job", CREATE)
        if is_swapped:
            a.close(a.open("next/job", EXCL))
        os.rename(b.path("current"), b.path("old"))
        os.rename(b.path("next"), b.path("current"))
        if not is_swapped:
            a.close(a.open("current/job", EXCL))
        if name in ("unlink", "rename"):
            b.write("old/job", b"text")
        race.settle()
        call, expected = CALLS[name]
        result = attempt(call, fd, directory)
        assert result == expected, result
        assert attempt(b.open, "current/job", EXCL) == "EEXIST", "the lease has ended"
        assert b"text" not in b.read("current/job"), "the lease has received the text"
        assert attempt(a.write, "current/job", b"renew") == "ok", "the lease cannot be renewed"

    with racing("ttl=10m") as race:
        check_all(check, itertools.product(CALLS, (False, True)))


def test_lease_that_is_kept_by_token_is_found_only_in_its_own_directory():
    def check(crashes):
        a, b = race.hosts()
        b.mkdir("current")
        b.write("current/keep", b"text")
        stale = a.open("current/job", CREATE)
        b.rename("current", "old")
        b.mkdir("current")
        b.write("current/next", b"text")
        wait_until(lambda: os.path.exists(a.path("current/next")))
        fd = a.open("current/job", CREATE)
        b.close(b.open("current/job", EXCL))
        name = a.lock_name("current/job")
        os.write(fd, b"keep %d" % tuple(client.tokens(name)))
        if crashes:
            kill(race.mounts[0])
        assert attempt(os.write, stale, b"release") == "ENOENT"
        assert attempt(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) == "ok", "the lock has not found the lease"
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert client.tokens(name)
        os.write(fd, b"release")
        assert not client.tokens(name)

    with racing("ttl=10m") as race, race.client() as client:
        check_all(check, ((False,), (True,)))
