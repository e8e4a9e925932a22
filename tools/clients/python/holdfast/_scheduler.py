"""The scheduler thread, whose event loop runs the renewals, waits and watches of all blocking clients in a process."""
from __future__ import annotations

import asyncio
import os
import selectors
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any

from ._tasks import T, loop_hidden, process_id, spawn
from ._types import Error

# Both are keyed by process ID, because a forked child inherits the loop but not its thread.
_loops: dict[int, asyncio.AbstractEventLoop] = {}
_mutexes: dict[int, threading.RLock] = {}


class _Thread(threading.Thread):
    """A distinct type by which is_current() recognizes the scheduler thread."""


def is_started() -> bool:
    return process_id() in _loops


def is_current() -> bool:
    return isinstance(threading.current_thread(), _Thread)


def _is_threadless_uwsgi_master() -> bool:
    """Such a process never releases the GIL, and its workers hang if another thread requests the GIL before a fork."""
    uwsgi = sys.modules.get("uwsgi")
    return uwsgi is not None and not getattr(uwsgi, "has_threads", True) and uwsgi.masterpid() == os.getpid()


def _new_loop(pid: int) -> asyncio.AbstractEventLoop:
    if sys.platform == "win32":
        return asyncio.new_event_loop()

    # A forked child would share an epoll instance, and could unregister its parent's sockets.
    base: Any = getattr(selectors, "PollSelector", selectors.SelectSelector)  # eventlet removes poll().

    class Selector(base):  # type: ignore[misc]
        def select(self, timeout: float | None = None) -> Any:
            with loop_hidden():
                events = super().select(timeout)
                while process_id() != pid:  # A greenlet survives a fork, and must not read its parent's sockets.
                    time.sleep(3600)
                return events

    return asyncio.SelectorEventLoop(Selector())


def _run(loop: asyncio.AbstractEventLoop) -> None:
    """Run the loop, and resume it after an error, because the renewals of all locks depend on it.

    asyncio lets some errors escape: those of poll() and of a log handler, and a SystemExit from any callback.
    """
    while not sys.is_finalizing():
        try:
            loop.run_forever()
        except (Exception, SystemExit, KeyboardInterrupt):
            time.sleep(0.01)  # The error can persist.


def submit(work: Coroutine[Any, Any, T], done: Callable[[asyncio.Future[T]], None] = lambda _: None) -> None:
    """Start `work` on the scheduler thread, in the order of submission.  That thread passes the outcome to `done`."""
    def start() -> None:
        outcome: asyncio.Future[T]
        try:
            outcome = spawn(work)
        except RuntimeError as error:
            outcome = _loops[pid].create_future()
            outcome.set_exception(error)
        outcome.add_done_callback(done)

    pid = process_id()
    with _mutexes.setdefault(pid, threading.RLock()):
        if pid not in _loops:
            if _is_threadless_uwsgi_master():
                work.close()
                raise Error("cannot start the Holdfast client in uWSGI's master process: threads are disabled: "
                            "add the uWSGI option --enable-threads")
            loop = _new_loop(pid)
            loop.set_exception_handler(
                lambda loop, context: loop.default_exception_handler(context) if process_id() == pid else None)
            with loop_hidden():
                _Thread(target=_run, args=(loop,), name="holdfast-scheduler", daemon=True).start()
            _loops[pid] = loop
    _loops[pid].call_soon_threadsafe(start)


def run(work: Coroutine[Any, Any, T]) -> T:
    """Return the result of `work`.  If a signal handler raises an exception, `work` continues in the background."""
    def done(outcome: asyncio.Future[T]) -> None:
        outcomes.append(outcome)
        with loop_hidden():
            finished.release()

    outcomes: list[asyncio.Future[T]] = []
    # An event has a mutex, which could block the scheduler while a signal handler waits for a release.
    finished = threading.Lock()
    finished.acquire()
    submit(work, done)
    while not outcomes:
        finished.acquire(timeout=1)  # On Windows, a signal does not interrupt the wait.
    result = outcomes.pop()
    if result.cancelled():  # The program is exiting, so the calling daemon thread stops without a traceback.
        raise SystemExit
    return result.result()
