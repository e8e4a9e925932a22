#!/usr/bin/python3
"""10,000 waiters of one Java client need few threads and connections, and block no renewal."""
# seconds: 60
# sanitized: no
from client_scenarios import start_gateway
from cluster import Test, run_case
from java_checks import run_junit


def main(t: Test) -> None:
    run_junit(t, start_gateway(t.cluster(1).start(), "plain"), "-Dtest=ThreadsTest", "-Dwaiters=10000")


if __name__ == "__main__":
    run_case(main)
