"""The leases and connections of each event loop, which are released when the loop shuts down or the program exits."""
from __future__ import annotations

import asyncio
import atexit
import math
import sys
import time
from collections.abc import AsyncGenerator, Iterable
from typing import TYPE_CHECKING

from . import _scheduler
from ._pool import Pool, Slots
from ._tasks import process_id, run_inline

if TYPE_CHECKING:
    from ._lease import Lease
    from ._wait import WaitLeases

_SWEEP = 5.0  # Interval at which idle connections are checked.
_RETRY = 0.05  # Delay after an error in scheduling the first renewals.
_CALLS = 32  # Most concurrent calls of one kind by one client.
_CONNECTIONS = 64  # Most concurrent requests of one kind at one gateway, by all clients.

_registries: dict[tuple[int, asyncio.AbstractEventLoop], Registry] = {}  # By process ID and loop.
_schedulers: dict[int, Registry] = {}  # By process ID.


class Registry:
    """One loop's leases, wait leases and connections.  A forked child never uses its parent's registries."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.leases: set[Lease] = set()
        self.wait_leases: WaitLeases = {}
        self.pool = Pool()
        self.calls, self.connections = Slots(_CALLS), Slots(_CONNECTIONS)
        self.blocking_calls: set[int] = set()  # The requests that other threads are sending, by id().
        self.unscheduled: dict[Lease, float] = {}  # The time.monotonic() at which each first renewal is due.
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due = math.inf
        self._shutdown = self._until_shutdown()
        run_inline(self._shutdown.asend(None))
        self._sweep()

    @staticmethod
    def current() -> Registry:
        key = process_id(), asyncio.get_running_loop()
        if registry := _registries.get(key):
            return registry
        for other, registry in list(_registries.items()):
            if registry.loop.is_closed() and not registry.leases:  # The loop was closed without a shutdown.
                _registries.pop(other, None)
                registry.pool.close()
        return _registries.setdefault(key, Registry())

    @staticmethod
    def of_scheduler() -> Registry:
        pid = process_id()
        return _schedulers.get(pid) or _schedulers.setdefault(pid, _scheduler.run(_current()))

    def schedule(self, lease: Lease, delay: float) -> None:
        """Schedule a lease's first renewal, from any thread.

        Most locks are released before that renewal.  They share one timer, so that each need not wake the loop.
        """
        due = self.unscheduled[lease] = time.monotonic() + delay
        if due < self._timer_due:
            self.loop.call_soon_threadsafe(self._set_timer, due)

    def _set_timer(self, due: float) -> None:
        if due < self._timer_due:
            previous, self._timer = self._timer, self.loop.call_later(due - time.monotonic(), self._on_timer)
            self._timer_due = due
            if previous:
                previous.cancel()

    def _on_timer(self) -> None:
        self._timer_due = math.inf
        try:
            for lease, due in self.unscheduled.copy().items():  # Other threads add and remove leases.
                lease.renew_after(due - time.monotonic())
                self.unscheduled.pop(lease, None)
        except BaseException:
            self._set_timer(time.monotonic() + _RETRY)
            raise

    async def _until_shutdown(self) -> AsyncGenerator[None, None]:
        """asyncio.run() closes generators after all tasks have finished, so a task's cleanup still has its locks."""
        pid = process_id()
        try:
            yield
        finally:
            if process_id() == pid:
                await abandon(self.leases)
                self.pool.close()
                _registries.pop((pid, self.loop), None)

    def _sweep(self) -> None:
        self.loop.call_later(_SWEEP, self._sweep)
        if self.unscheduled:  # An error may have prevented their timer from being set.
            self._set_timer(time.monotonic())
        self.pool.expire()


async def _current() -> Registry:
    return Registry.current()


async def abandon(leases: Iterable[Lease]) -> None:
    await asyncio.gather(*(lease.abandon() for lease in list(leases)))


def _release_at_exit() -> None:
    leases = [lease for (pid, _), registry in list(_registries.items()) if pid == process_id()
              for lease in list(registry.leases)]
    if leases and _scheduler.is_started():
        _scheduler.run(abandon(leases))
    elif leases:
        asyncio.run(abandon(leases))
    if registry := _schedulers.get(process_id()):
        registry.pool.close()


class _LastExitHandler:
    """Release the locks after all other exit handlers, which may still work under a lock or wait for child processes.

    Handlers that were registered before this module's run after it, but atexit frees them only when all have run.
    """

    _exiting = False

    def __call__(self) -> None:
        self._exiting = True

    def __del__(self) -> None:
        if self._exiting and not sys.is_finalizing():  # During finalization, the scheduler thread cannot run.
            _release_at_exit()


atexit.register(_LastExitHandler())
