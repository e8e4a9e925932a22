#!/usr/bin/python3
"""The manual's shell, C, Perl, Python and Node.js examples work only under their lock, and always release it."""
# seconds: 60
# sanitized: no
import example_checks
import programs
from cluster import run_case


def main(t):
    programs.require("e2e", "node", "perl")
    example_checks.run(t, "e2e")


if __name__ == "__main__":
    run_case(main)
