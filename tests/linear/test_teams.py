#!/usr/bin/python3
"""The soak test's checks of its teams report each kind of failure, and accept what a correct cluster can do."""
import errno
import os
import unittest

from team_calls import HELD, LIMITED, OK, UNAVAILABLE, Hold, outcome_of, response_outcome
from team_outcomes import Record, check_buggy, check_exclusion, check_healthy

END = 300


def calls(outcome_at):
    """Return one call of `lease` for each second."""
    return [Record(second, "lease", outcome_at(second)) for second in range(END)]


def healthy(outcome_at, forms=("lease",)):
    return "\n".join(check_healthy(calls(outcome_at), forms, 0, END))


def buggy(outcome_at):
    return "\n".join(check_buggy(calls(outcome_at), ["lease"], 0, END))


def exclusion(*holds, other=HELD):
    return check_exclusion([Record(0, "batch", other), *(Record(hold.end, "batch", OK, [hold]) for hold in holds)])


class HealthyTeam(unittest.TestCase):
    def test_short_outage_passes(self):
        self.assertEqual(healthy(lambda second: UNAVAILABLE if 100 <= second < 106 else OK), "")

    def test_process_that_keeps_losing_the_competition_passes(self):
        self.assertEqual(healthy(lambda second: HELD if second > 10 else OK), "")

    def test_one_refusal_or_unknown_error_fails(self):
        for outcome in LIMITED, "HTTP 403":
            self.assertIn(f"first lease: {outcome}", healthy(lambda second: outcome if second == 100 else OK))

    def test_frequent_timeouts_fail(self):
        self.assertIn("only 270 of 300", healthy(lambda second: OK if second % 10 else UNAVAILABLE))

    def test_form_that_never_succeeds_fails(self):
        self.assertIn("no call of flock", healthy(lambda _: OK, ("lease", "flock")))

    def test_client_that_hangs_fails(self):
        self.assertIn("for 201 s", check_healthy(calls(lambda _: OK)[:100], ["lease"], 0, END)[0])


class BuggyService(unittest.TestCase):
    def test_leak_that_stays_at_its_limit_passes(self):
        self.assertEqual(buggy(lambda second: OK if second < 200 else LIMITED), "")

    def test_leak_that_escapes_its_limit_fails(self):
        self.assertIn("for 280 s", buggy(lambda second: LIMITED if second == 20 else OK))

    def test_leak_without_a_limit_fails(self):
        self.assertIn("had the outcome 'limited'", buggy(lambda _: OK))

    def test_service_that_leaks_nothing_fails(self):
        self.assertIn("leaked anything", buggy(lambda _: LIMITED))


class Exclusion(unittest.TestCase):
    def test_consecutive_holds_and_different_names_pass(self):
        self.assertEqual(exclusion(Hold("a", 2, 3), Hold("b", 1, 3), Hold("a", 1, 2)), [])

    def test_overlapping_holds_fail(self):
        self.assertEqual(exclusion(Hold("a", 2, 3), Hold("b", 1.5, 3), Hold("a", 1, 4)),
                         ["two processes held a at 2.000 s"])

    def test_run_without_contention_fails(self):
        self.assertIn("never competed", exclusion(Hold("a", 1, 2), other=OK)[0])


class Outcomes(unittest.TestCase):
    def test_quota_errors_of_a_mount_are_not_taken_for_faults(self):
        for number, expected in (errno.ENOSPC, LIMITED), (errno.ENOLCK, LIMITED), (errno.ETIMEDOUT, UNAVAILABLE):
            def fail(_):
                raise OSError(number, os.strerror(number))
            self.assertEqual(outcome_of(fail, "name"), expected)

    def test_limits_of_a_gateway_are_not_taken_for_faults(self):
        for status, problem, expected in (503, "limit", LIMITED), (429, "rate", LIMITED), \
                (503, "no-majority", UNAVAILABLE):
            body = f'{{"type": "urn:holdfast:problem:{problem}"}}'.encode()
            self.assertEqual(response_outcome(status, body), expected)


if __name__ == "__main__":
    unittest.main()
