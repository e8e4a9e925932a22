#!/usr/bin/python3
"""A dead holder or waiter blocks no other client, for every pair of values in the table of dead_clients/matrix.py.

With a regular expression as its argument, the test runs all cells whose names match it instead.

A dead holder's lock must behave like a twin that was released, and dead waiters must expire together. The stress tier
runs every cell.
"""
# seconds: 80
# sanitized: no
from cluster import run_case
from dead_clients.matrix import run_matrix

if __name__ == "__main__":
    run_case(run_matrix)
