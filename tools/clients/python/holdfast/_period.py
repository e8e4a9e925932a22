"""Claim one period of a schedule, so that no other host runs the job in it.

The claim is a detached lease whose name has the number of the period.  It outlasts the period, so it also excludes a
host that resumes from a pause after the job's own lock has expired.
"""
from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Callable

from . import _scheduler
from ._acquire import Acquisition
from ._lease import Lease
from ._tasks import T
from ._types import Error, LockBusy

_EVERY_MAX = 15 * 86400  # A claim lasts two periods, and a lease at most 30 days.


def _number(every: float, offset: float) -> int:
    """Return the number of the current period.  It starts slightly early, because a timer can fire early."""
    return math.floor((time.time() - offset + min(every / 10, 1)) / every)


async def _claim(job: Lease, every: float | None, offset: float) -> None:
    name = job.names[0]
    if every is None or not (1 <= every <= _EVERY_MAX and 0 <= offset < every):
        raise ValueError(f"cannot acquire {name!r}: every must be between 1 second and 15 days, and offset at least 0 "
                         "and less than every")
    number = _number(every, offset)
    claim = await Acquisition.one(job.gateways, f"{name}.period-{number}", 2 * every).run(lambda lease: lease)
    try:
        if _number(every, offset) != number:  # After a long pause, an earlier claim may have expired.
            raise LockBusy(f"cannot acquire {name!r}: its period ended during the request", 409)
        await claim.detach(None)
    except (Error, asyncio.CancelledError):
        with contextlib.suppress(Error):
            await claim.release()
        raise
    job.claim = claim


async def acquire(job: Acquisition, wrap: Callable[[Lease], T], every: float | None, offset: float) -> T:
    """Claim the current period if `every` is set, and then acquire the job's lock."""
    if every is not None or offset:
        await _claim(job.lease, every, offset)
    try:
        return await job.run(wrap)
    except (Error, asyncio.CancelledError):
        await job.lease.release_claim()
        raise


def acquire_blocking(job: Acquisition, wrap: Callable[[Lease], T], every: float | None, offset: float) -> T:
    if every is not None or offset:
        _scheduler.run(_claim(job.lease, every, offset))
    try:
        return job.run_blocking(wrap)
    except Error:
        if job.lease.claim:
            _scheduler.run(job.lease.release_claim())
        raise
