#!/usr/bin/python3
"""A dead holder or waiter blocks no other client, for every pair of values in the table of dead_clients/matrix.py.

With a regular expression as its argument, the test runs all cells whose names match it instead."""
# seconds: 80
# sanitized: no
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "dead_clients"), os.path.join(HERE, "lib")]
from cluster import run_case  # noqa: E402
from matrix import run_matrix  # noqa: E402

if __name__ == "__main__":
    run_case(run_matrix)
