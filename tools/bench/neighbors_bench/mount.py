"""The column of tools/bench/neighbors.py in which both users make system calls on one mount."""
import contextlib
import errno
import fcntl
import os
import select
import threading
from collections.abc import Callable, Iterator
from typing import Any

import peers_services as services
from neighbors_bench.frame import (BACKLOG, BACKLOG_NAMES, CULPRIT, FILE_BYTES, HEALTHY, HELD, LEAKS_PER_S, N_HELD,
                                   Bug, Interface, Refused, Steps, hold_as_third_user, start_cluster)
from stalls_bench.wire import lib

REFUSALS = (errno.ENOSPC, errno.ENOLCK, errno.EBUSY, errno.ETIMEDOUT)


def start(test: Any, _endings: services.Endings) -> Any:
    mount = start_cluster(test).mount("a", options="")
    for user in (HEALTHY, CULPRIT):
        os.mkdir(mount.path(user.name))
        os.chown(mount.path(user.name), user.uid, user.uid)
    return mount


@contextlib.contextmanager
def refusable() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno in REFUSALS:
            raise Refused(error) from error
        raise


@contextlib.contextmanager
def opened(path: str, flags: int = os.O_RDWR | os.O_CREAT) -> Iterator[int]:
    with refusable():
        fd = os.open(path, flags, 0o644)
        try:
            yield fd
        finally:
            os.close(fd)


def cycle(mount: Any) -> Callable[[], None]:
    def run() -> None:
        with opened(mount.path(HEALTHY.name, "lock")) as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
            fcntl.flock(fd, fcntl.LOCK_UN)  # A close alone would return before the release is committed.
    return run


def hold_busy_lock(mount: Any) -> str:
    """Lock a file until the process exits, and return its path."""
    path: str = mount.path(CULPRIT.name, "busy")
    fcntl.flock(os.open(path, os.O_RDWR | os.O_CREAT, 0o644), fcntl.LOCK_EX)
    return path


def check_waiters(mount: Any) -> None:
    lib.check(int(mount.read(f"{CULPRIT.name}/busy")["waiters"]) > 0, "the busy lock has no waiters")


def leases(mount: Any) -> Steps:
    yield refusable()(lambda i: os.close(mount.acquire(f"{CULPRIT.name}/{i}")))


def waiters(mount: Any) -> Steps:
    def wait() -> None:
        try:
            with opened(path) as fd:
                fcntl.flock(fd, fcntl.LOCK_EX)
            errors.append(lib.Failed("a waiter has acquired the busy lock"))
        except (Refused, OSError) as error:
            errors.append(error)

    def step(_: int) -> None:
        threading.Thread(target=wait, daemon=True).start()
        with contextlib.suppress(IndexError):
            raise errors.pop()  # A waiter does not return, so a later step reports its failure.

    errors: list[Exception] = []
    path = hold_busy_lock(mount)
    yield step
    check_waiters(mount)


def files(mount: Any) -> Steps:
    def step(i: int) -> None:
        with opened(mount.path(CULPRIT.name, str(i))) as fd:
            os.write(fd, b"x" * FILE_BYTES)
    yield step


def directories(mount: Any) -> Steps:
    yield refusable()(lambda i: os.mkdir(mount.path(CULPRIT.name, str(i))))


def watches(mount: Any) -> Steps:
    def step(i: int) -> None:
        fd = os.open(mount.path(HELD, str(i % N_HELD)), os.O_RDONLY)
        lib.check(b"token=" in os.read(fd, 4096), "the watched lock is not held")
        poller.register(fd, select.EPOLLIN)

    with select.epoll() as poller:
        yield refusable()(step)


def retries(mount: Any) -> Steps:
    def step(_: int) -> None:
        with opened(path) as fd, contextlib.suppress(BlockingIOError):
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            raise lib.Failed("a retry has acquired the busy lock")

    path = hold_busy_lock(mount)
    yield step


def listings(mount: Any) -> Steps:
    yield refusable()(lambda _: lib.equal(len(os.listdir(mount.path(HELD))), N_HELD, "the number of listed locks"))


def reading(mount: Any) -> Steps:
    readers: list[int] = []
    yield refusable()(lambda _: readers.append(os.open(mount.path(".holdfast", "events"), os.O_RDONLY)))
    events = b"".join(os.read(readers[0], 65536) for _ in range(2))  # The first read may only report a gap.
    lib.check(BACKLOG.encode() in events or HEALTHY.name.encode() in events, "the reader has no unread events")


def backlog(mount: Any) -> None:
    hold_as_third_user(mount.cluster, BACKLOG_NAMES)


INTERFACE = Interface("mount", start, cycle, {
    **{steps.__name__: Bug(steps, LEAKS_PER_S) for steps in (leases, waiters, files, directories, watches)},
    "retries": Bug(retries), "listings": Bug(listings), "reading": Bug(reading, backlog=backlog)})
