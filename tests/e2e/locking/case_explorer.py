#!/usr/bin/python3
"""All short sequences of calls on two names give the predicted results, at each scene's depth for CI."""
# seconds: 75
from cluster import run_case
from explore import main

if __name__ == "__main__":
    run_case(main)
