#!/usr/bin/python3
"""A fleet with real systemd works after a new host name, a purge, the replacement of a node and a reboot."""
# seconds: 60
# sanitized: no
from booted_fleet import booted_hosts
from cluster import run_case
from fleet_operations import Fleet
from seed import rng


def main(t):
    with booted_hosts(t) as hosts:
        Fleet(t, hosts, rng()).apply(["rename", "purge", "replace_node", "reboot_all"])


if __name__ == "__main__":
    run_case(main)
