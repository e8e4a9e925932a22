"""The blocking client.  The calling thread acquires, releases and reads; the scheduler thread does the rest."""
from __future__ import annotations

import contextlib
import inspect
import math
import os
import sys
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, TypeVar, overload

from . import _period, _scheduler
from ._acquire import Acquisition, Adoption
from ._gateways import Gateways
from ._lease import Lease, report_release_error
from ._misuse import async_error, reject_async_caller
from ._tasks import TICK, loop_hidden, now
from ._types import Error, LockBusy, LockInfo, State
from ._watch import Watcher, read_blocking

H = TypeVar("H", bound="_Held")


class Client:
    """A thread-safe client of one cluster.  It uses no proxy and follows no redirects.

    url:        A gateway URL, or several as a list or separated by commas.  The default is $HOLDFAST_URL.
    token:      A bearer token, or a function that returns one.  The function is called from a background thread,
                before the first request and whenever a gateway rejects the token.
    basic_auth: A user name and password, instead of a token.
    ca_file:    A PEM file with the CAs to trust instead of the system's.  It is reloaded if verification fails.
                The default is $HOLDFAST_CA_FILE.
    timeout:    How long to retry a request while the service is unavailable.  A call with `wait` instead raises
                Unavailable within two seconds of that limit.

    Without `token` and `basic_auth`, the credentials come from one of $HOLDFAST_BASIC_AUTH (NAME:PASSWORD),
    $HOLDFAST_ACCESS_TOKEN and $HOLDFAST_ACCESS_TOKEN_FILE.  The file is read again if a gateway rejects its token.

    A client need not be closed: all blocking clients share at most 64 idle connections, each kept for 30 seconds.
    """

    def __init__(self, url: str | Sequence[str] | None = None, *, token: str | Callable[[], str] | None = None,
                 basic_auth: tuple[str, str] | None = None, ca_file: str | os.PathLike[str] | None = None,
                 timeout: float = 15) -> None:
        self._gateways = Gateways(url, token, basic_auth, ca_file, timeout)

    def lock(self, name: str, *, ttl: float = 30, wait: float = 0, shared: bool = False, limit: int | None = None,
             note: str = "", at_most: float | None = None, at_least: float | None = None, every: float | None = None,
             offset: float = 0) -> Lock:
        """Acquire the lock `name` and return it.  Locks are not reentrant: each call is a new owner.

        ttl:     Length of the lease (at least 0.1).  The lock outlives a crashed holder by at most this long.
        wait:    How long to wait in the lock's queue.  math.inf waits indefinitely.
        shared:  Take a shared lock instead of an exclusive one.
        limit:   Take one of this many semaphore slots.
        note:    Text that other clients see with the lock (at most 256 bytes).
        at_most: After holding the lock this long, stop renewing it and report it as lost.
        at_least: Keep the lock this long after the grant (0.1 seconds to 30 days), even after release() or a crash.
                 The history lists the hold as a scheduled job, which fails if its `with` block raises.
        every:   Grant the lock only once in each period of this length (1 second to 15 days), so that a host that
                 was paused does not repeat a scheduled run.  Further calls in the period raise LockBusy.
        offset:  Periods start this long after the multiples of `every` in Unix time.

        Raises LockBusy, Unavailable, or Error if the gateway rejects the request.
        """
        reject_async_caller(name)
        acquisition = Acquisition.one(self._gateways, name, ttl, wait, shared, limit, note, at_most, at_least)
        return _period.acquire_blocking(acquisition, Lock, every, offset)

    def lock_all(self, names: Iterable[str], *, ttl: float = 30, wait: float = 0, shared: bool = False,
                 limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> LockSet:
        """Acquire up to 16 locks, all or none, in any order.  The options and errors are those of lock()."""
        reject_async_caller(names)
        acquisition = Acquisition.all(self._gateways, names, ttl, wait, shared, limit, note, at_most, at_least)
        return acquisition.run_blocking(LockSet)

    @overload
    def lock_any(self, names: Iterable[str], *, count: None = None, ttl: float = 30, wait: float = 0,
                 shared: bool = False, limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> Lock:
        ...

    @overload
    def lock_any(self, names: Iterable[str], *, count: int, ttl: float = 30, wait: float = 0, shared: bool = False,
                 limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> LockSet:
        ...

    def lock_any(self, names: Iterable[str], *, count: int | None = None, ttl: float = 30, wait: float = 0,
                 shared: bool = False, limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> Lock | LockSet:
        """Acquire one free lock of a pool of up to 64.  The options and errors are those of lock().

        With `count` (at most 16), acquire that many locks, all or none, and return a LockSet.
        """
        reject_async_caller(names)
        acquisition = Acquisition.any(self._gateways, names, count, ttl, wait, shared, limit, note, at_most, at_least)
        return acquisition.run_blocking(Lock) if count is None else acquisition.run_blocking(LockSet)

    def adopt(self, name: str, owner: str, token: int, *, ttl: float = 30, at_most: float | None = None) -> Lock:
        """Take over a lock that a process with the same gateway user has detached.  The token stays the same.

        Raises LockBusy if another call has adopted the lock and not detached it, and LockLost if that grant no longer
        exists.  A failed call does not release the lock, and this process can repeat it.
        """
        reject_async_caller(name)
        return Adoption(self._gateways, name, owner, token, ttl, at_most).run_blocking(Lock)

    def run_once(self, name: str, work: Callable[[Lock], object], *, at_least: float, ttl: float = 30,
                 note: str = "", at_most: float | None = None, release_on_failure: bool = False,
                 every: float | None = None, offset: float = 0) -> bool:
        """Call work(lock) and return True, or return False if another client holds the lock `name`.

        The lock stays held for `at_least` seconds, even if `work` fails or the process exits, so other hosts skip the
        same scheduled run.  With `release_on_failure`, an exception or a loss releases it, so that a retry can run.
        Set `every` to the schedule's period, or a host that was paused for longer than `at_least` repeats the run.
        The other options are those of lock().  Raises LockLost if the lock was lost before `work` returned.
        """
        reject_async_caller(name)
        misuse = f"cannot run {name!r}: holdfast.Client does not await the work: use holdfast.AsyncClient"
        if inspect.iscoroutinefunction(work):
            raise TypeError(misuse)
        acquisition = Acquisition.once(self._gateways, name, work, at_least, ttl, note, at_most)
        try:
            lock = _period.acquire_blocking(acquisition, Lock, every, offset)
        except LockBusy:
            return False
        try:
            lock.check()
            if inspect.iscoroutine(result := work(lock)):
                result.close()
                raise TypeError(misuse)
        except BaseException as error:
            _scheduler.run(lock._lease.finish(error, release_on_failure))
            raise
        _scheduler.run(lock._lease.finish(None, release_on_failure))
        return True

    def get(self, name: str) -> LockInfo | None:
        """Return the holders, expiry and number of waiters of the lock `name`, or None if it has no holder."""
        return read_blocking(self._gateways, name)

    def watch(self, name: str, prefix: bool = False) -> Watch:
        """Watch the lock `name`, or with `prefix` all locks whose names start with `name`."""
        return Watch(Watcher(self._gateways, name, prefix))


class _Lost(threading.Event):
    """An event that reads the clock, so it does not depend on the scheduler thread."""

    def __init__(self, lease: Lease) -> None:
        super().__init__()
        self._lease = lease
        lease.on_loss = loop_hidden()(self.set)

    def is_set(self) -> bool:
        return self._lease.is_lost() or super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        end = math.inf if timeout is None else now() + timeout
        while True:
            step = min(self._lease.remaining() or TICK, TICK, end - now())
            if self.is_set() or step <= 0:
                return self.is_set()
            super().wait(step)


class _Held:
    def __init__(self, lease: Lease) -> None:
        self.owner = lease.owner
        self._lease = lease

    @property
    def lost(self) -> threading.Event:
        """The event that reports a loss.  It is created on demand, because most locks never use it."""
        event: threading.Event = vars(self).get("lost") or vars(self).setdefault("lost", _Lost(self._lease))
        return event

    def check(self) -> None:
        """Raise LockLost if the lock is lost, or Error if it has been released."""
        self._lease.check()

    def set_note(self, note: str) -> None:
        """Replace the text that other clients see with the lock.  After Unavailable, they may see either text."""
        _scheduler.run(self._lease.set_note(note))

    def detach(self, *, ttl: float | None = None) -> None:
        """Stop renewing the lock without releasing it, so that another process can call Client.adopt().

        The lock stays held for at least `ttl`, by default its own.  Afterwards, release() does nothing.
        Raises LockLost if the lock is lost, or if it was adopted and the request got no response.  After any other
        Error, the lock is still renewed.
        """
        _scheduler.run(self._lease.detach(ttl))

    def release(self, *, failed: bool = False) -> None:
        """Release the lock.  Further calls, and calls in a forked child, do nothing.

        With `failed`, the history records a failure.  A lock with `at_least` stays held for the rest of that time.
        Raises LockLost if the lock was lost earlier.  After any other Error, the lease expires within `ttl`.
        """
        # A finalizer can call this method on the scheduler thread, or after that thread has stopped.
        if sys.is_finalizing():
            return
        if _scheduler.is_current():
            _scheduler.submit(self._lease.release(failed))
        else:
            self._lease.release_blocking(failed)

    def __enter__(self: H) -> H:
        if self._lease.is_lost():  # Python does not call __exit__() after an exception here.
            self.release()
        self.check()
        return self

    def __exit__(self, kind: type[BaseException] | None, exception: BaseException | None = None,
                 *_: object) -> None:
        """Release the lock.  Raise LockLost if it was lost, unless the block raised; only log other failures."""
        try:
            self.release(failed=self._lease.fails_job(exception))
        except Error as error:
            report_release_error(error, kind)

    if not TYPE_CHECKING:  # Type checkers must still reject `async with`.
        def __aenter__(self, *_):
            with contextlib.suppress(Error):
                self.release()
            raise async_error(", ".join(self._lease.names))

        __aexit__ = __aenter__


class Lock(_Held):
    """A held lock, returned by Client.lock().  Release it with a `with` statement or release().

    name:  The name of the lock.
    owner: The unique owner ID, as shown to other clients.
    token: The fencing token, which increases with every grant.
    lost:  An event that is set when the lock is lost.  If renewals fail, it is set a tenth of `ttl` before the lease
           can expire.  A break is noticed at the next renewal: after a third of `ttl`, or 10 seconds if that is less.
    """

    def __init__(self, lease: Lease) -> None:
        super().__init__(lease)
        self.name = lease.names[0]
        self.token = lease.tokens[self.name]


class LockSet(_Held):
    """The locks of Client.lock_all() or lock_any(count=...), used like one Lock.  Losing one of them loses the set.

    names:  The names of the held locks.
    tokens: The fencing token of each name.
    """

    def __init__(self, lease: Lease) -> None:
        super().__init__(lease)
        self.names = tuple(lease.names)
        self.tokens = dict(lease.tokens)


class Watch:
    """An iterator that yields the present State, and then one after each change.  A slow consumer gets the newest.

    Within 5 seconds of losing contact with the cluster, it yields a state that is not `current`.  It then retries all
    gateways indefinitely.  It raises Error if a gateway rejects the name or the credentials.
    """

    def __init__(self, watcher: Watcher) -> None:
        self._watcher = watcher

    def close(self) -> None:
        """Stop the watch and end the iteration.  Any thread can call this method."""
        self._watcher.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> State:
        while not self._watcher.closed:
            if state := self._watcher.take():
                return state
            _scheduler.run(self._watcher.wait())
        raise StopIteration

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __del__(self) -> None:
        self.close()
