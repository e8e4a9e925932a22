"""A name that was opened and closed before costs one query, and still shows every change."""
import fcntl
import os

from cluster import wait_for
from gate import gated
from mountlib import fails

OPTIONS = None


def lock(path):
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def use(m, other, name):
    os.close(lock(m.path(name)))
    wait_for(lambda: not os.path.exists(other.path(name)))


def test_reopening_a_free_name_sends_one_query():
    with gated("dircache=1h") as (m, other, gate):
        os.mkdir(other.path("d"))
        for name in ("job", "d/job"):
            for _ in range(5):
                use(m, other, name)
            assert gate.queried.count(name) == 5, gate.queried
        with open(m.path(".holdfast", "metrics"), encoding="ascii") as metrics:
            assert "ESTALE" not in metrics.read()


def test_closed_name_shows_what_another_mount_has_put_there():
    with gated("dircache=1h") as (m, other, _gate):
        for name in ("free", "locked", "leased", "file", "directory"):
            use(m, other, name)
        held = lock(other.path("locked"))
        os.close(os.open(other.path("leased"), os.O_CREAT | os.O_EXCL))
        with open(other.path("file"), "wb") as file:
            file.write(b"text")
        os.mkdir(other.path("directory"))
        with fails("ENOENT"):
            os.stat(m.path("free"))
        with open(m.path("locked"), "rb") as file, fails("EAGAIN"):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        with fails("EEXIST"):
            os.open(m.path("leased"), os.O_CREAT | os.O_EXCL)
        assert os.stat(m.path("file")).st_size == 4
        assert os.listdir(m.path("directory")) == []
        os.close(held)


def test_unlock_does_not_keep_a_truncating_open_from_storing_its_file():
    with gated("dircache=1h") as (m, other, _gate):
        with open(m.path("job"), "ab") as first, open(m.path("job"), "wb") as second:
            fcntl.lockf(first, fcntl.LOCK_EX)
            fcntl.lockf(second, fcntl.LOCK_UN)
        wait_for(lambda: os.listdir(other.path()) == ["job"])


def test_open_name_keeps_its_path():
    with gated("dircache=1h") as (m, other, _gate):
        use(m, other, "job")
        fd = lock(m.path("job"))
        assert os.stat(m.path("job")).st_ino == os.fstat(fd).st_ino
        assert os.readlink(f"/proc/self/fd/{fd}") == m.path("job")
        os.close(fd)
