#!/usr/bin/python3
"""docs/guides/existing-programs.md: jobs that run on one host at a time."""
# seconds: 55
# sanitized: no
from cluster import run_case
from works_with import run
from works_with_jobs import PROGRAMS


if __name__ == "__main__":
    run_case(lambda t: run(t, PROGRAMS))
