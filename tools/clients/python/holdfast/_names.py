"""DNS lookups with a time limit, and the last known addresses of each host name.

The addresses never expire, because a held lock must survive a DNS outage of any length.  No mutex is used, because a
forked child could inherit it in the locked state.
"""
from __future__ import annotations

import asyncio
import math
import socket
import threading
from concurrent import futures
from typing import Any

from ._tasks import STALLED, TimedOut, now, process_id, start_thread

_PATIENCE = 1.0  # Age of a lookup at which new connections use the known addresses instead of waiting for it.
_REFRESH = 30.0  # Interval of the background lookups while a client sends requests.
_LOOKUPS = 2  # Most lookups of one name in flight.  The second starts only if the first has stalled.

Address = tuple[int, Any]  # An address family and a socket address.

_names: dict[tuple[str, int], Name] = {}


class _Lookup:
    def __init__(self) -> None:
        self.started = now()
        self.failure: futures.Future[str] = futures.Future()  # The result is empty if the lookup has succeeded.
        self.failure.set_running_or_notify_cancel()  # One caller's cancellation must not affect the others.


class Name:
    """A host name and port.  All clients of a process share it, and a forked child inherits its addresses."""

    def __init__(self, host: str, port: int) -> None:
        self.refresh_due = -math.inf
        self._host, self._port = host, port
        self._known: list[Address] = []
        self._known_since = -math.inf  # The start of the lookup that has found the known addresses.
        self._lookups: dict[tuple[int, int], _Lookup] = {}  # By process ID and slot.  A child has no inherited thread.

    @staticmethod
    def get(host: str, port: int) -> Name:
        return _names.setdefault((host, port), Name(host, port))

    def _query(self, started: float) -> str:
        """Block for one lookup and record its addresses.  Return the cause of a failure."""
        try:
            found = socket.getaddrinfo(self._host, self._port, socket.AF_UNSPEC, socket.SOCK_STREAM)
            if found and started >= self._known_since:
                self._known, self._known_since = [(entry[0], entry[4]) for entry in found], started
        except Exception as error:
            return str(error) or type(error).__name__
        return "" if found else "the name has no address"

    def look_up(self) -> _Lookup:
        """Start a lookup in a thread, or return one that is in flight."""
        def finish(failure: str) -> None:
            del self._lookups[key]
            new.failure.set_result(failure)

        def run() -> None:
            failure = "it was interrupted"
            try:
                failure = self._query(new.started)
            finally:
                finish(failure)

        new, pid = _Lookup(), process_id()
        running = [lookup for (owner, _), lookup in self._lookups.copy().items() if owner == pid]
        newest = max(running, key=lambda lookup: lookup.started, default=new)
        if running and new.started - newest.started < STALLED:
            return newest
        for slot in range(_LOOKUPS):
            key = pid, slot
            if self._lookups.setdefault(key, new) is new:
                self.refresh_due = new.started + _REFRESH
                if failure := start_thread("holdfast-lookup", run):
                    finish(failure)
                return new
        return newest

    def refresh(self) -> None:
        if now() >= self.refresh_due:
            self.look_up()

    async def resolve(self, end: float) -> list[Address]:
        """Return the present addresses, or the known ones if the lookup fails or is slow.  Return by the time `end`."""
        lookup = self.look_up()
        if not lookup.failure.done():
            timeout = end - now()
            if self._known:  # Half of the time remains for the connection and the request.
                timeout = min(timeout / 2, lookup.started + _PATIENCE - now())
            if timeout > 0:
                result = asyncio.wrap_future(lookup.failure)
                try:
                    await asyncio.wait([result], timeout=timeout)
                finally:
                    result.cancel()
        elif not (self._known or threading.main_thread().is_alive()):
            self._query(now())  # Python 3.12 starts no threads during exit.
        if self._known:
            return self._known
        if lookup.failure.done():
            raise OSError(f"DNS lookup of {self._host} failed: {lookup.failure.result()}")
        raise TimedOut(f"DNS lookup of {self._host} timed out")
