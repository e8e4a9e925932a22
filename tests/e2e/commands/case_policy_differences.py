#!/usr/bin/python3
"""`status --check` reports nodes whose policies differ in content, and ignores differences of form."""
# seconds: 5
import json

from cluster import check, equal, run_case, wait_for
from node_policies import policy_for, problems, reload_policy, start_with_policy

POLICY = policy_for(["/pay", "/web"], "mount/*", "gateway/*")


def digests(c):
    return [node["policy"] for node in c.cli_json("status")["nodes"]]


def expect_difference(c, keyword):
    (text,) = problems(c, "policy")
    check(keyword in text, f"{keyword!r} is not in {text!r}")
    done = c.cli("status", "--check", ok=False)
    equal((done.returncode, text in done.stdout), (1, True), f"the result of the check: {done.stdout}")
    check("policies differ" in c.cli("status").stdout, "plain status prints no warning")


def node_without_a_policy_differs(c):
    expect_difference(c, "node 3 has no policy")
    equal(digests(c)[2], "none", "the policy of node 3")
    c.nodes[3].process.shut_down()
    equal(problems(c, "policy"), [], "differences while the node is down")
    start_with_policy(c.nodes[3], POLICY)
    wait_for("all nodes", 60, lambda: all(node["answers"] for node in c.cli_json("status", ok=False)["nodes"]), 0.1)
    c.wait_leader()
    equal(problems(c, "policy"), [], "differences between equal files")


def form_and_order_are_no_difference(c):
    other = {**policy_for(["web/", "pay"], "gateway/*", "mount/*"), "comment": "copied by hand"}
    reload_policy(c.nodes[2], "\ufeff" + json.dumps(other, indent=4, sort_keys=True).replace("\n", "\r\n"))
    equal((problems(c, "policy"), len(set(digests(c)))), ([], 1), "differences of form")


def each_change_of_content_is_a_difference(c):
    text = json.dumps(POLICY)
    for old, new in (('"/pay"', '"/pays"'), ('"/pay", ', ""), ('["read", "acquire"]', '["read"]'),
                     ('"user": {"allow"', '"user": {"deny"'), ("mount/*", "mount/a*"),
                     ('"certificate": "mount/*"', '"subject": "mount/*"'), ('["user"]', '["admin"]')):
        check(old in text, f"{old} is not in the policy")
        reload_policy(c.nodes[2], text.replace(old, new))
        equal(len(problems(c, "policy")), 1, f"differences after replacing {old} with {new}")
    expect_difference(c, "node 1 and node 3 have")
    reload_policy(c.nodes[2], POLICY)
    equal(problems(c, "policy"), [], "differences after the repair")


def refused_reload_changes_nothing(c):
    reload_policy(c.nodes[2], "{", "policy not reloaded")
    equal(problems(c, "policy"), [], "differences after a refused reload")


def first_policy_only_warns_between_restarts(c):
    wait_for("nodes that are older than a second", 60, lambda: all(
        node.get("uptime_ms", 0) > 2000 for node in c.cli_json("status", ok=False)["nodes"]), 0.2)
    for node in c.nodes.values():
        node.process.shut_down()
        start_with_policy(node, POLICY)
        wait_for("a successful check", 60, lambda: c.cli("status", "--check", ok=False).returncode == 0, 0.1)
        equal("policies differ" in c.cli("status").stdout, node.id < 3, f"the warning after node {node.id}")


def main(t):
    c = t.cluster(3, tls=True)
    c.start()
    first_policy_only_warns_between_restarts(c)
    c.nodes[3].process.shut_down()
    c.nodes[3].start()
    for node in c.nodes.values():
        node.wait_ready()
    c.cli("ls")
    node_without_a_policy_differs(c)
    c.cli("ls")
    form_and_order_are_no_difference(c)
    each_change_of_content_is_a_difference(c)
    refused_reload_changes_nothing(c)


if __name__ == "__main__":
    run_case(main)
