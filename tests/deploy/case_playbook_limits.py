#!/usr/bin/python3
"""The playbook creates one cluster at most, and --limit adds or reinstalls a host, with old and new Ansible."""
# seconds: 240
# sanitized: no
import re

from booted_fleet import ansible_versions, booted_hosts, run_playbook
from cluster import check, equal, run_case
from fleet_operations import ask, can_lock


def check_version(t, ansible, a, b, c, d):
    def play(*options, succeeds=True):
        """Return the hosts that have changed."""
        groups = {"nodes": [a, b, c], "mounts": [d], "gateways": [d]}
        output = run_playbook(t, ansible, groups, *options, succeeds=succeeds)
        return re.findall(r"^(\w+) +: ok=\d+ +changed=[1-9]", output, re.M)

    equal(play("--check"), list("abcd"), "the hosts that --check would change")
    play("--limit", "b", succeeds=False)
    c.cut_power()
    play("--limit", "a", succeeds=False)
    c.turn_on()
    for host in (a, b, c, d):
        host.run("! ls /etc/holdfast/*/tls.key")

    equal(play(), list("abcd"), "the hosts that the first run changes")
    b.run("holdfast acquire /locks/held --ttl 1h")
    for host in (a, d):
        host.reinstall()
    for host in (a, d):
        equal(play("--limit", host.name), [host.name], "the changed hosts")
        check(can_lock(host), f"the reinstalled host {host.name} cannot lock")
    d.run("curl -fs --cacert /etc/holdfast/tls-gateway/ca.crt https://d:8443/readyz")
    equal([member["role"] for member in ask(b, "member list")["members"]], ["voter"] * 3, "the roles")
    equal(play("--check"), [], "the hosts that --check would change")

    # The cluster exists, although it has no quorum.
    for host in (a, b):
        host.reinstall()
    play("--limit", "a", succeeds=False)
    a.run("! ls /etc/holdfast/*/tls.key")
    for host in (c, d):
        host.reinstall()


def main(t):
    with booted_hosts(t, "abcd") as hosts:
        for ansible in ansible_versions():
            check_version(t, ansible, *hosts)


if __name__ == "__main__":
    run_case(main)
