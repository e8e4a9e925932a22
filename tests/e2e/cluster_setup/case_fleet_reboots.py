#!/usr/bin/python3
"""A fleet with real systemd works after a purge, a new host name, the replacement of a node and a reboot."""
# seconds: 60
# sanitized: no
from booted_fleet import booted_hosts
from cluster import run_case
from fleet_operations import Fleet
from seed import rng


def main(t):
    with booted_hosts(t) as hosts:
        Fleet(t, hosts, rng()).apply(["purge", "rename", "replace_node", "reboot_all", "leave"])


if __name__ == "__main__":
    run_case(main)
