"""Warm JVMs up until their rate is steady.

A rate can stay flat for seconds while a JIT compiler works through its queue, so the compilers must be idle too.
"""
import contextlib
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

ROUND_S = 1
QUIET_ROUNDS = 2
MAX_COMPILER_LOAD = 0.25  # The average number of busy compiler threads, in all JVMs together.
MAX_GAIN = 1.05


class Round(NamedTuple):
    rate: float
    compiler_load: float


def compiler_seconds(pids: Sequence[int]) -> float:
    """Return the time for which the JIT compiler threads of these JVMs were running or runnable.

    CPU time alone would hide a compiler that has work but loses the processor to 64 threads of load."""
    nanoseconds = 0
    for thread in (thread for pid in pids for thread in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has exited.
            if (thread / "comm").read_text().startswith(("C1 Compiler", "C2 Compiler")):
                nanoseconds += sum(map(int, (thread / "schedstat").read_text().split()[:2]))
    return nanoseconds / 1e9


def is_steady(rounds: Sequence[Round]) -> bool:
    return (len(rounds) >= QUIET_ROUNDS
            and all(each.compiler_load <= MAX_COMPILER_LOAD for each in rounds[-QUIET_ROUNDS:])
            and rounds[-1].rate <= MAX_GAIN * max(each.rate for each in rounds[:-1]))


def until_steady(run_round: Callable[[], float], pids: Sequence[int], limit_s: float) -> bool:
    """Call `run_round`, which returns a rate, until that rate is steady.  Return False if `limit_s` passes first."""
    rounds: list[Round] = []
    deadline = time.monotonic() + limit_s
    while not is_steady(rounds):
        start, compiled = time.monotonic(), compiler_seconds(pids)
        if rounds and start >= deadline:
            return False
        rate = run_round()
        rounds.append(Round(rate, (compiler_seconds(pids) - compiled) / (time.monotonic() - start)))
    return True
