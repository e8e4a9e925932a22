# Runs docs/examples/hold.py as a service. tests/e2e/lib/example_table.py describes the protocol.
import asyncio
import os
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hold import locked, with_lock


def report(line):
    os.write(1, f"{line}\n".encode())


def work(token: int, check: Callable[[], None] = lambda: None) -> None:
    check()
    report(f"begin {token}")
    order = Path("control").read_text()
    time.sleep(0.001)
    report(f"end {token}")
    if order == "x":
        os.abort()
    while order == "l":
        check()
        time.sleep(0.01)
    if order == "o" and os.fork() == 0:
        time.sleep(600)
        os._exit(0)
    if order == "e":
        if os.fork() == 0:
            sys.exit()
        os.wait()
        work(token, check)
    if order in ("c", "f"):
        raise asyncio.CancelledError() if order == "c" else RuntimeError("the work failed")


def application(_environment, start_response):
    with_lock("job", work)
    start_response("200 OK", [])
    return [b"served"]


def call() -> None:
    with locked("job") as (token, check):
        work(token, check)


def call_with_timeouts() -> None:
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    for _ in sys.stdin:
        try:
            signal.alarm(1)
            call()
            signal.alarm(0)
        except KeyboardInterrupt:
            report("timeout")
        report("returned")


def call_in_threads(tasks: int, rounds: int) -> list[BaseException]:
    with ThreadPoolExecutor(tasks) as pool:
        futures = [pool.submit(call) for _ in range(tasks * rounds)]
    return [error for future in futures if (error := future.exception())]


if __name__ == "__main__":
    if sys.argv[1] == "timeout":
        call_with_timeouts()
    elif sys.argv[1] == "main":
        signal.signal(signal.SIGCHLD, lambda *_: None)
        call()
    else:
        # An error retains its traceback, so garbage collection cannot close the lock.
        errors = call_in_threads(*map(int, sys.argv[1:]))
        for error in errors:
            report(f"error {error!r}")
    report("idle")
    sys.stdin.read()
