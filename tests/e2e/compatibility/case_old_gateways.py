#!/usr/bin/python3
"""`user add` and `status --check` name the gateways of 0.9.0, which reject the logins of the cluster's users.
A node of 0.9.0 reports no policy, which is not a difference."""
# seconds: 10
# released: yes
import json

import released
from cluster import check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Gateway
from gateway_logins import basic, let_in
from node_policies import policy_for, problems, start_with_policy

POLICY = policy_for(["/"], "gateway/*")


def start_gateway(c, name, node):
    options = ("--tls", c.tls(f"gateway/{name}"), *let_in(c.test, {"app": "/"}), *LONG_TIMEOUT)
    return Gateway(c, name, options, nodes=node.client_address)


def old_node_is_no_policy_difference(c, old):
    c.nodes[3].cluster = old
    for node in c.nodes.values():
        start_with_policy(node, POLICY)
    for node in c.nodes.values():
        node.wait_ready()
    c.cli("ls")
    nodes = c.cli_json("status")["nodes"]
    equal([(n["answers"], "policy" in n) for n in nodes], [(True, True), (True, True), (True, False)], "the nodes")
    equal(problems(c, "policy"), [], "differences during an upgrade")
    c.nodes[3].process.shut_down()
    c.nodes[3].cluster = c
    start_with_policy(c.nodes[3], POLICY).wait_ready()
    c.cli("ls")
    released.release_level(c)
    released.wait_newest_level(c)


def named(texts):
    """Return the gateway that each message names."""
    return sorted(text.split("gateway ")[1].split()[0] for text in texts)


def idle_old_gateways_are_named_once_the_cluster_has_users(c, old):
    follower, other = c.followers()
    gateways = {"old-a": start_gateway(old, "old-a", follower), "old-b": start_gateway(old, "old-b", other),
                "new": start_gateway(c, "new", follower)}
    for gateway in gateways.values():
        gateway.wait_ready()
    equal(problems(c, "gateway"), [], "problems of a cluster without users")

    done = c.cli("user", "add", "pay", "--path", "pay", "--json")
    equal(named(line for line in done.stderr.splitlines() if "401" in line), ["old-a", "old-b"], "the warnings")
    wait_for("the user on all nodes", 60, lambda: problems(c, "gateway"), 0.1)
    equal(named(problems(c, "gateway")), ["old-a", "old-b"], "the reported gateways")
    checked = c.cli("status", "--check", ok=False)
    equal((checked.returncode, checked.stdout.count("runs 0.9.0")), (1, 2), f"the check: {checked.stdout}")
    login = basic("pay", json.loads(done.stdout)["password"])
    equal([g.get("/locks", headers=login).status for g in gateways.values()], [401, 401, 200], "the responses")
    return gateways


def gateways_are_named_after_a_leader_change(c):
    leader = c.wait_leader()
    leader.kill()
    c.cli("ls")
    wait_for("both gateways", 60, lambda: named(problems(c, "gateway")) == ["old-a", "old-b"], 0.1)
    start_with_policy(leader, POLICY).wait_ready()


def problem_ends_with_the_gateway_or_the_last_user(c, gateways):
    gateways["old-a"].process.shut_down()
    wait_for("one gateway", 60, lambda: named(problems(c, "gateway")) == ["old-b"], 0.1)
    c.cli("user", "remove", "pay")
    equal(problems(c, "gateway"), [], "problems after the last user was removed")
    gateways["old-b"].process.shut_down()
    c.cli("user", "add", "web", "--path", "web")
    wait_for("no gateway", 60, lambda: not problems(c, "gateway"), 0.1)
    check("401" not in c.cli("user", "add", "ops", "--path", "ops").stderr, "a warning without an old gateway")


def main(t):
    c = t.cluster(3, tls=True)
    old = released.with_programs(c, released.programs(released.RELEASES["0.9.0"]))
    old_node_is_no_policy_difference(c, old)
    gateways = idle_old_gateways_are_named_once_the_cluster_has_users(c, old)
    gateways_are_named_after_a_leader_change(c)
    problem_ends_with_the_gateway_or_the_last_user(c, gateways)


if __name__ == "__main__":
    run_case(main)
