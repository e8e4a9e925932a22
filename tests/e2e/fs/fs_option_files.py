"""The option `files`: a mount for programs that know only files."""
import os
import subprocess
import time

from mountlib import acquire, fails

OPTIONS = "files"


def test_link_of_a_file_with_contents_acquires_a_lock(m):
    """liblockfile and procmail write a private file and link it to the lock's name."""
    own, lock, other = m.path("own"), m.path("report.lock"), m.path("other")
    fd = acquire(own)
    os.write(fd, b"0\n")
    os.close(fd)
    os.link(own, lock)
    assert os.stat(own).st_ino == os.stat(lock).st_ino and os.stat(own).st_nlink == 2
    os.unlink(own)
    with open(lock, "rb") as f:
        assert f.read() == b"0\n"
    os.close(acquire(other))
    with fails("EEXIST"):
        os.link(other, lock)
    os.unlink(other)
    os.unlink(lock)
    assert os.listdir(m.dir) == []


def test_holder_can_set_the_mtime(m):
    """Programs such as lockfile-touch set the lock file's mtime, which contenders use to detect a stale lock."""
    p = m.path("times")
    for text in (b"", b"0\n"):
        fd = acquire(p)
        os.write(fd, text)
        os.close(fd)
        for t in (1700000000123456789, 1600000000000000000):
            os.utime(p, ns=(t, t))
            assert os.stat(p).st_mtime_ns == t
        subprocess.run(["touch", p], check=True)
        assert abs(os.stat(p).st_mtime - time.time()) < 60
        with open(p, "rb") as f:
            assert f.read() == text
        with fails("EEXIST"):
            acquire(p)
        os.unlink(p)
    assert os.listdir(m.dir) == []
