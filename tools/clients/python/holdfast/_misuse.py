"""Detect `async with client.lock()` and `await client.lock()` on the blocking client.

Python evaluates the call before it looks for __aenter__, and by then the call has blocked the event loop and acquired
the lock.  Only the caller's next instruction reveals the mistake in time.  If a wrapper or another interpreter hides
that instruction, the lock's __aenter__ releases the lock and raises the same error.
"""
from __future__ import annotations

import dis
import functools
import inspect
import sys
from types import CodeType


def async_error(target: object) -> TypeError:
    return TypeError(f"cannot acquire {target!r} with 'async with' or 'await': holdfast.Client blocks the event loop: "
                     "use holdfast.AsyncClient")


@functools.lru_cache(maxsize=256)
def _awaits_result(code: CodeType, offset: int) -> bool:
    for instruction in dis.get_instructions(code):
        if instruction.offset > offset and instruction.opname != "COPY":
            return (instruction.opname in ("BEFORE_ASYNC_WITH", "GET_AWAITABLE")
                    or (instruction.opname, instruction.argrepr) == ("LOAD_SPECIAL", "__aexit__"))  # Python 3.14
    return False


def reject_async_caller(target: object) -> None:
    """Raise TypeError if the result of the calling method is about to be used asynchronously."""
    frame = sys._getframe(1).f_back
    if (frame and frame.f_code.co_flags & (inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR)
            and _awaits_result(frame.f_code, frame.f_lasti)):
        raise async_error(target)
