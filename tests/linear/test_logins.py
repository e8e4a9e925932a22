#!/usr/bin/python3
"""The checker of logins reports each kind of wrong status, and accepts what a correct cluster can do."""
import unittest

from logins import Change, Probe, find_violations

ADD = Change("add", "pay", "ok", 10, 20, login=1)
REMOVE = Change("remove", "pay", "ok", 50, 60)
ROTATE = Change("rotate", "pay", "ok", 30, 40, login=2)
FINISH = Change("finish", "pay", "ok", 50, 60)
NEWER_USER = Change("add", "web", "ok", 70, 80, login=3)
VALID, ENDED = "a valid login got 401", "an ended login worked"


def faults(changes, *probes):
    return [message.split(":")[0] for message in find_violations(changes, probes)]


def probe(login, status, time, gateway="g1", **more):
    return Probe(login, gateway, status, time, time + 2, **more)


class Logins(unittest.TestCase):
    def test_valid_login_gets_401_only_after_a_removal_has_begun(self):
        self.assertEqual(faults([ADD, REMOVE], probe(1, 401, 30)), [VALID])
        self.assertEqual(faults([ADD, REMOVE], probe(1, 503, 30), probe(1, 401, 49)), [])

    def test_only_an_unknown_removal_can_end_a_later_password(self):
        for outcome, expected in ("ok", [VALID]), ("refused", [VALID]), ("unknown", []):
            self.assertEqual(faults([Change("remove", "pay", outcome, 1, 2), ADD], probe(1, 401, 30)), expected)

    def test_finish_ends_only_older_passwords(self):
        self.assertEqual(faults([ADD, ROTATE, FINISH], probe(1, 401, 90)), [])
        self.assertEqual(faults([ADD, ROTATE, FINISH], probe(2, 401, 90)), [VALID])
        self.assertEqual(faults([ADD, ROTATE], probe(1, 401, 90)), [VALID])
        self.assertEqual(faults([ADD, ROTATE, FINISH], probe(1, 200, 90, is_final=True)), [ENDED])

    def test_gateway_that_rejected_a_login_never_accepts_it_again(self):
        self.assertEqual(faults([ADD, REMOVE], probe(1, 401, 70), probe(1, 200, 90)), [ENDED])
        self.assertEqual(faults([ADD, REMOVE], probe(1, 401, 70), probe(1, 200, 90, "g2")), [])

    def test_gateway_that_knows_a_newer_user_knows_the_removal(self):
        self.assertEqual(faults([ADD, REMOVE, NEWER_USER], probe(3, 200, 85), probe(1, 200, 90)), [ENDED])
        self.assertEqual(faults([ADD, REMOVE, NEWER_USER], probe(3, 200, 89), probe(1, 200, 90)), [])

    def test_rotation_that_races_with_a_removal_needs_another_add(self):
        racing = Change("rotate", "pay", "ok", 55, 65, login=2)
        final = probe(2, 200, 90, is_final=True)
        self.assertEqual(faults([ADD, REMOVE, racing], final), [ENDED])
        self.assertEqual(faults([ADD, REMOVE, racing, Change("add", "pay", "unknown", 56, 58)], final), [])

    def test_login_reaches_exactly_its_paths(self):
        self.assertEqual(faults([ADD], probe(1, 403, 30, is_outside=True), probe(1, 200, 40)), [])
        self.assertEqual(faults([ADD], probe(1, 200, 30, is_outside=True), probe(1, 403, 40)),
                         ["a login reached a lock outside its paths", "a login was denied its own path"])


if __name__ == "__main__":
    unittest.main()
