#!/usr/bin/python3
"""Two mounts behave like a local directory on new sequences of the differential test."""
# seconds: 230
# sanitized: no
from cluster import run_case
from differential import main
from seed import SEED

SEQUENCES = 2000

if __name__ == "__main__":
    run_case(lambda t: main(t, ("--sequences", str(SEQUENCES), "--first-seed", str(SEED * SEQUENCES))))
