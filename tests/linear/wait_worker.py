#!/usr/bin/python3
"""A worker that locks through open wait directories, and releases explicitly while a copy of the descriptor is open.

It has the arguments and exit status of worker.c.  Its history names each form that it uses, as form=NAME."""
import contextlib
import ctypes
import errno
import fcntl
import os
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable

from history import Writer

UNKNOWN = (errno.ETIMEDOUT, errno.EINTR)
MOUNT_FAILED = (errno.ENOTCONN, errno.ECONNABORTED, errno.EIO)
REFUSALS = {errno.EAGAIN: "held", errno.EACCES: "held", errno.ESTALE: "lost"}
STALE_OPENS_MAX = 5  # A lost session can explain a single ESTALE, but a stale directory fails every open.
RELEASE = b"release\n"
libc = ctypes.CDLL(None, use_errno=True)


def write_in_pieces(fd: int) -> None:
    cut = random.randrange(1, len(RELEASE) - 1)
    os.write(fd, RELEASE[:cut])
    os.write(fd, RELEASE[cut:])


RELEASES: dict[str, Callable[[int], object]] = {
    "write": lambda fd: os.write(fd, RELEASE),
    "pieces": write_in_pieces,
    "unlock": lambda fd: fcntl.flock(fd, fcntl.LOCK_UN),
}
FORMS = ("sendfile", *RELEASES)


def read_token(fd: int) -> int:
    """Read as BusyBox's cat does: with sendfile, and after EINVAL with read.  An empty token raises ValueError."""
    with open(os.memfd_create("token"), "rb") as copy:
        try:
            return int(os.pread(copy.fileno(), os.sendfile(copy.fileno(), fd, None, 64), 0))
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
    return int(os.read(fd, 64))


class Worker:
    def __init__(self, mount: str, log: str) -> None:
        self.name, self.mount = f"p{os.getpid()}", os.path.basename(mount)
        self.history = Writer(log, time.monotonic_ns)
        self.directories: dict[str, int] = {}  # They stay open until the worker exits.
        self.stale_opens: Counter[str] = Counter()
        self.released_copy = os.open(os.devnull, os.O_RDONLY)
        self.is_stopping = False

    def stop(self, *_: object) -> None:
        self.is_stopping = True

    def record_error(self, n: int, number: int) -> None:
        if number in UNKNOWN + MOUNT_FAILED:
            self.history.answer(self.name, n, "unknown")
        elif number in REFUSALS:
            self.history.answer(self.name, n, "refused", why=REFUSALS[number])
        else:
            self.history.answer(self.name, n, "refused", error=number)
        if number in MOUNT_FAILED:
            sys.exit(3)

    def call(self, kind: str, function: Callable[[int], object], fd: int, lock: str, **keys: object) -> bool:
        """Record an operation on a descriptor, and return whether it has succeeded."""
        n = self.history.invoke(self.name, kind, lock, by="wait", **keys)
        try:
            function(fd)
        except OSError as error:
            self.record_error(n, error.errno or 0)
            return False
        self.history.answer(self.name, n, "ok")
        return True

    def open_directory(self, path: str) -> bool:
        try:
            if path not in self.directories:
                self.directories[path] = os.open(path, os.O_PATH)  # A wait directory is not readable.
        except OSError as error:
            if error.errno in MOUNT_FAILED:
                sys.exit(3)
            if error.errno not in UNKNOWN:
                raise
        return path in self.directories

    def hold(self, fd: int, lock: str, **keys: object) -> None:
        # A long hold lets a fault take the lock.
        time.sleep(random.uniform(0, 0.02 if random.randrange(20) else 0.8))
        if not self.call("check", os.fsync, fd, lock, **keys):
            return
        copy, form = os.dup(fd), random.choice(list(RELEASES))
        if self.call("release", RELEASES[form], fd, lock, form=form, **keys):
            os.dup2(copy, self.released_copy)  # It stays open during the next hold.
            self.call("check", os.fsync, copy, lock, **keys)  # safety.py rejects a success.
        libc.close(copy)

    def cycle(self, parent: str) -> None:
        duration, is_shared = random.choice(("0", "0", "20ms", "500ms")), random.randrange(3) == 0
        directory, lock = f"{parent}/.wait={duration}{',shared' if is_shared else ''}", f"{parent}/key"
        if not self.open_directory(directory):
            return
        n = self.history.invoke(self.name, "acquire", lock, by="wait", at=self.mount, mode="s" if is_shared else None,
                                wait=None if duration == "0" else 1)
        # os.open retries after EINTR, which would hide a request from the history.
        fd = libc.openat(self.directories[directory], b"key", os.O_RDWR)
        number, ns = ctypes.get_errno() if fd < 0 else 0, time.monotonic_ns()
        self.stale_opens[directory] = self.stale_opens[directory] + 1 if number == errno.ESTALE else 0
        if self.stale_opens[directory] > STALE_OPENS_MAX:
            sys.exit(f"cannot lock {lock}: the open directory {directory} is stale; see the log of {self.mount}")
        if fd < 0:
            # Other clients can observe a grant that races the deadline, until the mount releases it.
            self.record_error(n, errno.ETIMEDOUT if number == errno.EAGAIN and duration != "0" else number)
            return
        token = None
        with contextlib.suppress(OSError):  # The lock may already be lost.
            token = read_token(fd)
        self.history.answer(self.name, n, "ok", ns, token=token, form=token and "sendfile")
        self.hold(fd, lock, of=n, token=token)
        libc.close(fd)  # The history has already recorded any error that a close can report.


def main() -> None:
    mount, _, n_locks, _, seed, uid, log, rate = sys.argv[1:]
    worker = Worker(mount, log)
    signal.signal(signal.SIGTERM, worker.stop)
    random.seed(int(seed))
    os.chdir(mount)
    os.setuid(int(uid))
    os.umask(0)  # All users may open the lock files.
    while not worker.is_stopping:
        worker.cycle(f"flock{random.randrange(int(n_locks))}")
        time.sleep(min(1 / float(rate), 0.5) if float(rate) else 0.01)


if __name__ == "__main__":
    main()
