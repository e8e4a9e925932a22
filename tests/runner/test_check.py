"""The selection of `tests/run check`:  tests/python -m runner.test_check"""
import os
import random
import subprocess
import tempfile
import unittest
from pathlib import Path

from runner import check
from runner.changes import changed_files
from runner.check import Cost, select
from seed import SEED


class SelectionTest(unittest.TestCase):
    def test_optional_jobs_fill_the_budget_from_the_cheapest(self):
        rng = random.Random(SEED)
        costs = {str(i): Cost(rng.uniform(0, 20), 1) for i in range(500)}
        selected = select(set(), set(costs), costs)
        self.assertAlmostEqual(sum(costs[name].cpu_s for name in selected), check.BUDGET_CPU_S - 10, delta=10)
        self.assertLess(max(costs[name] for name in selected), min(costs[name] for name in costs.keys() - selected))

    def test_changed_and_new_jobs_run_beyond_the_budget(self):
        costs = {"changed": Cost(10 * check.BUDGET_CPU_S, 1), "cheap": Cost(1, 1)}
        self.assertEqual(select({"changed"}, {"changed", "cheap", "new"}, costs), {"changed", "new"})

    def test_job_that_waits_for_long_is_omitted(self):
        self.assertEqual(select(set(), {"idle"}, {"idle": Cost(0, check.LONGEST_S + 1)}), set())

    def test_changed_case_module_and_page_select_their_jobs(self):
        jobs = check.prepare_changed_tests(["tests/e2e/case_herd.py", "tests/e2e/fs/fs_flock.py", "docs/caveats.md"])
        self.assertEqual({job.name for job in jobs}, {"herd", "fs_flock", "page-caveats"})

    def test_linters_get_the_changed_files(self):
        jobs = {job.name: job.command for job in check.linters_for(["fs/daemon/daemon.c", "fs/deleted.c"])}
        self.assertEqual({jobs[name][-1] for name in ("lint/format", "lint/clang-tidy")}, {"fs/daemon/daemon.c"})
        self.assertNotIn("lint/clients", jobs)

    def test_changes_include_commits_of_the_branch_edits_and_new_files(self):
        os.environ.pop("HOLDFAST_TEST_BASE", None)
        with tempfile.TemporaryDirectory() as root:
            subprocess.run("""commit() { git add . && git -c user.name=test -c user.email=test commit -qm test; }
                git init -qb main && touch same edited deleted && commit && git switch -qc topic &&
                touch committed && commit && echo >edited && rm deleted && touch 'new file'""",
                           shell=True, cwd=root, check=True)
            self.assertEqual(changed_files(Path(root)), ["committed", "deleted", "edited", "new file"])


if __name__ == "__main__":
    unittest.main(buffer=True)
