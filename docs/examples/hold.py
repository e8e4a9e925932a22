# Hold a lock while the work runs. The mount stops the work after a loss.
import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress


@contextmanager
def locked(name: str) -> Iterator[tuple[int, Callable[[], None]]]:
    """Yield (token, check). Raise BlockingIOError if the lock stays busy, and TimeoutError in an outage."""
    pid = os.getpid()
    with open(f"/locks/.wait=30s/{name}", "r+b", buffering=0) as lock:
        try:
            yield int(lock.read(32)), lambda: os.fsync(lock)
        finally:
            if os.getpid() == pid:  # A forked child must neither keep nor release the lock.
                with suppress(OSError):
                    fcntl.flock(lock, fcntl.LOCK_UN)


def with_lock(name: str, work: Callable[[int], object]) -> None:
    with locked(name) as (token, _):
        work(token)
