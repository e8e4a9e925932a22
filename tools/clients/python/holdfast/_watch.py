"""Read and watch locks.  An event only tells a watch what to read again: all states come from linearizable reads."""
from __future__ import annotations

import asyncio
import contextlib
import math
import random
from collections.abc import Callable
from datetime import datetime
from typing import Any
from urllib.parse import quote

from . import _scheduler
from ._gateways import ATTEMPT, Gateways, Request, Response, parse_object
from ._registry import Registry
from ._tasks import TICK, TimedOut, bounded, now, process_id, spawn
from ._types import Error, Holder, LockInfo, State, Unavailable

_CONFIRM = 2.0  # Interval of the reads that confirm contact with the cluster.
_READ = 3.0  # Timeout of a watch's read.
_STALE = _CONFIRM + _READ  # Age at which a state is no longer current.
_SILENCE = 20.0  # A gateway writes to a stream at least every 15 seconds.
_BATCH = 16  # With more changed names than this, a listing is cheaper than single reads.
_UNCHANGED = (b"renewed", b"queued", b"refused", b"delay_over", b"cluster")
_ONE_NAME = (b"granted", b"converted", b"ended", b"noted", b"written", b"removed")


def _path(name: str, suffix: str = "") -> str:
    if not name:
        raise Error("cannot read a lock with an empty name: pass a name such as 'jobs/nightly'", 400)
    if {"", ".", ".."}.intersection(name.split("/")):  # A proxy would normalize this invalid name to a valid one.
        return "/locks/" + quote(name, safe="").replace(".", "%2E") + suffix
    if name.endswith("/events") and not suffix:  # With a slash, this is the path of another lock's event stream.
        return f"/locks/{quote(name.removesuffix('/events'))}%2Fevents"
    return "/locks/" + quote(name) + suffix


def _holds(entry: dict[str, Any]) -> list[dict[str, Any]]:
    """Omit broken holds, which only keep the lock from moving until their holders have stopped."""
    return [hold for hold in entry.get("holds") or [entry] if not hold.get("stopping")]


def _parse_lock(entry: dict[str, Any]) -> LockInfo | None:
    holders = tuple(
        Holder(hold["owner_id"] or "", hold["version"], hold["mode"] == "shared", hold["note"], hold.get("limit"))
        for hold in _holds(entry))
    return LockInfo(entry["lock_id"], holders) if holders else None


def _parse_read(failed: str, response: Response) -> LockInfo | None:
    if response.status == 404 and response.body.get("type") == "urn:holdfast:problem:free":
        return None
    if response.status == 200:
        with contextlib.suppress(KeyError, TypeError):
            return _parse_lock(response.body)
    raise response.error(failed)


def _parse_get(failed: str, response: Response) -> LockInfo | None:
    """Add the fields that a watch omits, because it does not follow renewals or waiters."""
    if not (info := _parse_read(failed, response)):
        return None
    expiry = _holds(response.body)[0].get("expires_at")
    expires_at = datetime.fromisoformat(expiry.replace("Z", "+00:00")).timestamp() if expiry else None
    return LockInfo(info.name, info.holders, expires_at, response.body.get("waiters", 0))


async def read(gateways: Gateways, name: str) -> LockInfo | None:
    failed, request = f"cannot read {name!r}", Request(_path(name), kind="read")
    return _parse_get(failed, await gateways.call(failed, request, now() + gateways.timeout))


def read_blocking(gateways: Gateways, name: str) -> LockInfo | None:
    failed, request = f"cannot read {name!r}", Request(_path(name))
    response = gateways.call_blocking(Registry.of_scheduler(), failed, request, now() + gateways.timeout)
    return _parse_get(failed, response) if response else _scheduler.run(read(gateways, name))


class _Subscription:
    """One event stream, and the reads at its gateway."""

    def __init__(self, gateways: Gateways, failed: str, name: str, prefix: bool, stream: Response) -> None:
        self._gateways, self._failed, self._name, self._prefix, self._stream = gateways, failed, name, prefix, stream
        self._wake = asyncio.Event()
        self._changed: set[str] | None = None  # None means that any name may have changed.
        self._confirmed = -math.inf

    async def run(self, publish: Callable[[State, float], None]) -> None:
        """Publish states until the stream or a read fails."""
        events = spawn(self._read_events())
        states = spawn(self._read_states(publish))
        try:
            done, _ = await asyncio.wait([events, states], return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        except OSError as error:
            raise Unavailable(f"{self._failed}: the event stream failed: {error}") from error
        finally:
            events.cancel()
            states.cancel()
            self._stream.connection.close()

    async def _read_events(self) -> None:
        kind = b""
        while True:
            for line in await self._stream.connection.read_lines(_SILENCE):
                field, _, value = line.partition(b":")
                if field == b"event":
                    kind = value.strip()
                elif field == b"data" and kind not in _UNCHANGED:
                    self._mark(parse_object(value).get("lock_id") if kind in _ONE_NAME else None)

    def _mark(self, name: str | None) -> None:
        if name and not self._prefix and name != self._name:
            return
        # A name with "%" may be the encoded form of invalid UTF-8, which only a listing can read.
        if name and "%" not in name and self._changed is not None and len(self._changed) < _BATCH:
            self._changed.add(name)
        else:
            self._changed = None
        self._wake.set()

    async def _read_states(self, publish: Callable[[State, float], None]) -> None:
        await bounded(self._wake.wait(), ATTEMPT)  # No change is missed after the first `state` event.
        locks: dict[str, LockInfo] = {}
        while True:
            self._wake.clear()
            changed, self._changed = self._changed, set()
            if not self._prefix:
                locks = await self._reread({}, {self._name})
            elif changed is None:
                locks = await self._list()
            elif changed:
                try:
                    locks = await self._reread(locks, changed)
                except Error as error:
                    if error.status not in (400, 403):  # A mount can create names that the HTTP API rejects.
                        raise
                    locks = await self._list()
            else:
                await self._page("limit=1")
            publish(State(True, locks), self._confirmed)
            with contextlib.suppress(TimeoutError):
                await bounded(self._wake.wait(), self._confirmed + _CONFIRM - now())

    async def _get(self, path: str) -> Response:
        response = await self._gateways.call(self._failed, Request(path), now() + _READ, [self._stream.gateway])
        if _STALE < now() - self._confirmed < math.inf:  # After a pause, the stream may be dead or far behind.
            raise TimedOut("timed out")
        self._confirmed = response.sent
        return response

    async def _reread(self, locks: dict[str, LockInfo], names: set[str]) -> dict[str, LockInfo]:
        locks = {name: info for name, info in locks.items() if name not in names}
        for name in names:
            if info := _parse_read(self._failed, await self._get(_path(name))):
                locks[name] = info
        return locks

    async def _page(self, query: str) -> dict[str, Any]:
        response = await self._get(f"/locks?prefix={quote(self._name, safe='')}&{query}")
        if response.status != 200 or not isinstance(response.body.get("locks"), list):
            raise response.error(self._failed)
        return response.body

    async def _list(self) -> dict[str, LockInfo]:
        locks, cursor = {}, ""
        while True:
            page = await self._page("limit=1000" + cursor)
            for entry in page["locks"]:
                name, info = entry["lock_id"], _parse_lock(entry)
                if entry["n_holds"] > 1:  # A listing describes only the first holder.
                    response = await self._get(_path(name))
                    if response.status == 200:
                        info = _parse_lock(response.body)
                    elif response.status == 404 and "%" not in name:
                        continue
                if info:
                    locks[name] = info
            if not page.get("cursor"):
                return locks
            cursor = "&cursor=" + quote(page["cursor"], safe="")


class Watcher:
    """Keeps the newest state of a name or prefix across failovers.  Any thread can call take() and close()."""

    def __init__(self, gateways: Gateways, name: str, prefix: bool) -> None:
        self.closed = False
        self._gateways, self._name, self._prefix = gateways, name, prefix
        self._failed = f"cannot watch {name!r}"
        self._pid = process_id()
        self._task: asyncio.Task[None] | None = None
        self._latest: tuple[State | None, float] = None, math.inf  # A state and the time of its confirmation.
        self._delivered: State | None = None

    def _pending(self) -> State | None:
        state, confirmed = self._latest
        if now() - confirmed > _STALE:
            state = State(False, {}, Unavailable(f"{self._failed}: no contact with the cluster for {_STALE:g} seconds"))
        return None if state is self._delivered or state == self._delivered else state

    def take(self) -> State | None:
        """Return the newest state if it differs from the previous one.  Raise the error that stopped the watch."""
        if process_id() != self._pid:
            raise Error(f"{self._failed}: the watch belongs to the parent process: start a new one after the fork")
        if self._task and self._task.done():
            self.closed = True
            if not self._task.cancelled():
                self._task.result()
        elif state := self._pending():
            self._delivered = state
            return State(state.current, dict(state.locks), state.error)
        return None

    async def wait(self) -> None:
        """Wait briefly for a change.  Cancelling the wait loses no state."""
        if self._task is None:
            self._wake = asyncio.Event()
            self._task = spawn(self._run())
            self._task.add_done_callback(lambda _: self._wake.set())
        with contextlib.suppress(TimeoutError):
            await bounded(self._wake.wait(), TICK)
            self._wake.clear()

    def close(self) -> None:
        self.closed = True
        if self._task and process_id() == self._pid:
            with contextlib.suppress(RuntimeError):  # The loop may be closed.
                self._task.get_loop().call_soon_threadsafe(self._task.cancel)

    async def aclose(self) -> None:
        self.close()
        if self._task and process_id() == self._pid:
            await asyncio.wait([self._task])

    def _publish(self, state: State, confirmed: float) -> None:
        self._latest = state, confirmed
        self._wake.set()

    async def _run(self) -> None:
        gateways, pause = self._gateways, 0.1
        path = "/events?prefix=" + quote(self._name, safe="") if self._prefix else _path(self._name, "/events")
        order = gateways.order()
        while not self.closed:
            began = now()
            try:
                stream = await gateways.call(self._failed, Request(path, stream=True), math.inf, order)
                if stream.status != 200:
                    raise stream.error(self._failed)
                if not stream.headers.get("content-type", "").startswith("text/event-stream"):
                    stream.connection.close()
                    raise stream.error(self._failed)
                order.sort(key=lambda index: index == stream.gateway)  # After a failure, try the others first.
                await _Subscription(gateways, self._failed, self._name, self._prefix, stream).run(self._publish)
            except Error as error:
                # Before the first state, other errors indicate a wrong URL, CA or token function.
                if error.status in (400, 401, 403) or not (self._latest[0] or isinstance(error, Unavailable)):
                    raise
                if error.status:
                    order = gateways.order()
                self._publish(State(False, {}, error), math.inf)
            pause = 0.1 if now() - began > _STALE else min(2 * pause, _CONFIRM)
            await asyncio.sleep(random.uniform(pause / 2, pause))
