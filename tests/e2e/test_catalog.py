#!/usr/bin/python3
"""Check that tests/cases describes and selects every end-to-end test."""
import unittest

from catalog import E2E, UnknownName, entries, groups, select
from released import RELEASES

ENTRIES = entries()


class Catalog(unittest.TestCase):
    def test_every_test_has_a_summary_and_a_subject(self):
        descriptions = groups(ENTRIES)
        for entry in ENTRIES:
            self.assertTrue(entry.summary, f"{entry.path} needs a docstring")
            self.assertNotEqual(entry.group, "e2e", f"move {entry.path} into the folder of its subject")
            self.assertTrue(descriptions[entry.group], f"tests/e2e/{entry.group}/__init__.py needs a docstring")
            self.assertNotIn(entry.name, descriptions, f"{entry.path} has the name of a subject or tier")

    def test_cases_and_mount_tests_are_told_apart(self):
        names = ["restore", "fs_flock", "chaos", "fs_commands.test_keep", str(E2E / "locking/case_close.py")]
        self.assertEqual(select(ENTRIES, names),
                         (["chaos", "close", "restore"], ["fs_commands.test_keep", "fs_flock."]))

    def test_name_without_suffix_selects_all_variants(self):
        self.assertEqual(select(ENTRIES, ["stored"]), (sorted(f"stored-{v}" for v in RELEASES), []))

    def test_subject_includes_cases_outside_its_folder(self):
        self.assertLessEqual({"backup", "restore"}, set(select(ENTRIES, ["recovery"])[0]))

    def test_wrong_name_is_rejected_with_a_suggestion(self):
        for wrong, suggestion in (("retsore", "restore"), ("revoke", "cert_revoke"), ("smoke", "tests/run smoke"),
                                  ("fs_commands.test_kep", "fs_commands.test_keep"), ("", "list")):
            with self.subTest(wrong), self.assertRaisesRegex(UnknownName, suggestion):
                select(ENTRIES, ["close", wrong])


if __name__ == "__main__":
    unittest.main()
