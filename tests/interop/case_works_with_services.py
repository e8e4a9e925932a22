#!/usr/bin/python3
"""docs/guides/existing-programs.md: services that run on one host at a time, and backups."""
# seconds: 90
# sanitized: no
from cluster import run_case
from works_with import run
from works_with_services import PROGRAMS


if __name__ == "__main__":
    run_case(lambda t: run(t, PROGRAMS))
