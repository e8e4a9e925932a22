"""A resumed queue runs only the jobs that have not passed:  tests/python -m runner.test_queue"""
import tempfile
import unittest
from pathlib import Path

from runner.job import Job
from runner.meson_queue import Queue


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
