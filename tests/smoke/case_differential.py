#!/usr/bin/python3
"""Two mounts behave like a local directory on a few fixed sequences of the differential test."""
from cluster import run_case
from differential import main

if __name__ == "__main__":
    run_case(lambda t: main(t, ("--sequences", "60")))
