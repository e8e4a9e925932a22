"""Shared parts of the smoke tests.  Locks and sessions outlast any test unless the test is about expiry."""
import errno
import fcntl
import os
from concurrent.futures import Future
from threading import Thread

from cluster import expect_errno, wait_for

LIMIT_S = 120  # Only catches a test that hangs.
PATIENT = "session_ttl=10m,timeout=10m"


def two_mounts(t, nodes=3):
    """Start a cluster and return it with two mounts, which stand for two hosts."""
    t.need_root()
    t.need_fuse()
    c = t.cluster(nodes).start()
    return c, *(c.mount(name, options=f"ttl=10m,{PATIENT},host={name}") for name in "ab")


def open_lock(mount, name):
    return os.open(mount.path(name), os.O_CREAT | os.O_RDWR, 0o644)


def flock(mount, name):
    """Take an exclusive flock, waiting if necessary, and return the descriptor."""
    fd = open_lock(mount, name)
    fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def assert_held(mount, name):
    """Neither O_EXCL nor flock gets the lock."""
    expect_errno(errno.EEXIST, lambda: mount.acquire(name), f"O_EXCL on {name}")
    fd = open_lock(mount, name)
    try:
        expect_errno(errno.EWOULDBLOCK, lambda: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB), f"flock on {name}")
    finally:
        os.close(fd)


def start_waiter(mount, name):
    """Block a thread in flock.  Return a future for its descriptor once the cluster has queued the request."""
    future = Future()

    def wait():
        try:
            future.set_result(flock(mount, name))
        except OSError as e:
            future.set_exception(e)

    Thread(target=wait, daemon=True).start()
    wait_for(f"a waiter for {name}", LIMIT_S, lambda: future.done() or mount.read(name)["waiters"] == "1")
    assert not future.done(), f"flock on {name} returned {future.result()} while the lock was held"
    return future
