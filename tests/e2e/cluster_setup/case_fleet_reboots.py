#!/usr/bin/python3
"""A fleet with real systemd works after a new host name, a purge, the replacement of a node and a reboot."""
# seconds: 60
# sanitized: no
from booted_fleet import booted_hosts
from cluster import run_case, wait_for
from fleet_operations import Fleet, findings
from seed import rng


def main(t):
    with booted_hosts(t) as hosts:
        Fleet(t, hosts, rng()).apply(["rename", "purge", "replace_node", "reboot_all"])
        hosts[1].run("systemctl disable holdfastd holdfast-mount@locks")
        wait_for("the reports of both services", 90,
                 lambda: [f["finding"] for f in findings(hosts[1])] == ["not-enabled"] * 2, 0.5)


if __name__ == "__main__":
    run_case(main)
