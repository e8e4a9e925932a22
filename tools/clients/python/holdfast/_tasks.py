"""The clock, the identity of the process, and timeouts and cancellation for asyncio."""
from __future__ import annotations

import asyncio
import contextlib
import functools
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from concurrent import futures
from typing import Any, TypeVar

T = TypeVar("T")

TICK = 0.25  # Timers stop during suspend, so a wait for a deadline reads the clock at least this often.
STALLED = 2.0  # Age at which a blocking call is no longer shared with new callers.

_tasks: set[asyncio.Task[Any]] = set()  # An event loop keeps only weak references to its tasks.
_displaced = threading.local()  # `state` is what loop_hidden() restores for the other greenlets.

# A monotonic clock that includes suspend, unlike time.monotonic() on Linux and macOS.
now: Callable[[], float] = time.monotonic
if sys.platform != "win32":
    now = functools.partial(time.clock_gettime, getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))

_forks: list[None] = []  # One item for each fork between the import and this process.
if sys.platform != "win32":
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


class TimedOut(TimeoutError):
    """A timeout of the client.  An application's SIGALRM handler often raises a plain TimeoutError."""


def process_id() -> int:
    """Return a number that differs from that of each ancestor.  PIDs are reused, and uWSGI runs no fork handlers."""
    return len(_forks) << 32 | os.getpid()


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def run_inline(work: Any) -> Any:
    """Return the result of a coroutine that never suspends, without an event loop."""
    try:
        work.send(None)
    except StopIteration as stop:
        return stop.value
    raise AssertionError("a blocking call tried to wait on an event loop")


def spawn(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Start a task whose result the caller may ignore."""
    def forget(task: asyncio.Task[T]) -> None:
        _tasks.discard(task)
        if not task.cancelled():
            task.exception()

    task = asyncio.create_task(work, name="holdfast")
    _tasks.add(task)
    task.add_done_callback(forget)
    return task


async def bounded(work: Coroutine[Any, Any, T], timeout: float) -> T:
    """Run `work` or raise TimeoutError.  Before Python 3.12, asyncio.wait_for() can swallow a cancellation."""
    task = spawn(work)
    try:
        await asyncio.wait([task], timeout=timeout)
        if not task.done():
            raise TimedOut("timed out")
        return task.result()
    finally:
        task.cancel()


async def wait_until(future: asyncio.Future[T], deadline: Callable[[], float], default: T) -> T:
    """Await a future, which gets the result `default` at the deadline.  The deadline can move forward."""
    timer: asyncio.TimerHandle | None = None

    def check() -> None:
        nonlocal timer
        if (left := deadline() - now()) > 0:
            timer = future.get_loop().call_later(min(left, 3600), check)
        elif not future.done():
            future.set_result(default)

    if deadline() < math.inf:
        check()
    try:
        return await future
    finally:
        if timer:
            timer.cancel()


async def uninterrupted(start: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Run start() to completion, and only then deliver a cancellation.

    Shutdown code cancels all tasks, including shielded ones.  start() is then called again, so it must be idempotent.
    """
    task, cancellation = spawn(start()), None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as error:
            cancellation = error
        if task.cancelled():
            task = spawn(start())
    if cancellation:
        raise cancellation
    task.result()


@contextlib.contextmanager
def loop_hidden() -> Iterator[None]:
    """Hide the running loop during a call that blocks or wakes a thread.  Also usable as a decorator.

    With gevent or eventlet, all threads are greenlets that share asyncio's state.  If the application's greenlets see
    the scheduler's loop, asyncio.run() and Django's database calls fail.
    """
    def swap(loop: asyncio.AbstractEventLoop | None, hooks: Any) -> Any:
        previous = running_loop(), sys.get_asyncgen_hooks()
        asyncio._set_running_loop(loop)  # asyncio exports this for other event loops, and has no public equivalent.
        sys.set_asyncgen_hooks(*hooks)
        return previous

    own = swap(*getattr(_displaced, "state", (None, (None, None))))
    try:
        yield
    finally:
        _displaced.state = swap(*own)


def start_thread(name: str, function: Callable[[], None]) -> str:
    """Start a daemon thread.  Return the cause of a failure, or an empty string.

    The loop's executor is unsuitable: the application can fill it, and it stops when the main thread returns.
    """
    try:
        with loop_hidden():
            threading.Thread(target=function, name=name, daemon=True).start()
    except (RuntimeError, MemoryError, OSError) as error:
        return f"cannot start a thread: {error!r}"
    return ""


async def in_thread(function: Callable[[], T]) -> T:
    """Call a blocking function in a temporary thread, or in this thread if no other can be started."""
    def call() -> None:
        try:
            result.set_result(function())
        except BaseException as error:
            # An asyncio future cannot carry StopIteration, and SystemExit would stop the event loop.
            ordinary = isinstance(error, Exception) and not isinstance(error, StopIteration)
            result.set_exception(error if ordinary else RuntimeError(repr(error)))

    result: futures.Future[T] = futures.Future()
    result.set_running_or_notify_cancel()  # The thread can still set the result after a cancellation.
    if start_thread("holdfast-call", call):
        return function()
    return await asyncio.wrap_future(result)
