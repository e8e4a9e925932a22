"""Busy processes, which compete with repeated tests for the processors."""
import contextlib
import os
import subprocess
import sys
import threading
from collections.abc import Iterator

LIFETIME_S = 30.0
# Standard input is a pipe that only the runner can write.  It reaches its end when the runner exits, even by SIGKILL.
LOOP = """
import select, sys, time
end = time.monotonic() + float(sys.argv[1])
while time.monotonic() < end and not select.select([0], [], [], 0)[0]:
    sum(range(100000))
"""


@contextlib.contextmanager
def busy_processes(count: int, lifetime_s: float = LIFETIME_S) -> Iterator[None]:
    """Keep `count` processes busy.  Each has a lifetime and is then replaced, so a stopped runner leaves no load."""
    read_end, write_end = os.pipe()
    is_done = threading.Event()

    def start() -> subprocess.Popen[bytes]:
        # With autogroups, the scheduler compares sessions.  Each job has its own, so each busy process needs one too.
        return subprocess.Popen([sys.executable, "-ISc", LOOP, str(lifetime_s)], stdin=read_end, start_new_session=True)

    def keep_running(process: subprocess.Popen[bytes]) -> None:
        process.wait()
        while not is_done.is_set():
            start().wait()

    threads = []
    try:
        for _ in range(count):
            thread = threading.Thread(target=keep_running, args=(start(),))
            thread.start()
            threads.append(thread)
        yield
    finally:
        is_done.set()
        os.close(write_end)
        for thread in threads:
            thread.join()
        os.close(read_end)
