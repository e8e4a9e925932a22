"""The client for asyncio."""
from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import weakref
from collections.abc import Awaitable, Callable, Generator, Iterable, Sequence
from typing import Any, Coroutine, TypeVar, overload

from . import _period
from ._acquire import Acquisition, Adoption
from ._block import Block
from ._gateways import Gateways
from ._lease import Lease, report_release_error
from ._registry import Registry, abandon
from ._tasks import TICK, bounded, now, uninterrupted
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
             note: str = "", at_most: float | None = None, at_least: float | None = None, every: float | None = None,
             offset: float = 0) -> _Acquisition[AsyncLock]:
        """Acquire a lock like Client.lock().  Use the result with `async with`, or await it and call release().

        If the lock is lost, an `async with` block is canceled and raises LockLost.  Canceling it does not stop a
        thread or process that it has started, so wait for those in a `finally` clause.

        A task that is cancelled during the acquisition, the block or the release does not leave the lock held.
        Without `async with`, call release() in a `finally` clause, because the lock can outlive its task.
        """
        acquisition = Acquisition.one(self._gateways, name, ttl, wait, shared, limit, note, at_most, at_least)
        return _Acquisition(_period.acquire(acquisition, AsyncLock, every, offset))

    def lock_all(self, names: Iterable[str], *, ttl: float = 30, wait: float = 0, shared: bool = False,
                 limit: int | None = None, note: str = "", at_most: float | None = None,
                 at_least: float | None = None) -> _Acquisition[AsyncLockSet]:
        """Acquire up to 16 locks, all or none, in any order.  The options and errors are those of lock()."""
        acquisition = Acquisition.all(self._gateways, names, ttl, wait, shared, limit, note, at_most, at_least)
        return _Acquisition(acquisition.run(AsyncLockSet))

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
        return _Acquisition(acquisition.run(AsyncLock if count is None else AsyncLockSet))

    def adopt(self, name: str, owner: str, token: int, *, ttl: float = 30,
              at_most: float | None = None) -> _Acquisition[AsyncLock]:
        """Take over a detached lock like Client.adopt().  Use the result as with lock()."""
        return _Acquisition(Adoption(self._gateways, name, owner, token, ttl, at_most).run(AsyncLock))

    async def run_once(self, name: str, work: Callable[[AsyncLock], object], *, at_least: float, ttl: float = 30,
                       note: str = "", at_most: float | None = None, release_on_failure: bool = False,
                       every: float | None = None, offset: float = 0) -> bool:
        """Call work(lock) like Client.run_once(), and await its result if that is awaitable.  A loss cancels it."""
        acquisition = Acquisition.once(self._gateways, name, work, at_least, ttl, note, at_most)
        try:
            lock = await _period.acquire(acquisition, AsyncLock, every, offset)
        except LockBusy:
            return False
        lock._begin_block()
        try:
            lock.check()
            if inspect.isawaitable(result := work(lock)):
                await result
        except BaseException as error:
            is_loss = lock._end_block(error)
            await lock._lease.finish(None if is_loss else error, release_on_failure)
            if is_loss:  # The work may have released the lock, and finish() then reports no loss.
                lock.check()
            raise
        lock._end_block(None)
        await lock._lease.finish(None, release_on_failure)
        return True

    async def get(self, name: str) -> LockInfo | None:
        """Return the holders, expiry and number of waiters of the lock `name`, or None if it has no holder."""
        return await read(self._gateways, name)

    def watch(self, name: str, prefix: bool = False) -> AsyncWatch:
        """Watch the lock `name`, or with `prefix` all locks whose names start with `name`."""
        watcher = Watcher(self._gateways, name, prefix)
        self._watchers.add(watcher)
        return AsyncWatch(watcher)

    async def aclose(self) -> None:
        """Close the client's watches, cancel its acquisitions, and release its locks, which then count as lost.

        Another task's `async with` block is canceled, and gets up to `timeout` to end and release its lock.
        """
        for watcher in self._watchers:
            watcher.close()
        registry = Registry.current()
        leases = [lease for lease in registry.leases if lease.gateways is self._gateways]
        in_use = [lease for lease in leases if any(block.task is not asyncio.current_task() for block in lease.blocks)]
        for lease in in_use:
            lease.close()
        await uninterrupted(lambda: abandon(set(leases).difference(in_use)))
        end = now() + self._gateways.timeout
        while any(lease.needs_release for lease in in_use) and now() < end:
            await asyncio.sleep(0.01)
        for endpoint in self._gateways.endpoints:
            registry.pool.close(endpoint.url)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class _Acquisition(Coroutine[Any, Any, H]):
    """A coroutine, as asyncio.create_task() requires, that is also an asynchronous context manager."""

    def __init__(self, coroutine: Coroutine[Any, Any, H]) -> None:
        self._coroutine = coroutine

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
                loop.call_soon_threadsafe(report)

        def report() -> None:
            self.set()
            for block in lease.blocks:
                block.check()

        super().__init__()
        self.observers: set[object] = set()  # The tasks in wait().
        loop = asyncio.get_running_loop()
        self._lease = lease
        lease.on_loss = notify

    def is_set(self) -> bool:
        return self._lease.is_lost() or super().is_set()

    async def wait(self) -> Any:
        self.observers.add(task := asyncio.current_task())
        try:
            while not self.is_set():
                with contextlib.suppress(TimeoutError):
                    await bounded(super().wait(), min(self._lease.remaining() or TICK, TICK))
        finally:
            self.observers.discard(task)
        return True


class _Held:
    def __init__(self, lease: Lease) -> None:
        self.owner = lease.owner
        self._lost = _Lost(lease)
        self.lost: asyncio.Event = self._lost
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

    def _begin_block(self) -> None:
        self._lease.blocks += (Block(self._lease, self._lost.observers),)

    def _end_block(self, exception: BaseException | None) -> bool:
        """Return whether `exception` is the cancellation that a loss has caused."""
        blocks = self._lease.blocks
        block = next((block for block in reversed(blocks) if block.task is asyncio.current_task()), blocks[-1])
        self._lease.blocks = tuple(other for other in blocks if other is not block)
        return block.end(exception)

    async def __aenter__(self: H) -> H:
        if self._lease.is_lost():  # Python does not call __aexit__() after an exception here.
            await self.release()
        self.check()
        self._begin_block()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, exception: BaseException | None = None,
                        *_: object) -> None:
        # AsyncExitStack.push_async_exit() calls this method without __aenter__().
        is_loss = bool(self._lease.blocks) and self._end_block(exception)
        try:
            await self.release(failed=self._lease.fails_job(exception))
        except Error as error:
            report_release_error(error, None if is_loss else kind)
        if is_loss:  # The block may have released the lock, and a second release reports no loss.
            self.check()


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
