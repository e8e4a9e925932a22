#!/usr/bin/python3
"""Test how tools/bench/libraries.py counts handoffs, when it ends the warm-up of a JVM, and where it writes."""
import unittest
from collections.abc import Iterable

import libraries
from jvm_warmup import Round, is_steady, until_steady
from libraries_bench import rows, testbed
from libraries_bench.worker import count_handoffs
from peers_bench.table import replace


def holds(holders: Iterable[int]) -> list[float]:
    """Return a load program's output for one hold per second.  Like Go and Java, it groups the holds by contender."""
    timed = sorted((holder, second, second + 0.5) for second, holder in enumerate(holders))
    return [number for hold in timed for number in hold]


class Handoffs(unittest.TestCase):
    def test_filling_and_draining_of_the_queue_are_not_measured(self) -> None:
        self.assertEqual(count_handoffs(holds(list(range(16)) * 4), 48), (31, 31))

    def test_grant_to_the_previous_holder_takes_time_but_does_not_count(self) -> None:
        self.assertEqual(count_handoffs(holds([*range(16), 0, 1, 1, 2, 3]), 21), (3, 4))

    def test_lock_that_rarely_changes_hands_fails(self) -> None:
        with self.assertRaisesRegex(ValueError, "only 1 times in 16 holds"):
            count_handoffs(holds([*range(16), *[0] * 8, *[1] * 8]), 32)

    def test_overlap_fails_in_any_part_of_the_round(self) -> None:
        for second in (0, 20, 47):
            with self.subTest(second=second), self.assertRaisesRegex(ValueError, "and 99 held the lock"):
                count_handoffs([*holds(list(range(16)) * 3), 99, second + 0.25, second + 0.75], 32)


class Warmup(unittest.TestCase):
    def test_level_rate_with_idle_compilers_is_steady(self) -> None:
        self.assertTrue(is_steady([Round(100, 2), Round(1000, 0.1), Round(1040, 0)]))

    def test_rising_rate_is_not_steady(self) -> None:
        self.assertFalse(is_steady([Round(1000, 0), Round(1100, 0)]))

    def test_level_rate_is_not_steady_until_the_compilers_are_idle_for_two_rounds(self) -> None:
        for loads in ((1, 1), (1, 0), (0, 1), (0,)):
            with self.subTest(loads=loads):
                self.assertFalse(is_steady([Round(1000, load) for load in loads]))

    def test_warmup_ends_at_the_first_steady_round(self) -> None:
        rates = iter([100, 200, 400, 410, 999])
        self.assertTrue(until_steady(lambda: next(rates), [], float("inf")))
        self.assertEqual(list(rates), [999])

    def test_warmup_reports_that_it_reached_its_limit(self) -> None:
        rates = iter([100, 200])
        self.assertFalse(until_steady(lambda: next(rates), [], 0))
        self.assertEqual(list(rates), [200])


class Page(unittest.TestCase):
    def test_page_has_the_markers_of_every_table(self) -> None:
        page = (testbed.ROOT / libraries.PAGE).read_text("utf-8")
        for name in rows.TABLES:
            self.assertIn("new table", replace(page, "new table", libraries.BEGIN.format(name)))


if __name__ == "__main__":
    unittest.main()
