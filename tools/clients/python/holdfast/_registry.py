"""The leases of each event loop, which are released when the loop shuts down or the program exits."""
from __future__ import annotations

import asyncio
import atexit
import os
import sys
from collections.abc import AsyncGenerator, Iterable
from typing import TYPE_CHECKING

from . import _scheduler
from ._gateways import Pool
from ._wait import WaitLeases

if TYPE_CHECKING:
    from ._lease import Lease

_SWEEP = 5.0  # Interval at which idle connections are checked.

_registries: dict[tuple[int, asyncio.AbstractEventLoop], Registry] = {}  # By process ID and loop.


class Registry:
    """One loop's leases and wait leases, and the connections that renewals reuse."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.leases: set[Lease] = set()
        self.wait_leases: WaitLeases = {}
        self.pool: Pool = {}
        self._shutdown = self._until_shutdown()
        self._sweep()

    @staticmethod
    async def current() -> Registry:
        key = os.getpid(), asyncio.get_running_loop()
        if key not in _registries:
            for other, registry in list(_registries.items()):
                if registry.loop.is_closed() and not registry.leases:  # The loop was closed without a shutdown.
                    _registries.pop(other, None)
            _registries[key] = Registry()
            await _registries[key]._shutdown.asend(None)
        return _registries[key]

    async def _until_shutdown(self) -> AsyncGenerator[None, None]:
        """asyncio.run() closes generators after all tasks have finished, so a task's cleanup still has its locks."""
        pid = os.getpid()
        try:
            yield
        finally:
            if os.getpid() == pid:
                await abandon(self.leases)
                self._close_idle()
                del _registries[pid, self.loop]

    def _sweep(self) -> None:
        self._close_idle()
        self.loop.call_later(_SWEEP, self._sweep)

    def _close_idle(self) -> None:
        for key in list(self.pool):
            for connection in self.pool.pop(key):
                if self.leases and connection.is_reusable():
                    self.pool.setdefault(key, []).append(connection)
                else:
                    connection.close()


async def abandon(leases: Iterable[Lease]) -> None:
    await asyncio.gather(*(lease.abandon() for lease in list(leases)))


def _release_at_exit() -> None:
    leases = [lease for (pid, _), registry in list(_registries.items()) if pid == os.getpid()
              for lease in list(registry.leases)]
    if leases and _scheduler.is_started():
        _scheduler.run(abandon(leases))
    elif leases:
        asyncio.run(abandon(leases))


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
