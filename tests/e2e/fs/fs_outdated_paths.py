"""A lock keeps its name after another host has renamed the directory, although the mount's path is then outdated."""
import fcntl
import os

from race_steps import lose
from races import attempt, outcome, racing

OPTIONS = None


def open_removed_file(a, b):
    """Return a descriptor of the removed file `old/data`, whose name is now `new/data` and has another file."""
    b.mkdir("old")
    fd = a.open("old/data", os.O_CREAT | os.O_RDWR)
    os.write(fd, b"text")
    b.unlink("old/data")
    b.rename("old", "new")
    b.write("new/data", b"next")
    return fd


def test_rename_leaves_a_waiter_through_a_removed_file_at_its_name():
    with racing() as race:
        a, b = race.hosts()
        fd = open_removed_file(a, b)
        remote = b.flock("new/data")
        waiter = race.queue(fcntl.flock, fd, fcntl.LOCK_EX)
        rename = race.gate.start_held(a.rename, "new/data", "aside")
        fcntl.flock(remote, fcntl.LOCK_UN)
        race.gate.release()
        waiter.returned()
        assert outcome(rename) == "EBUSY"
        assert attempt(fcntl.flock, b.open("new/data"), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
        fcntl.flock(fd, fcntl.LOCK_UN)
        a.rename("new/data", "aside")


def test_holder_through_a_removed_file_unlinks_its_name():
    with racing() as race:
        a, b = race.hosts()
        fcntl.flock(open_removed_file(a, b), fcntl.LOCK_EX)
        assert (attempt(b.unlink, "new/data"), attempt(a.unlink, "new/data")) == ("EPERM", "ok")
        fcntl.flock(b.open("new/data", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_former_holder_cannot_remove_the_next_file():
    with racing() as race:
        a, b = race.hosts()
        b.mkdir("old")
        b.write("old/data", b"text")
        fd = a.flock("old/data")
        lose(race, a, "old/data")
        b.write("next", b"next")
        b.rename("next", "old/data")
        b.rename("old", "new")
        assert attempt(a.unlink, "new/data") == "ESTALE"
        a.close(fd)
        a.unlink("new/data")
