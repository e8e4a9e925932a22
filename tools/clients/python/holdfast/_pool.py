"""Idle connections, and the limits on concurrent requests that bound the number of busy ones."""
from __future__ import annotations

import asyncio
import collections
import math
from collections.abc import Callable, Hashable

from ._http import Connection
from ._tasks import now, wait_until

_IDLE_MAX = 64
_IDLE_TIME = 30.0  # Longest idle time before reuse, because a firewall can silently drop an idle connection.


class Pool:
    """The idle connections of all clients of one event loop, so short-lived clients cannot exhaust the descriptors.

    Any thread or signal handler can use the pool without a mutex: the caller that removes a connection owns it.
    """

    def __init__(self) -> None:
        self._idle: list[Connection] = []

    def _remove(self, connection: Connection) -> bool:
        try:
            self._idle.remove(connection)
        except ValueError:
            return False
        return True

    def take(self, key: Hashable) -> Connection | None:
        """Return the most recently used connection with this key."""
        for connection in self._idle[::-1]:
            if connection.key == key and self._remove(connection):
                if now() - connection.sent < _IDLE_TIME and not connection.is_stale():
                    return connection
                connection.close()
        return None

    def put(self, connection: Connection) -> None:
        self._idle.append(connection)
        for oldest in self._idle[:-_IDLE_MAX]:
            if self._remove(oldest):
                oldest.close()

    def close(self, url: str | None = None, used_before: float = math.inf) -> None:
        """Close the idle connections that match, by default all."""
        for connection in self._idle[:]:
            if url in (None, connection.key[0]) and connection.sent < used_before and self._remove(connection):
                connection.close()

    def expire(self) -> None:
        self.close(used_before=now() - _IDLE_TIME)


class Slots:
    """One event loop's FIFO semaphores, by key.  Unlike with asyncio.Semaphore, a cancellation takes constant time."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._used: dict[Hashable, int] = {}
        self._queues: dict[Hashable, collections.deque[asyncio.Future[bool]]] = {}

    def take(self, key: Hashable) -> bool:
        """Take a slot if one is free."""
        used = self._used.get(key, 0)
        if used < self._count:
            self._used[key] = used + 1
        return used < self._count

    async def wait(self, key: Hashable, deadline: Callable[[], float]) -> bool:
        """Wait for a slot after take() has failed.  Return False at the deadline, which can move forward."""
        turn: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._queues.setdefault(key, collections.deque()).append(turn)
        try:
            return await wait_until(turn, deadline, False)
        except asyncio.CancelledError:
            if not turn.cancelled() and turn.result():
                self.release(key)
            raise

    def release(self, key: Hashable) -> None:
        while queue := self._queues.get(key):
            turn = queue.popleft()
            if not queue:
                del self._queues[key]
            if not (turn.done() or turn.get_loop().is_closed()):
                turn.set_result(True)
                return
        if used := self._used.pop(key) - 1:
            self._used[key] = used
