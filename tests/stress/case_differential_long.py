#!/usr/bin/python3
"""Two mounts behave like a local directory on new sequences of the differential test."""
# seconds: 230
# sanitized: no
import os
import sys

TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
sys.path[:0] = [os.path.join(TESTS, "differential"), os.path.join(TESTS, "e2e", "lib")]
from cluster import run_case  # noqa: E402
from differential import main  # noqa: E402
from seed import SEED  # noqa: E402

SEQUENCES = 2000

if __name__ == "__main__":
    run_case(lambda t: main(t, ("--sequences", str(SEQUENCES), "--first-seed", str(SEED * SEQUENCES))))
