"""The client for asyncio."""
from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import weakref
from collections.abc import Awaitable, Callable, Generator, Iterable, Sequence
from typing import Any, Coroutine, TypeVar, overload

from ._acquire import Acquisition, Adoption
from ._gateways import Gateways
from ._lease import Lease, report_release_error
from ._registry import Registry, abandon
from ._tasks import TICK, bounded, uninterrupted
from ._types import Error, LockBusy, LockInfo, State
from ._watch import Watcher, read

H = TypeVar("H", bound="_Held")


class AsyncClient:
    """The asyncio version of Client, with the same arguments.  A `token` function can also return an awaitable.

    Renewals run on the loop that acquired the lock, so blocking that loop for over half of `ttl` can lose the lock.
    Locks that are still held are released by aclose(), after `async with client`, and when asyncio.run() returns.
    """

    def __init__(self, url: str | Sequence[str] | None = None, *,
                 token: str | Callable[[], str | Awaitable[str]] | None = None,
                 basic_auth: tuple[str, str] | None = None, ca_file: str | os.PathLike[str] | None = None,
                 timeout: float = 15) -> None:
        self._gateways = Gateways(url, token, basic_auth, ca_file, timeout)
        self._watchers: weakref.WeakSet[Watcher] = weakref.WeakSet()

    def lock(self, name: str, *, ttl: float = 30, wait: float = 0, shared: bool = False, limit: int | None = None,
             note: str = "", at_most: float | None = None, at_least: float | None = None) -> _Acquisition[AsyncLock]:
        """Acquire a lock like Client.lock().  Use the result with `async with`, or await it and call release().

        A task that is cancelled during the acquisition, the block or the release does not leave the lock held.
        Without `async with`, call release() in a `finally` clause, because the lock can outlive its task.
        """
        return _Acquisition(AsyncLock,
                            Acquisition.one(self._gateways, name, ttl, wait, shared, limit, note, at_most, at_least))

    def lock_all(self, names: Iterable[str], *, ttl: float = 30, wait: float = 0, shared: bool = False,
                 limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> _Acquisition[AsyncLockSet]:
        """Acquire up to 16 locks, all or none, in any order.  The options and errors are those of lock()."""
        return _Acquisition(AsyncLockSet,
                            Acquisition.all(self._gateways, names, ttl, wait, shared, limit, note, at_most, at_least))

    @overload
    def lock_any(self, names: Iterable[str], *, count: None = None, ttl: float = 30, wait: float = 0,
                 shared: bool = False, limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> _Acquisition[AsyncLock]:
        ...

    @overload
    def lock_any(self, names: Iterable[str], *, count: int, ttl: float = 30, wait: float = 0, shared: bool = False,
                 limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> _Acquisition[AsyncLockSet]:
        ...

    def lock_any(self, names: Iterable[str], *, count: int | None = None, ttl: float = 30, wait: float = 0,
                 shared: bool = False, limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> _Acquisition[Any]:
        """Acquire one lock of a pool, or `count` of them, like Client.lock_any().  Use the result as with lock()."""
        acquisition = Acquisition.any(self._gateways, names, count, ttl, wait, shared, limit, note, at_most, at_least)
        return _Acquisition(AsyncLock if count is None else AsyncLockSet, acquisition)

    def adopt(self, name: str, owner: str, token: int, *, ttl: float = 30,
              at_most: float | None = None) -> _Acquisition[AsyncLock]:
        """Take over a detached lock like Client.adopt().  Use the result as with lock()."""
        return _Acquisition(AsyncLock, Adoption(self._gateways, name, owner, token, ttl, at_most))

    async def run_once(self, name: str, work: Callable[[AsyncLock], object], *, at_least: float, ttl: float = 30,
                       note: str = "", at_most: float | None = None, release_on_failure: bool = False) -> bool:
        """Call work(lock) like Client.run_once(), and await its result if that is awaitable."""
        try:
            lock = await Acquisition.once(self._gateways, name, work, at_least, ttl, note, at_most).run(AsyncLock)
        except LockBusy:
            return False
        try:
            lock.check()
            if inspect.isawaitable(result := work(lock)):
                await result
        except BaseException as error:
            await lock._lease.finish(error, release_on_failure)
            raise
        await lock._lease.finish(None, release_on_failure)
        return True

    async def get(self, name: str) -> LockInfo | None:
        """Return the holders, expiry and number of waiters of the lock `name`, or None if it is free."""
        return await read(self._gateways, name)

    def watch(self, name: str, prefix: bool = False) -> AsyncWatch:
        """Watch the lock `name`, or with `prefix` all locks whose names start with `name`."""
        watcher = Watcher(self._gateways, name, prefix)
        self._watchers.add(watcher)
        return AsyncWatch(watcher)

    async def aclose(self) -> None:
        """Close the client's watches, cancel its acquisitions, and release its locks, which then count as lost."""
        for watcher in self._watchers:
            watcher.close()
        registry = Registry.current()
        leases = [lease for lease in registry.leases if lease.gateways is self._gateways]
        await uninterrupted(lambda: abandon(leases))
        for endpoint in self._gateways.endpoints:
            registry.pool.close(endpoint.url)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class _Acquisition(Coroutine[Any, Any, H]):
    """A coroutine, as asyncio.create_task() requires, that is also an asynchronous context manager."""

    def __init__(self, kind: type[H], acquisition: Acquisition) -> None:
        self._coroutine = acquisition.run(kind)

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, H]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> H:
        self._lock = await self._coroutine
        return await self._lock.__aenter__()

    async def __aexit__(self, kind: type[BaseException] | None, exception: BaseException | None = None,
                        *_: object) -> None:
        await self._lock.__aexit__(kind, exception)


class _Lost(asyncio.Event):
    """An event that reads the clock, so it is correct even if the loop was blocked."""

    def __init__(self, lease: Lease) -> None:
        def notify() -> None:
            with contextlib.suppress(RuntimeError):  # The loop may be closed.
                loop.call_soon_threadsafe(self.set)

        super().__init__()
        loop = asyncio.get_running_loop()
        self._lease = lease
        lease.on_loss = notify

    def is_set(self) -> bool:
        return self._lease.is_lost() or super().is_set()

    async def wait(self) -> Any:
        while not self.is_set():
            with contextlib.suppress(TimeoutError):
                await bounded(super().wait(), min(self._lease.remaining() or TICK, TICK))
        return True


class _Held:
    def __init__(self, lease: Lease) -> None:
        self.owner = lease.owner
        self.lost: asyncio.Event = _Lost(lease)
        self._lease = lease

    def check(self) -> None:
        """Raise LockLost if the lock is lost, or Error if it has been released."""
        self._lease.check()

    async def set_note(self, note: str) -> None:
        """Replace the text that other clients see with the lock.  After Unavailable, they may see either text."""
        await self._lease.set_note(note)

    async def detach(self, *, ttl: float | None = None) -> None:
        """Stop renewing the lock without releasing it, like Lock.detach()."""
        await self._lease.detach(ttl)

    async def release(self, *, failed: bool = False) -> None:
        """Release the lock like Lock.release().  A cancellation takes effect after the release."""
        await self._lease.release(failed)

    async def __aenter__(self: H) -> H:
        self.check()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, exception: BaseException | None = None,
                        *_: object) -> None:
        try:
            await self.release(failed=self._lease.fails_job(exception))
        except Error as error:
            report_release_error(error, kind)


class AsyncLock(_Held):
    """The asyncio version of Lock.  `lost` is an asyncio.Event."""

    def __init__(self, lease: Lease) -> None:
        super().__init__(lease)
        self.name = lease.names[0]
        self.token = lease.tokens[self.name]


class AsyncLockSet(_Held):
    """The asyncio version of LockSet."""

    def __init__(self, lease: Lease) -> None:
        super().__init__(lease)
        self.names = tuple(lease.names)
        self.tokens = dict(lease.tokens)


class AsyncWatch:
    """The asyncio version of Watch, for `async for` and `async with`."""

    def __init__(self, watcher: Watcher) -> None:
        self._watcher = watcher

    async def aclose(self) -> None:
        """Stop the watch and end the iteration."""
        await self._watcher.aclose()

    def __aiter__(self) -> AsyncWatch:
        return self

    async def __anext__(self) -> State:
        while not self._watcher.closed:
            if state := self._watcher.take():
                return state
            await self._watcher.wait()
        raise StopAsyncIteration

    async def __aenter__(self) -> AsyncWatch:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __del__(self) -> None:
        self._watcher.close()
