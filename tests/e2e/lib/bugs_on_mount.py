"""Programs for services.Service that misuse a mount.  Each step yields how much has leaked or looped."""
import errno
import fcntl
import itertools
import os
import select
import threading

from cluster import check, equal, expect_errno
from services import CROWD, long_name, loop

BATCH = 250
EXCLUSIVE = os.O_CREAT | os.O_EXCL | os.O_WRONLY
LONG_PATH = "/".join(map(long_name, range(3)))


def leak(create):
    for count in itertools.count(BATCH, BATCH):
        for number in range(count - BATCH, count):
            create(number)
        yield count


def leases(user):
    yield from leak(lambda number: os.close(os.open(user.path(long_name(number)), EXCLUSIVE)))


def waiters(user):
    """Start a thread for each task, all of which wait for locks that are never released."""
    def lock(number):
        fcntl.flock(os.open(user.path(long_name(number % BATCH)), os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)

    threading.stack_size(128 << 10)
    for number in range(BATCH):
        lock(number)
    yield from leak(lambda number: threading.Thread(target=lock, args=(number,), daemon=True).start())


def files(user):
    """Write the largest small files, until the quota refuses one."""
    sizes = []

    def fill():
        for number in range(10000):
            with open(user.path(f"file{number}"), "wb", buffering=0) as f:
                sizes.append(f.write(b"x" * 16384))

    expect_errno(errno.ENOSPC, fill, "a leak of files")
    yield sum(sizes)


def directories(user):
    yield from leak(lambda number: os.mkdir(user.path(f"directory{number}")))


def watches(user):
    """Poll a further lock for each task, and never close it.  The mount watches at most 256 paths separately."""
    poller = select.epoll()
    for number in range(2 * BATCH):
        fd = os.open(user.host.mount.path("crowd", str(number)), os.O_RDONLY)
        while os.read(fd, 4096):
            pass
        poller.register(fd, select.EPOLLIN)
    equal(poller.poll(0), [], "the events of locks that have not changed")
    yield 2 * BATCH


def retries(user):
    def attempt():
        with open(user.host.mount.path("crowd", "0"), "rb") as f:
            expect_errno(errno.EAGAIN, lambda: fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB), "a lock that is held")

    yield from loop(8, 500, lambda: attempt)


def listings(user):
    yield from loop(8, 50, lambda: lambda: equal(len(os.listdir(user.host.mount.path("crowd"))), CROWD, "names"))


def cause_events(user, n_bytes):
    """Change the note of a lease until its events exceed this size.  Each event has the long path."""
    os.makedirs(user.path(LONG_PATH), exist_ok=True)
    lease = os.open(user.path(LONG_PATH, "job" * 70), EXCLUSIVE)
    for number in range(n_bytes // 1000):
        os.write(lease, f"{long_name(number)}\n".encode())


def stops_reading(user):
    """Continue to work, but no longer read the events.  The mount keeps one megabyte of them."""
    readers = [os.open(user.host.mount.path(".holdfast", "events"), os.O_RDONLY | os.O_NONBLOCK) for _ in range(4)]
    cause_events(user, 3 << 19)
    check(b"event=gap" in os.read(readers.pop(), 4096), "no event was dropped")
    yield len(readers)
