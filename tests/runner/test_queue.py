"""The quiet lane, and resumed runs:  tests/python -m runner.test_queue"""
import itertools
import tempfile
import unittest
from pathlib import Path

import old_tests
from cases import all_cases
from runner.end_to_end import EndToEnd
from runner.job import Job
from runner.meson_queue import PROCESSORS, Queue


def meeting(name: str, log: Path, group: str, size: int, **fields: bool) -> Job:
    """Return a job that logs its start, its processors and its end, and waits for `size` starts in its group."""
    script = f"""echo start {group} $(grep Cpus_allowed_list /proc/self/status | cut -f2) >>{log}
        until [ $(grep -c 'start {group}' {log}) -ge {size} ]; do sleep 0.01; done
        sleep 0.3 # Leaves time for a job that starts beyond the limit.
        echo end {group} >>{log}"""
    return Job(name, ["sh", "-c", script], limit_s=300, **fields)


def run_and_read(jobs: list[Job], log: Path) -> list[list[str]]:
    queue = Queue(jobs, log.parent / "results")
    queue.run()
    assert queue.report() == 0
    return [line.split() for line in log.read_text().splitlines()]


class QuietLaneTest(unittest.TestCase):
    def test_only_the_quiet_lane_is_limited_to_one_job_for_each_core(self):
        with tempfile.TemporaryDirectory() as directory:
            log, many = Path(directory, "log"), PROCESSORS + 2
            events = run_and_read([*(meeting(f"q{i}", log, "quiet", PROCESSORS, is_quiet=True) for i in range(many)),
                                   *(meeting(f"o{i}", log, "ordinary", many) for i in range(many))], log)
        self.assertEqual([event[1] for event in events], ["ordinary"] * 2 * many + ["quiet"] * 2 * many)
        running = list(itertools.accumulate(1 if event[0] == "start" else -1 for event in events))
        self.assertEqual((max(running[:2 * many]), max(running[2 * many:])), (many, PROCESSORS))

    def test_concurrent_pinned_jobs_have_different_processors(self):
        with tempfile.TemporaryDirectory() as directory:
            log = Path(directory, "log")
            events = run_and_read([meeting(str(i), log, "pinned", PROCESSORS, is_quiet=True, is_pinned=True)
                                   for i in range(PROCESSORS + 1)], log)
        self.assertEqual(len({int(event[2]) for event in events[:PROCESSORS]}), PROCESSORS)

    def test_header_line_selects_the_lane_for_cases_mount_tests_and_released_tests(self):
        with tempfile.TemporaryDirectory() as build:
            Path(build, "build.ninja").touch()
            e2e = EndToEnd(Path(build))
        quiet = {job.name for job in (*map(e2e.case, all_cases()), *e2e.modules()) if job.is_quiet}
        for names in quiet, old_tests.quiet_tests():
            self.assertEqual(names & {"run_signals", "fs_lost_trees", "herd", "fs_acquire"},
                             {"run_signals", "fs_lost_trees"})


class QueueTest(unittest.TestCase):
    def test_resumed_run_repeats_only_the_failed_job(self):
        with tempfile.TemporaryDirectory() as directory:
            log, fixed = Path(directory, "log"), Path(directory, "fixed")
            jobs = [Job("good", ["sh", "-c", f"echo good >>{log}"]),
                    Job("bad", ["sh", "-c", f"echo bad >>{log}; test -e {fixed}"])]
            for status in 1, 0, 0:
                queue = Queue(jobs, Path(directory, "results"), resumes=True)
                queue.run()
                self.assertEqual(queue.report(), status)
                fixed.touch()
            self.assertEqual(sorted(log.read_text().split()), ["bad", "bad", "good"])

    def test_two_jobs_with_one_name_are_rejected(self):
        with self.assertRaises(ValueError):
            Queue([Job("same", ["true"]), Job("same", ["false"])], Path("unused"))


if __name__ == "__main__":
    unittest.main(buffer=True)
