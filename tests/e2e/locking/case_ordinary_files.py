#!/usr/bin/python3
"""A program that uses neither O_EXCL nor a command sees the same files on two default mounts as on a local disk."""
# seconds: 10
from cluster import run_case
from differential import main

if __name__ == "__main__":
    run_case(lambda t: main(t, ("--ordinary", "--sequences", "60")))
