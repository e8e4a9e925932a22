"""A mount with `-o files`: what programs do that know only files, and no locks."""
import contextlib
import fcntl
import os
import subprocess
import tempfile

from mountlib import NOBODY, Mount, Node, acquire, fails, in_child, wait_until

OPTIONS = "files"


def work_in(directory):
    """What a script does after `cd`."""
    os.mkdir("inner")
    with open("inner/file", "w", encoding="utf-8") as f:
        f.write("text")
    with fails("ENOTEMPTY"):
        os.rmdir("inner")
    os.unlink("inner/file")
    os.rmdir("inner")
    assert os.listdir(".") == [] and os.getcwd() == directory
    assert os.path.samestat(os.stat("."), os.stat(directory))


def test_working_directory(m):
    """It stays the same when something is made in it, for whoever was there before."""
    p = m.path("work")
    os.mkdir(p)
    made = os.stat(p).st_ino
    try:
        os.chdir(p)
        for _ in range(3):
            work_in(p)
        assert os.stat(".").st_ino == made
        assert [e.inode() for e in os.scandir(m.dir) if e.name == "work"] == [made]
    finally:
        os.chdir("/")
    os.rmdir(p)
    os.mkdir(p)  # Another one, and no longer the old inode.
    assert os.stat(p).st_ino != made
    os.rmdir(p)


@contextlib.contextmanager
def two_mounts():
    """Yield two mounts of one node.  The block may make one of their directories the working directory."""
    with tempfile.TemporaryDirectory() as base, contextlib.closing(Node(base)) as node:
        node.wait_ready()
        with Mount(OPTIONS, node.address) as a, Mount(OPTIONS, node.address) as b:
            try:
                yield a, b
            finally:
                os.chdir("/")


def test_working_directory_of_another_mount(_):
    with two_mounts() as (a, b):
        os.mkdir(a.path("work"))
        os.chdir(b.path("work"))
        with open(a.path("work", "first"), "w", encoding="utf-8") as f:
            f.write("text")
        assert os.listdir(".") == ["first"]
        os.unlink("first")
        work_in(b.path("work"))
        os.chdir("/")
        os.rmdir(b.path("work"))


def wait_evicted(path):
    """Look up a lock file, and wait until the mount has evicted its name from the kernel's cache."""
    fd = os.open(path, os.O_PATH)
    try:
        wait_until(lambda: os.readlink(f"/proc/self/fd/{fd}").endswith(" (deleted)"))
    finally:
        os.close(fd)


def test_working_directory_is_a_lock_of_another_mount(_):
    """The mount's search for inotify watches must not evict the name of a working directory."""
    with two_mounts() as (a, b):
        for name in ("work", "job.lock"):
            os.mkdir(a.path(name))
            os.close(os.open(a.path(f"after-{name}"), os.O_CREAT | os.O_EXCL))
            os.chdir(b.path(name))
            wait_evicted(b.path(f"after-{name}"))  # The search visits names in the order of their lookups.
            assert os.getcwd() == b.path(name)


def test_made_and_still_open(m):
    """The name is there before it is closed, for others on the host."""
    p = m.path("open")
    fd = os.open(p, os.O_CREAT | os.O_RDWR, 0o600)
    with fails("EEXIST"):
        acquire(p)
    with open(p, "r+", encoding="utf-8") as f:
        f.write("text")
    assert os.pread(fd, 100, 0) == b"text"
    os.unlink(p)
    os.close(fd)
    assert not os.path.exists(p)
    fd = os.open(p, os.O_CREAT | os.O_RDWR)
    os.unlink(p)
    with fails("ENOENT"):
        os.unlink(p)
    os.close(fd)
    assert not os.path.exists(p)


def test_prepared(m):
    """It stays when its maker is gone."""
    p = m.path("prepared")
    subprocess.run(["setsid", "-w", "install", "-m", "666", "/dev/null", p], check=True)
    with fails("ENODATA"):  # Nobody holds it.
        os.getxattr(p, "user.holdfast.token")
    os.unlink(p)


def test_owner(m):
    """What root makes for another user, as `install -o` does, is a file."""
    p = m.path("owner")
    fd = acquire(p)
    os.fchown(fd, NOBODY, NOBODY)
    os.close(fd)
    assert os.stat(p).st_uid == NOBODY
    in_child(lambda: os.unlink(p), uid=NOBODY)
    assert not os.path.exists(p)


def test_number_of_a_locked_file(m):
    """Programs lock a file, and then compare what they have open with what stands at the path."""
    p = m.path("number")
    for _ in range(20):
        for _ in range(2):
            fd = os.open(p, os.O_CREAT | os.O_WRONLY | os.O_APPEND)
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert os.path.samestat(os.fstat(fd), os.stat(p))
            os.close(fd)
        os.unlink(p)
