# Runs docs/examples/hold.py as a service. tests/e2e/lib/example_table.py describes the protocol.
import asyncio
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hold import with_lock


def report(line):
    os.write(1, f"{line}\n".encode())


def work(token):
    report(f"begin {token}")
    order = Path("control").read_text()
    time.sleep(0.001)
    report(f"end {token}")
    if order == "x":
        os.abort()
    if order:
        raise asyncio.CancelledError() if order == "c" else RuntimeError("the work failed")


def application(_environment, start_response):
    with_lock("job", work)
    start_response("200 OK", [])
    return [b"served"]


if __name__ == "__main__":
    tasks, rounds = map(int, sys.argv[1:])
    with ThreadPoolExecutor(tasks) as pool:
        # A future retains its traceback, so garbage collection cannot close the lock.
        futures = [pool.submit(with_lock, "job", work) for _ in range(tasks * rounds)]
    for future in futures:
        if future.exception():
            report(f"error {future.exception()!r}")
    report("idle")
    sys.stdin.read()
