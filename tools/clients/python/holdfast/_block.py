"""Cancel the work of an asyncio task when its lock is lost, and tell that cancellation from all others."""
from __future__ import annotations

import asyncio
from collections.abc import Container
from typing import Any

from ._lease import Lease
from ._tasks import TICK


def _count_cancellations(task: Any) -> None:
    """Add Task.cancelling() and Task.uncancel() of Python 3.11 to a task of an older version."""
    count, original = 0, task.cancel

    def cancel(*arguments: Any, **options: Any) -> Any:
        nonlocal count
        count += 1
        return original(*arguments, **options)

    def uncancel() -> int:
        nonlocal count
        count -= 1
        return count

    task.cancel, task.uncancel, task.cancelling = cancel, uncancel, lambda: count


class Block:
    """The current task's work under a lease.  It is canceled only once, so that its cleanup can await."""

    def __init__(self, lease: Lease, observers: Container[object]) -> None:
        """`observers` has the tasks that are waiting for the loss."""
        self.task: Any = asyncio.current_task()
        self._lease, self._observers, self._loop = lease, observers, asyncio.get_running_loop()
        self._message = f"the lock of {lease.owner} is lost"
        self._has_canceled = False
        if not hasattr(self.task, "uncancel"):
            _count_cancellations(self.task)
        self._requests_at_start = self._requests_seen = self.task.cancelling()
        self._timer = self._loop.call_later(min(lease.remaining(), TICK), self.check)

    def check(self) -> None:
        """Cancel the task if the lease is lost.  Only the loop calls this method, so the task is suspended."""
        self._timer.cancel()
        left, requests = self._lease.remaining(), self.task.cancelling()
        if self._lease.released or self._has_canceled:
            return
        # The task first returns from lost.wait(), or receives another cancellation, which this one would replace.
        if left or self.task in self._observers or requests != self._requests_seen:
            self._requests_seen = requests
            self._timer = self._loop.call_later(min(left, TICK), self.check)
        else:
            self._has_canceled = self.task.cancel(self._message)

    def end(self, exception: BaseException | None) -> bool:
        """Stop watching the lease.  Return whether `exception` is a cancellation that only the loss has caused."""
        self._timer.cancel()
        if not self._has_canceled:
            return False
        requests = self.task.uncancel()
        if not isinstance(exception, asyncio.CancelledError) or requests > self._requests_seen:
            return False
        # Some timeout libraries handle their own cancellation without uncancel(), so the count can be too high.
        while isinstance(exception.__context__, asyncio.CancelledError):
            exception = exception.__context__
        return bool(requests <= self._requests_at_start or exception.args == (self._message,))
