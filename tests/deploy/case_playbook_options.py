#!/usr/bin/python3
"""The playbook installs a policy and enables metrics idempotently, and restarts no node that the quorum needs.

It stops if a node has refused a program older than 1.0.0."""
# seconds: 150
# sanitized: no
import json
import re
import shutil

import outdated
from cluster import Missing, check, equal, run_case, wait_for
from machines import Machines
from playbook_control import EXAMPLES, PLAY, set_up_control
from typist import Typist

NODES = ["a", "b", "c"]
INVENTORY = "[holdfast_nodes]\na\nb\nc\n[holdfast_mounts]\nweb1\n[holdfast_gateways]\n"
POLICY = "-e holdfast_policy=/root/policy.json"
BOTH = POLICY + " -e holdfast_metrics_address=0.0.0.0"


def write_policy(op, denied, administrators=("node/*", "client/*")):
    """Write a policy on the control host that denies web1 one path."""
    def rule(path, *verbs):
        return [{"verbs": verbs, "paths": [path]}]

    roles = {"web": {"deny": rule(denied, "acquire")}, "user": {"allow": rule("/", "read", "acquire")},
             "admin": {"allow": rule("/", "read", "acquire", "break", "admin")}}
    bindings = {"mount/web1": "web", "mount/*": "user", **dict.fromkeys(administrators, "admin")}
    op.machines["control"].write("/root/policy.json", json.dumps({
        "version": 1, "roles": roles,
        "bindings": [{"certificate": name, "roles": [role]} for name, role in bindings.items()]}))


def play(op, options, status=0):
    """Run the playbook.  Return its output and the number of changed tasks."""
    output = op.type("control", f"{PLAY} {options}", status)
    return output, sum(map(int, re.findall(r" changed=(\d+) ", output)))


def on_nodes(op, command):
    return [op.type(node, command) for node in NODES]


def node_pids(op):
    return on_nodes(op, "cat /run/holdfastd.pid")


def web1_is_denied(op, path):
    return "Permission denied" in op.type("web1", f"flock /locks/{path} true || true")


def new_cluster_gets_the_policy_and_metrics(op):
    write_policy(op, "/pay")
    play(op, BOTH + " --check --limit a")
    op.type("a", "test ! -e /etc/holdfast/node.conf")
    play(op, BOTH)
    addresses = re.findall(r'"(\w+:720[01])"', (EXAMPLES.parent / "prometheus/prometheus.yml").read_text("utf-8"))
    equal(addresses, [f"{node}:7200" for node in NODES] + [f"{host}:7201" for host in (*NODES, "web1")],
          "the nodes and mounts in prometheus.yml")
    for address in addresses:
        check("holdfast_build_info" in op.type("control", f"curl -fsS {address}/metrics"), f"no metrics at {address}")
    equal([web1_is_denied(op, path) for path in ("pay", "shop")], [True, False], "the denials of pay and shop")
    equal(play(op, BOTH)[1], 0, "the changes of the second run")


def changed_policy_is_reloaded_without_a_restart(op):
    pids = node_pids(op)
    write_policy(op, "/shop")
    play(op, POLICY + " --limit holdfast_nodes")
    wait_for("the new policy", 60, lambda: web1_is_denied(op, "shop") and not web1_is_denied(op, "pay"), 0.2)
    op.type("a", "holdfast status --check")  # It fails if the nodes have loaded different policies.
    equal(node_pids(op), pids, "the nodes' processes")


def unsafe_changes_are_refused(op):
    def state():
        return node_pids(op)[0], on_nodes(op, "cat /etc/holdfast/node.conf /etc/holdfast/policy.json")

    before = state()
    write_policy(op, "/shop", administrators=["node/*"])
    check("allow client/root@a the verb" in play(op, POLICY + " --limit a", 2)[0], "the lockout is not reported")
    check("failed to validate" in play(op, "-e holdfast_metrics_address=[ --limit a", 2)[0], "'[' passes as an address")
    op.type("c", "systemctl stop holdfastd")
    check("node 1 is needed" in play(op, "-e holdfast_metrics_address=a --limit a", 2)[0], "the quorum is not checked")
    op.type("c", "systemctl start holdfastd")
    equal(state(), before, "the process of node 1 and the files after the refused runs")


def changed_address_replaces_the_old_one(op):
    play(op, "-e holdfast_metrics_address=127.0.0.1 --limit a")
    for port in 7200, 7201:
        op.type("a", f"curl -fsS 127.0.0.1:{port}/healthz")
        op.type("control", f"curl -s a:{port}/healthz", 7)  # The connection is refused.


def outdated_program_stops_the_playbook(op):
    pids = node_pids(op)
    hello = "".join(f"\\{byte:03o}" for byte in outdated.hello("mount.holdfast/0.9.0", "web7"))
    op.machines["a"].write("/root/old-mount", f"""cd /etc/holdfast/tls-root
        printf '{hello}' | openssl s_client -quiet -alpn holdfast/1 -cert tls.crt -key tls.key -connect b:7100 |
            tr -cd '[:print:]'""")
    check("too old" in op.type("a", "sh /root/old-mount"), "the node does not refuse the hello")
    output, _ = play(op, "-e holdfast_metrics_address=0.0.0.0", 2)
    # Under a policy, the node reports the certificate, not the host that a client claims.
    equal(set(re.findall(r"refused mount.holdfast/0.9.0 on host (\S+),", output)), {"client/root@a"}, "the named hosts")
    equal(node_pids(op), pids, "the nodes' processes")


def main(t):
    if not shutil.which("ansible-playbook"):
        raise Missing("ansible-core", "deploy")
    with Machines(t, [*NODES, "web1", "control"]) as machines:
        op = Typist(t, machines)
        set_up_control(machines["control"], INVENTORY)
        new_cluster_gets_the_policy_and_metrics(op)
        changed_policy_is_reloaded_without_a_restart(op)
        unsafe_changes_are_refused(op)
        changed_address_replaces_the_old_one(op)
        outdated_program_stops_the_playbook(op)


if __name__ == "__main__":
    run_case(main)
