#!/usr/bin/python3
"""A fleet with real systemd works after each of 15 random operations.

The arguments are the seeds of the sequences.  By default, there are three random ones."""
# seconds: 400
# sanitized: no
import random

from booted_fleet import ansible_versions, booted_hosts
from cluster import run_case
from fleet_operations import OPERATIONS, Fleet


def main(t):
    ansibles = ansible_versions()
    with booted_hosts(t) as hosts:
        for seed in t.arguments or random.SystemRandom().sample(range(10**6), 3):
            print("seed", seed, flush=True)
            rng = random.Random(int(seed))
            Fleet(t, hosts, rng, ansibles).apply(rng.choices(OPERATIONS, k=15))
            for host in hosts:
                host.write("/etc/hostname", host.name + "\n")
                host.reinstall()


if __name__ == "__main__":
    run_case(main)
