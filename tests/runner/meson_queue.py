"""Run jobs with `meson test`, and report their totals.

The jobs come from several builds, and most need no registration, so they are not tests of the product's Meson project.
Each run generates a project without sources instead.

A run has up to three phases, each of which is one call of `meson test`:

1. The ordinary jobs, in all slots.
2. The repetitions of ordinary jobs, in all slots and alongside busy processes.
3. The quiet lane, with at most one job for each core, and then the jobs that need the whole machine."""
import dataclasses
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from urllib.parse import quote

from runner.busy import busy_processes
from runner.job import TESTS, Job, Result

PROCESSORS = len(os.sched_getaffinity(0))
SLOTS = 4 * PROCESSORS  # Most end-to-end tests mostly wait.
BUSY = 2 * PROCESSORS
FAILURE_LINES = 150


def literal(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


class Queue:
    """`directory` keeps each job's output and result.  With `resumes`, a job that has passed there is omitted."""

    def __init__(self, jobs: list[Job], directory: Path, resumes: bool = False):
        if len({job.label for job in jobs}) < len(jobs):
            names = [job.label for job in jobs]
            raise ValueError(f"two tests have the name {max(names, key=names.count)}; rename one of them")
        self.jobs = jobs
        self.directory = directory.resolve()
        self.resumes = resumes
        self.began = time.monotonic()

    def stem(self, job: Job) -> str:
        return str(self.directory / quote(job.label, safe="#"))

    def result(self, job: Job) -> Result | None:
        try:
            return Result(**json.loads(Path(self.stem(job) + ".result").read_bytes()))
        except FileNotFoundError:
            return None

    def output(self, job: Job) -> str:
        path = Path(self.stem(job) + ".out")
        return path.read_text("utf-8", "replace").strip() if path.exists() else ""

    def has_passed(self, job: Job) -> bool:
        result = self.result(job)
        return result is not None and result.passed > 0 and not result.failed

    def declaration(self, position: int, job: Job) -> str:
        return (f"test({literal(job.label)}, python, args: ['-SBm', 'runner.run_job', {literal(self.stem(job))}], "
                f"env: {{'PYTHONPATH': {literal(str(TESTS))}}}, timeout: {job.limit_s}, "
                f"priority: {-position}, is_parallel: {str(not job.is_alone).lower()})\n")

    def run_in_meson(self, jobs: list[Job], slots: int) -> None:
        ordered = sorted(jobs, key=lambda job: (job.is_alone, job.repetition, 0 if job.is_alone else -job.seconds))
        with tempfile.TemporaryDirectory(dir=self.directory) as project:
            Path(project, "meson.build").write_text(
                f"project('holdfast')\npython = find_program({literal(sys.executable)})\n" +
                "".join(self.declaration(position, job) for position, job in enumerate(ordered)), "utf-8")
            subprocess.run(["meson", "setup", f"{project}/build", project], check=True, stdout=subprocess.DEVNULL)
            # In its own session, Meson gets Ctrl-C only as SIGTERM, which stops all jobs and not just one.
            with subprocess.Popen(["meson", "test", "-C", f"{project}/build", "--no-rebuild", "--num-processes",
                                   str(slots)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                                  env=dict(os.environ, PYTHONUNBUFFERED="1"), start_new_session=True) as meson:
                assert meson.stdout
                try:
                    for line in meson.stdout:
                        if line.lstrip()[:1].isdigit():  # A job's result.  report() prints the rest more exactly.
                            print(line, end="", flush=True)
                except BaseException:
                    meson.terminate()
                    meson.communicate()
                    raise

    def run(self, slots: int = SLOTS, busy: int = BUSY) -> None:
        for number in (signal.SIGHUP, signal.SIGTERM):
            signal.signal(number, lambda received, _: sys.exit(128 + received))
        if not self.resumes:
            shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True, exist_ok=True)
        jobs = [job for job in self.jobs if not self.has_passed(job)]
        if len(jobs) < len(self.jobs):
            print(f"{len(self.jobs) - len(jobs)} of {len(self.jobs)} jobs have already passed on this commit; "
                  f"to repeat them, remove {self.directory}", flush=True)
        for job in jobs:
            Path(self.stem(job) + ".result").unlink(missing_ok=True)
            Path(self.stem(job) + ".job").write_text(json.dumps(dataclasses.asdict(job)), "utf-8")
        ordinary = [job for job in jobs if not job.is_quiet and not job.is_alone]
        if single := [job for job in ordinary if not job.repetition]:
            self.run_in_meson(single, slots)
        if repetitions := [job for job in ordinary if job.repetition]:
            print(f"=== {len(repetitions)} repetitions alongside {busy} busy processes", flush=True)
            with busy_processes(busy):
                self.run_in_meson(repetitions, slots)
        if quiet := [job for job in jobs if job.is_quiet or job.is_alone]:
            print(f"=== the quiet lane, after {time.monotonic() - self.began:.0f} s", flush=True)
            self.run_in_meson(quiet, min(slots, PROCESSORS))

    def report(self, shows_output: bool = False, n_costly: int = 0) -> int:
        """Print the skipped tests, the failures and the totals.  Return the exit status."""
        results = [(job, self.result(job) or Result(0, 1, 0, [])) for job in self.jobs]
        if costly := sorted(results, key=lambda pair: -pair[1].cpu_seconds)[:n_costly]:
            print(f"\n=== the most expensive jobs, of {sum(r.cpu_seconds for _, r in results):.0f} CPU seconds")
            print("\n".join(f"{r.cpu_seconds:7.1f} s CPU {r.seconds:7.1f} s  {job.label}" for job, r in costly))
        if skips := [f"{job.name}: {reason}" for job, result in results for reason in result.skips]:
            print("\n=== skipped\n" + "\n".join(dict.fromkeys(skips)))
        for job, result in results:
            if result.failed:
                ending = "" if self.result(job) else f", at its time limit of {job.limit_s} s or before it finished"
                print(f"\n=== failed: {job.label}{ending} (output: {self.stem(job)}.out)\n{excerpt(self.output(job))}")
            elif shows_output and not job.repetition and self.output(job):
                print(f"\n=== {job.name}\n{excerpt(self.output(job))}")
        passed, failed, skipped = map(sum, zip((0, 0, 0), *((r.passed, r.failed, r.skipped) for _, r in results)))
        runs = Counter(job.name for job in self.jobs if job.repetition)
        failures = Counter(job.name for job, result in results if result.failed)
        if runs:
            print(f"\n=== {runs.total()} repetitions of {len(runs)} jobs: {sum(failures[n] for n in runs)} failed")
        if failures:
            print("\n=== failed jobs: " + " ".join(f"{name} ({count} of {runs[name]})" if name in runs else name
                                                   for name, count in failures.items()))
        print(f"\n=== totals after {time.monotonic() - self.began:.0f} s\n"
              f"{passed} passed, {failed} failed, {skipped} skipped")
        return 1 if failed or not passed + skipped else 0


def excerpt(output: str) -> str:
    """Return both ends of a job's output.  The indentation keeps its totals from counting as those of the run."""
    lines = output.splitlines()
    if len(lines) > FAILURE_LINES:
        lines[FAILURE_LINES // 2:-FAILURE_LINES // 2] = ["..."]
    return "\n".join("  | " + line for line in lines)


def run_named(jobs: list[Job], build: Path, slots: int, busy: int = BUSY) -> int:
    """Run the jobs that a developer has named, and show their output.  Concurrent calls do not disturb each other."""
    directory = Path(tempfile.mkdtemp(prefix="results-", dir=build))
    queue = Queue(jobs, directory)
    try:
        queue.run(slots, busy)
    except BaseException:
        shutil.rmtree(directory)
        raise
    status = queue.report(shows_output=True)
    if status == 0:
        shutil.rmtree(directory)
    return status
