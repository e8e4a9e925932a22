"""Repetitions and their busy processes:  tests/python -m runner.test_repeat"""
import contextlib
import io
import os
import select
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import wait_for
from runner.busy import LOOP, busy_processes
from runner.job import TESTS, Job, python
from runner.meson_queue import Queue
from runner.repeat import repeated


def busy_children(parent: int) -> set[int]:
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (f"\nPPid:\t{parent}\n".encode() in (process / "status").read_bytes() and
                    LOOP.encode() in (process / "cmdline").read_bytes()):
                found.add(int(process.name))
    return found


class RepeatTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_queue(self, jobs: list[Job], busy: int = 0) -> tuple[Queue, int, str]:
        queue = Queue(jobs, self.directory / "results")
        queue.run(busy=busy)
        with contextlib.redirect_stdout(io.StringIO()) as report:
            return queue, queue.report(), report.getvalue()

    def test_each_repetition_has_its_own_result_and_output(self):
        job = Job("good", ["mktemp", "--tmpdir=" + str(self.directory)])
        queue, status, report = self.run_queue(repeated([job], 5))
        self.assertEqual((status, len(set(map(queue.output, queue.jobs)))), (0, 5))
        self.assertIn("\n5 passed, 0 failed", report)

    def test_one_failed_repetition_fails_the_run_and_is_not_retried(self):
        log = self.directory / "log"
        fails_once = Job("flaky", ["sh", "-c", f"echo run >>{log}; ! mkdir {self.directory}/first"])
        _, status, report = self.run_queue(repeated([fails_once, Job("good", ["true"]), Job("bad", ["false"])], 3))
        self.assertEqual((status, log.read_text().split()), (1, ["run"] * 3))
        self.assertIn("failed jobs: flaky (1 of 3) bad (3 of 3)\n", report)
        self.assertIn("\n5 passed, 4 failed", report)

    def test_busy_processes_accompany_only_the_repetitions_outside_the_quiet_lane(self):
        def counter(name: str, expected: int, **fields: bool) -> Job:
            script = ("import time; from runner.test_repeat import busy_children\n"
                      # A busy process is missing for a moment while the runner replaces it.
                      f"while len(found := busy_children({os.getpid()})) < {expected}: time.sleep(0.01)\n"
                      "print(len(found))")
            return Job(name, [str(TESTS / "python"), "-c", script], limit_s=300, **fields)

        jobs = [counter("ordinary", 2), counter("quiet", 0, is_quiet=True), counter("alone", 0, is_alone=True)]
        queue, _, _ = self.run_queue([counter("single", 0), *repeated(jobs, 1)], busy=2)
        self.assertEqual(list(map(queue.output, queue.jobs)), ["0", "2", "0", "0"])
        self.assertEqual(busy_children(os.getpid()), set())

    def test_busy_process_is_replaced_after_its_lifetime(self):
        seen: set[int] = set()
        with busy_processes(1, lifetime_s=0.2):
            wait_for(lambda: seen.update(busy_children(os.getpid())) or len(seen) > 1)
        self.assertEqual(busy_children(os.getpid()), set())

    def test_busy_processes_exit_when_the_runner_is_killed(self):
        # The lifetime exceeds the limit of the wait below, so only the runner's death can end the processes in time.
        script = "from runner.busy import busy_processes\nwith busy_processes(2, 120): print(flush=True); input()"
        with subprocess.Popen(python("-Bc", script), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as runner:
            runner.stdout.readline()
            wait_for(lambda: len(busy_children(runner.pid)) == 2)
            descriptors = [os.pidfd_open(pid) for pid in busy_children(runner.pid)]
            runner.send_signal(signal.SIGKILL)
        for descriptor in descriptors:
            self.addCleanup(os.close, descriptor)
            self.assertTrue(select.select([descriptor], [], [], 60)[0], "a busy process has survived the runner")

    def test_invalid_options_are_rejected_before_anything_runs(self):
        for program, name in ("cases", "herd"), ("run", "check"):
            for options in "--repeat 0", "--repeat x", "--busy 1", "--repeat 1 --busy -1":
                done = subprocess.run([TESTS / program, *options.split(), name], capture_output=True, text=True)
                self.assertEqual(done.returncode, 2, (program, options))
                self.assertIn(options.split()[-2], done.stderr.splitlines()[-1])


if __name__ == "__main__":
    unittest.main(buffer=True)
