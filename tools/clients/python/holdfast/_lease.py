"""Acquire, renew and release the locks of one owner.  Both clients use this implementation."""
from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import os
import socket
import uuid
from collections.abc import Callable, Coroutine, Iterable, Iterator
from typing import Any

from . import _scheduler
from ._gateways import ATTEMPT, CLEANUP, Gateways, Request, Response, slots
from ._registry import Registry
from ._tasks import now, spawn, uninterrupted
from ._types import Error, LockBusy, LockLost, Unavailable
from ._wait import Waiter

_RENEWAL = 10.0  # Longest interval between renewals, which bounds the time to notice a break.
_NO_NOTES = "the gateway cannot change notes: upgrade the gateway"


def one_name(name: str) -> str:
    if not isinstance(name, str):
        raise TypeError(f"cannot acquire {name!r}: lock() takes a string: use lock_all() for several names")
    return name


def name_list(names: Iterable[str]) -> list[str]:
    if isinstance(names, (str, bytes)):
        raise TypeError(f"cannot acquire {names!r}: lock_all() takes a list of names: use lock() for one name")
    return list(names)


@contextlib.contextmanager
def leaving_block(raised: type[BaseException] | None) -> Iterator[None]:
    """Filter the errors of a release after a `with` block: raise LockLost unless the block raised, and log others."""
    try:
        yield
    except Error as error:
        if raised is None and isinstance(error, LockLost):
            raise
        if raised is not LockLost:
            logging.getLogger("holdfast").warning("%s", error)


def _expiry(response: Response, flag: str) -> float | None:
    """Return the end of the lease, or None unless the response is a valid grant or renewal."""
    ms = response.body.get("expires_from_request_ms")
    valid = response.status == 200 and response.body.get(flag) is True
    return response.sent + ms / 1000 if valid and isinstance(ms, int) else None


class Lease:
    """One lock, or a list of locks that are held and lost together.

    Any thread can call the synchronous methods.  They only record a loss, which is final, so they need no mutex.
    A mutex would deadlock a signal handler that interrupts check() and calls release().
    """

    def __init__(self, gateways: Gateways, target: str | list[str], ttl: float, wait: float, shared: bool,
                 limit: int | None, note: str) -> None:
        if not (0.1 <= ttl < math.inf and wait >= 0):
            raise ValueError(f"cannot acquire {target!r}: ttl must be at least 0.1 seconds and wait at least 0")
        self.gateways = gateways
        self.names = target if isinstance(target, list) else [target]
        # The owner is never reused, so a delayed request cannot affect a later lock.
        self.owner = f"{socket.gethostname()[:24]}-{os.getpid()}-{uuid.uuid4().hex}"
        self.tokens: dict[str, int] = {}
        self.on_loss: Callable[[], object] = lambda: None
        self._target, self._ttl, self._wait = target, ttl, wait
        self._options = {"owner_id": self.owner, "ttl": ttl, "mode": "shared" if shared else "exclusive", "note": note}
        if limit is not None:
            self._options["limit"] = limit
        self._pid = os.getpid()
        self._deadlines: dict[str, float] = {}
        self._released = False
        self._loss = ""
        self._note: str | None = None  # Renewals repeat the latest note, in case a delayed request replaces it.
        self._renewal_error = "no response"
        self._task: asyncio.Task[None] | None = None  # The latest acquisition or renewal.
        self._timer: asyncio.TimerHandle | None = None
        self._waiter: Waiter | None = None
        self._registry: Registry

    def is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def remaining(self) -> float:
        """Return the time until the deadline, or 0 if the lock is not held.  A passed deadline is final."""
        if self.is_inherited() and not (self._released or self._loss):
            # on_loss is not called, because another thread may have held its mutex during the fork.
            self._loss = f"lost lock {self._target!r}: it belongs to the parent process: acquire it after the fork"
        if self._released or self._loss or not self._deadlines:
            return 0
        left = min(self._deadlines.values()) - now()
        if left <= 0:
            self._lose(f"the lease was not renewed in time: {self._renewal_error}")
        return max(0, left)

    def is_lost(self) -> bool:
        self.remaining()
        return bool(self._loss)

    def check(self) -> None:
        if self.is_lost():
            raise LockLost(self._loss)
        if self._released:
            raise Error(f"lock {self._target!r} has been released: acquire it again")

    def _lose(self, cause: str) -> None:
        if not self._loss:
            self._loss = f"lost lock {self._target!r}: {cause}"
            self.on_loss()

    async def _each(self, operation: Callable[[str], Coroutine[Any, Any, None]]) -> None:
        """Run an operation on all names concurrently, and then raise the first error."""
        if len(self.names) == 1:
            return await operation(self.names[0])
        for result in await asyncio.gather(*map(operation, self.names), return_exceptions=True):
            if result is not None:
                raise result

    def _hold(self, name: str) -> dict[str, Any]:
        return {"lock_id": name, "owner_id": self.owner, **({"token": self.tokens[name]} if self.tokens else {})}

    async def acquire(self) -> None:
        self._registry = await Registry.current()
        self._registry.leases.add(self)
        self._renewing = asyncio.Lock()
        self._uncertain = True  # A request without a response may have been granted.
        self._task = spawn(self._acquire())
        try:
            await asyncio.wait([self._task])
            if self._released:
                raise asyncio.CancelledError
            self._task.result()
        except (Exception, asyncio.CancelledError):
            if self._waiter and self._waiter.uncertain:
                self._uncertain = True
                self._waiter.abandon(lambda: self._send_releases(now() + CLEANUP, True))
            if self._uncertain:
                await self.abandon()
            self._released = True
            self._registry.leases.discard(self)
            raise
        self._schedule()

    async def _acquire(self) -> None:
        failed, several = f"cannot acquire {self._target!r}", isinstance(self._target, list)
        path = "/locks/acquire-all" if several else "/locks/acquire"
        body: dict[str, Any] = {"lock_ids" if several else "lock_id": self._target, **self._options}
        request = Request(path, body, kind="acquire", check=self.check)
        wait_end = now() + self._wait
        end = wait_end + self.gateways.timeout
        queue = False  # The first request does not wait, because a free lock needs no wait lease.
        maybe_granted = False
        while now() < end:
            response = await (self._queue(failed, request, wait_end, end) if queue
                              else self.gateways.call(failed, request, end))
            expiry, tokens = _expiry(response, "lock_acquired"), self._parse_tokens(response)
            maybe_granted = maybe_granted or response.retried or expiry is not None
            if expiry is not None and tokens:
                if expiry - now() >= self._ttl / 2:
                    self.tokens, self._deadlines = tokens, dict.fromkeys(tokens, expiry - self._ttl / 10)
                    self._waiter = None
                    return
                queue = False  # A long wait or a slow response used up the lease.  Acquiring again renews it.
            elif response.status != 409 or now() >= wait_end:
                self._uncertain = maybe_granted
                if response.status != 409:
                    raise response.error(failed)
                holder = response.body.get("owner_id") or "another client"
                raise LockBusy(f"{failed}: {response.body.get('detail') or f'held by {holder}'}", 409)
            else:
                if queue:  # Some conflicts, such as a directory of that name, are reported without waiting.
                    await asyncio.sleep(min(0.5, wait_end - now()))
                queue = True
        raise Unavailable(f"{failed}: each grant arrived with less than half of its lease left: use a longer ttl")

    async def _queue(self, failed: str, request: Request, wait_end: float, end: float) -> Response:
        self._waiter = Waiter(self._registry.wait_leases, self.gateways, self._ttl)
        response = await self._waiter.wait(failed, request, wait_end, end)
        if response.lacks_wait_leases():
            return await self.gateways.call(failed, request._replace(wait_end=wait_end, kind=""), end)
        return response

    def _parse_tokens(self, response: Response) -> dict[str, int]:
        """Return the token of every name, or nothing if the response is not a complete grant."""
        with contextlib.suppress(KeyError, TypeError):
            tokens = ({grant["lock_id"]: grant["token"] for grant in response.body["locks"]}
                      if isinstance(self._target, list) else {self._target: response.body["token"]})
            if all(isinstance(tokens[name], int) for name in self.names):
                return {name: tokens[name] for name in self.names}
        return {}

    def _schedule(self, _finished: object = None) -> None:
        """Schedule the next renewal.  Unlike a sleeping task, a timer survives code that cancels all tasks."""
        def start() -> None:
            self._task = spawn(self._renew_all())
            self._task.add_done_callback(self._schedule)

        loop = self._registry.loop
        if left := self.remaining():
            due = self._ttl * 0.9 - self._ttl / 3  # Time remaining at which a renewal is due.
            self._timer = loop.call_later(min(_RENEWAL, max(left - due, min(self._ttl / 20, 1))), start)
        elif not self._released:  # The other members of a lost set need a release at exit until they expire.
            self._timer = loop.call_later(self._ttl, self._registry.leases.discard, self)

    async def _renew_all(self) -> None:
        async def renew(name: str) -> None:
            try:
                await self._renew(f"cannot renew {name!r}", name, self._note, math.inf)
            except Error as error:
                if self._note is None or error.status != 400:
                    raise
                await self._renew(f"cannot renew {name!r}", name, None, math.inf)  # An older gateway rejects notes.

        async with self._renewing:
            try:
                await self._each(renew)
                self._renewal_error = "no response"
            except Error as error:  # The lease outlives an error such as 401, so renewals continue.
                self._renewal_error = str(error)

    async def _renew(self, failed: str, name: str, note: str | None, timeout: float) -> Response:
        body: dict[str, Any] = {**self._hold(name), "ttl": self._ttl, **({} if note is None else {"note": note})}
        request = Request("/locks/renew", body, pool=self._registry.pool, check=self.check)
        # A backlog of renewals queues here, where it causes no timeouts and retries that would add to the load.
        async with slots(self.gateways, self._ttl, timeout):
            response = await self.gateways.call(failed, request, now() + min(timeout, self.remaining()))
        expiry = _expiry(response, "renewed")
        if self.remaining() and response.status == 409:
            self._lose(response.detail())
        self.check()
        if response.status == 400 and "is not a known field" in response.detail():
            raise Error(f"{failed}: {_NO_NOTES}", 400)
        if expiry is None or response.body.get("token") != self.tokens[name]:
            raise response.error(failed)
        self._deadlines[name] = max(self._deadlines[name], expiry - self._ttl / 10)
        return response

    async def set_note(self, note: str) -> None:
        async def send(name: str) -> None:
            failed = f"cannot set the note of {name!r}"
            if "note" not in (await self._renew(failed, name, note, self.gateways.timeout)).body:
                raise Error(f"{failed}: {_NO_NOTES}")

        if not isinstance(note, str):
            raise TypeError(f"cannot set the note of {self._target!r}: expected a string, got {note!r}")
        self.check()
        async with self._renewing:
            try:
                await self._each(send)
            except Error:
                self.check()
                raise
            self._note = note

    async def release(self) -> None:
        if self.is_inherited() or self._released:  # A child must not release its parent's lock.
            return
        try:
            await self._release(self.gateways.timeout)
        except Error:
            if not self._loss:
                raise
        if self._loss:
            raise LockLost(self._loss)

    async def abandon(self) -> None:
        """Stop an acquisition or release the lock on the holder's behalf, and ignore failures."""
        if self._task is None or self not in self._registry.leases:
            return
        try:
            await self._release(min(ATTEMPT, self.gateways.timeout), "the client was closed")
        except Unavailable:
            # The caller's loop may be about to close, so the scheduler thread continues to retry.
            retry = self._send_releases(now() + min(self._ttl, self.gateways.timeout), True)
            try:
                _scheduler.submit(retry)
            except RuntimeError:  # Python 3.12 starts no threads during exit.
                retry.close()
        except Error:
            pass

    async def _release(self, timeout: float, loss: str = "") -> None:
        left, retried = self.remaining(), self._released
        if left and loss:
            self._lose(loss)
        self._released = True
        # At exit, this method can run on another loop than the one that owns the task.
        task = self._task if self._registry.loop is asyncio.get_running_loop() else None
        if task:
            task.cancel()
            if self._timer:
                self._timer.cancel()
        end = 0.0

        async def finish() -> None:
            nonlocal end
            if task:
                await asyncio.wait([task])
            restarted, end = end > 0, end or now() + max(CLEANUP, min(left, timeout))
            await self._send_releases(end, retried or restarted)

        try:
            await uninterrupted(finish)
        finally:
            self._registry.leases.discard(self)

    async def _send_releases(self, end: float, retried: bool) -> None:
        async def send(name: str) -> None:
            failed = f"cannot release {name!r}"
            request = Request("/locks/release", {**self._hold(name), **waiter},
                              kind="release" if self.tokens else "abandon")
            response = await self.gateways.call(failed, request, end)
            if response.lacks_wait_leases():
                response = await self.gateways.call(failed, request._replace(body=self._hold(name)), end)
            if response.body.get("released") is not True:
                if response.body.get("type") != "urn:holdfast:problem:not-held":
                    raise response.error(failed)
                if not (retried or response.retried):
                    self._lose(response.detail())

        waiter = self._waiter.fields if self._waiter and self._waiter.uncertain else {}
        await self._each(send)
