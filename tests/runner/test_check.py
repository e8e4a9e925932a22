"""The selection of `tests/run check`:  tests/python -m runner.test_check"""
import json
import os
import random
import subprocess
import tempfile
import unittest
from pathlib import Path

from runner import check
from runner.changes import changed_files
from runner.check import Cost, plan_repetitions, select
from runner.end_to_end import is_sanitized
from runner.job import ROOT, Job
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

    def test_repetitions_take_their_time_from_the_optional_jobs(self):
        costs = {"cheap": Cost(1, 1)}
        self.assertEqual(select(set(), {"cheap"}, costs, reserved_s=1), {"cheap"})
        self.assertEqual(select(set(), {"cheap"}, costs, reserved_s=check.BUDGET_CPU_S / check.BUDGET_CORES), set())

    def test_cheap_and_new_tests_get_all_repetitions_and_a_costly_one_gets_the_rest(self):
        jobs = [Job("cheap", []), Job("new", [], seconds=5), Job("costly", [])]
        counts, seconds = plan_repetitions(jobs, {"cheap": Cost(1, 2), "costly": Cost(40, 40)}, 110)
        self.assertEqual(counts, {"cheap": 10, "new": 10, "costly": 3})
        self.assertLessEqual(seconds, 110)

    def test_quiet_test_is_repeated_on_two_cores_instead_of_eight_slots(self):
        for is_quiet, count in (False, 10), (True, 4):
            counts, _ = plan_repetitions([Job("waits", [], is_quiet=is_quiet)], {"waits": Cost(1, 50)}, 100)
            self.assertEqual(counts, {"waits": count})

    def test_changed_test_beyond_the_budget_runs_once(self):
        self.assertEqual(plan_repetitions([Job("huge", [])], {"huge": Cost(900, 500)}, 100)[0], {"huge": 1})

    def test_changed_source_selects_only_its_unit_test(self):
        targets = [{"filename": [f"/build/{name}"], "target_sources": [{"sources": [f"{ROOT}/tests/test_{name}.c"]}]}
                   for name in ("edited", "same")]
        jobs = [Job(name, ["env", f"/build/{name}"]) for name in ("edited", "same")]
        with tempfile.TemporaryDirectory() as build:
            Path(build, "meson-info").mkdir()
            Path(build, "meson-info/intro-targets.json").write_text(json.dumps(targets))
            self.assertEqual(check.changed_unit_tests(jobs, ["tests/test_edited.c"], Path(build)), jobs[:1])

    def test_linters_get_the_changed_files(self):
        jobs = {job.name: job.command for job in check.linters_for(["fs/main.c", "fs/deleted.c"])}
        self.assertEqual({jobs[name][-1] for name in ("lint/format", "lint/clang-tidy")}, {"fs/main.c"})
        self.assertNotIn("lint/clients", jobs)

    def test_changes_include_commits_of_the_branch_edits_and_new_files(self):
        os.environ.pop("HOLDFAST_TEST_BASE", None)
        with tempfile.TemporaryDirectory() as root:
            subprocess.run("""commit() { git add . && git -c user.name=test -c user.email=test commit -qm test; }
                git init -qb main && touch same edited deleted && commit && git switch -qc topic &&
                touch committed && commit && echo >edited && rm deleted && touch 'new file'""",
                           shell=True, cwd=root, check=True)
            self.assertEqual(changed_files(Path(root)), ["committed", "deleted", "edited", "new file"])

    def test_ordinary_build_omits_no_case(self):
        self.assertFalse(is_sanitized(ROOT / "build-test"))


if __name__ == "__main__":
    unittest.main(buffer=True)
