#!/usr/bin/python3
"""file_model.py accepts correct histories and rejects the faults that it exists to find."""
import unittest

from file_model import Call, History, find_unexplained

A, B = 1, 2  # The descriptors of the file "a" on two mounts.


def call(kind, descriptor, start, end, result="ok", **members):
    uses_descriptor = kind not in ("create", "rename", "link", "unlink")
    return Call(kind, f"mount{descriptor}", descriptor, descriptor=descriptor if uses_descriptor else 0, result=result,
                start_ns=start, end_ns=end, **members)


def is_linearizable(*calls, lost=(), default=()):
    opens = [call("open", descriptor, 0, 1, name="a") for descriptor in (A, B)]
    return find_unexplained(History({"a": ""}, [*opens, *calls], set(default), set(lost))) is None


class FileModel(unittest.TestCase):
    def test_lock_has_one_holder(self):
        first = call("flock", A, 2, 3)
        self.assertTrue(is_linearizable(first, call("flock", B, 4, 5, "EAGAIN")))
        self.assertFalse(is_linearizable(first, call("flock", B, 4, 5)))

    def test_write_of_a_former_holder_precedes_the_next_grant(self):
        def ends_with(text):
            return is_linearizable(call("flock", A, 2, 3), call("append", A, 4, 9, text="A", is_fenced=True),
                                   call("flock", B, 5, 6), call("append", B, 7, 8, text="B", is_fenced=True),
                                   call("read", B, 10, 11, text=text), lost=["mount1"])

        self.assertTrue(ends_with("AB"))
        self.assertFalse(ends_with("BA"))

    def test_change_that_timed_out_runs_at_most_once(self):
        for text, is_correct in ("", True), ("A", True), ("AA", False):
            self.assertEqual(is_linearizable(call("append", A, 2, 3, "ETIMEDOUT", text="A"),
                                             call("read", B, 4, 5, text=text)), is_correct)

    def test_failed_call_has_no_effect(self):
        self.assertFalse(is_linearizable(call("append", A, 2, 3, "EAGAIN", text="A"), call("read", B, 4, 5, text="A"),
                                         lost=["mount1"]))

    def test_lock_is_not_lost_without_its_session(self):
        calls = call("flock", A, 2, 3), call("fsync", A, 4, 5, "ESTALE")
        self.assertTrue(is_linearizable(*calls, lost=["mount1"]))
        self.assertFalse(is_linearizable(*calls))

    def test_default_mount_does_not_remove_a_locked_file(self):
        calls = call("flock", A, 2, 3), call("unlink", B, 4, 5, name="a")
        self.assertTrue(is_linearizable(*calls))
        self.assertFalse(is_linearizable(*calls, default=["mount2"]))


if __name__ == "__main__":
    unittest.main()
