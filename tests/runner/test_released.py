"""Check that tests/released/upgrade-steps excuses only the failures that it lists."""
import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import old_tests
from old_tests import OldTest, UpgradeStep, read_upgrade_steps, report, results_of, split

STEPS = [UpgradeStep("cli", "unknown option", "rename the option"),
         UpgradeStep("fs_a.test_old", "EINVAL", "rename the mount option")]


def status_of(name, status, output):
    with contextlib.redirect_stdout(io.StringIO()):
        return report(results_of(name, status, output), STEPS)


def steps_in(text):
    with tempfile.NamedTemporaryFile("w") as file, mock.patch.object(old_tests, "UPGRADE_STEPS", Path(file.name)):
        print(text, file=file, flush=True)
        return read_upgrade_steps()


class UpgradeSteps(unittest.TestCase):
    def test_failure_needs_the_listed_test_and_text(self):
        self.assertEqual(status_of("cli", 1, "unknown option --old"), 0)
        self.assertEqual(status_of("cli", 1, "a lock was lost"), 1)
        self.assertEqual(status_of("http", 1, "unknown option --old"), 1)

    def test_listed_mount_test_excuses_no_other_failure_of_its_module(self):
        listed, other = (f"EINVAL\nfailed   0.01 s  fs_a.{name}\n" for name in ("test_old", "test_other"))
        self.assertEqual(status_of("fs_a", 1, listed + "0 passed, 1 failed, 0 skipped\n"), 0)
        self.assertEqual(status_of("fs_a", 1, listed + other + "0 passed, 2 failed, 0 skipped\n"), 1)
        self.assertEqual(status_of("fs_a", 1, listed), 1, "a module that was cut short must fail")

    def test_line_needs_all_three_columns(self):
        self.assertEqual(steps_in("# A comment.\n\ncli | unknown option | rename the option"), STEPS[:1])
        for line in "cli | unknown option", "cli | | rename the option":
            with self.subTest(line), self.assertRaisesRegex(SystemExit, ":1: "):
                steps_in(line)

    def test_listed_mount_test_runs_alone_and_omitted_one_does_not_run(self):
        release = mock.Mock(functions=lambda _: ["test_old", "test_omitted", "test_other"])
        jobs = split(OldTest(release, "fs_a", None, Path()), {"fs_a.test_omitted"}, {"fs_a.test_old"})
        self.assertEqual({job.name: job.omit for job in jobs},
                         {"fs_a": ("test_old", "test_omitted"), "fs_a.test_old": ("test_omitted", "test_other")})


if __name__ == "__main__":
    unittest.main()
