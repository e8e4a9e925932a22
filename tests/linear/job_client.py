#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Run jobs under flock, a lease and `holdfast run` until SIGTERM, and record when each was certainly running.

    job_client.py PROGRAM MOUNT UID TTL_MS SEED LOG

A job never checks its lock, so only Holdfast can stop it.  It echoes its input, which shows that it still runs."""
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from job_overlaps import LOCKS
from jobs import as_user

WORK = "echo; exec cat"
stopping = threading.Event()


def command(style: str, program: str, path: str, ttl_ms: str, work: str) -> list[str]:
    if style == "flock":
        return ["flock", "--wait", "5", path, "sh", "-c", work]
    if style == "run":
        return [program, "run", "--ttl", f"{ttl_ms}ms", "--wait", "5s", path, "--", "sh", "-c", work]
    # No descriptor stays open, so only the lease can keep the mount busy.
    return ["sh", "-c", f'set -C; exec 9>"$0" && echo keep >&9 && exec 9>&- && {{ {work}; }}', path]


def observe(job: subprocess.Popen[bytes], seconds: float) -> tuple[int, int] | None:
    """Return the first and the last time at which the job was running, or None if it did not start."""
    assert job.stdin and job.stdout
    if not job.stdout.readline():
        return None
    begin = end = time.monotonic_ns()
    while end - begin < seconds * 1e9 and not stopping.wait(0.05):
        sent = time.monotonic_ns()
        try:
            job.stdin.write(b".")
        except BrokenPipeError:
            break
        if not job.stdout.read(1):
            break
        end = sent
    return begin, end


def run_jobs(style: str) -> None:
    program, mount, uid, ttl_ms, seed, log = sys.argv[1:]
    rng = random.Random(f"{seed} {uid} {style}")
    while not stopping.wait(rng.uniform(0.1, 0.4)):
        # A job that ignores SIGTERM works for the whole grace period.
        work = rng.choice(("", "trap '' TERM; ", "trap '' TERM; ")) + WORK
        argv = as_user(uid, *command(style, program, os.path.join(mount, LOCKS[style]), ttl_ms, work))
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as job:
            if times := observe(job, rng.choice((0.3, 2, 12))):
                with open(log, "a") as file:
                    file.write(json.dumps([style, f"process {job.pid} on {os.path.basename(mount)}", *times]) + "\n")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    with ThreadPoolExecutor(len(LOCKS)) as pool:
        list(pool.map(run_jobs, LOCKS))


if __name__ == "__main__":
    main()
