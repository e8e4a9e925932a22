"""Run one job for Meson, and store its result and output:  python3 -m runner.run_job STEM

STEM.job describes the job.  STEM.out receives its output, and STEM.result its counts and times."""
import contextlib
import dataclasses
import fcntl
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from runner.job import ROOT, SKIPPED, Job, result_of

BACKGROUND_NICE = 10


def yield_processors() -> None:
    os.nice(BACKGROUND_NICE)
    # With autogroups, the scheduler compares sessions, and Meson gives each job its own.
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text(str(BACKGROUND_NICE), "ascii")


def claim_processor(directory: Path) -> None:
    """Move to a processor that no other job has claimed.  The claim is a lock, which lasts until this process exits."""
    for processor in sorted(os.sched_getaffinity(0)):
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(os.open(directory / f"processor-{processor}", os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.sched_setaffinity(0, {processor})
            return
    sys.exit("cannot pin the job: other jobs have claimed all processors; put every pinned job into the quiet lane")


def run(stem: str) -> int:
    job = Job(**json.loads(Path(stem + ".job").read_bytes()))
    env = {name: value for name, value in os.environ.items() if name not in ("MALLOC_PERTURB_", "PYTHONPATH")}
    if job.is_background:
        yield_processors()
    if job.is_pinned:
        claim_processor(Path(stem).parent)
    began = time.monotonic()
    # The output goes to a file, because a process that the test leaves behind would keep a pipe open.
    with open(stem + ".out", "wb") as out:
        process = subprocess.Popen(job.command, cwd=ROOT, env={**env, **job.env}, stdin=subprocess.DEVNULL,
                                   stdout=out, stderr=out)
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: os.kill(process.pid, signal.SIGTERM))
    _, wait_status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(wait_status)
    output = Path(stem + ".out").read_text("utf-8", "replace")
    result = result_of(job, process.returncode, output)
    result.seconds, result.cpu_seconds = time.monotonic() - began, usage.ru_utime + usage.ru_stime
    Path(stem + ".new").write_text(json.dumps(dataclasses.asdict(result)), "utf-8")
    os.replace(stem + ".new", stem + ".result")
    return 1 if result.failed else 0 if result.passed else SKIPPED


if __name__ == "__main__":
    sys.exit(run(sys.argv[1]))
