"""Write the policy files of nodes, and reload them."""
import json
import signal
from pathlib import Path

from cluster import wait_for

ADMINS = [{"certificate": name, "roles": ["admin"]} for name in ("client/test", "node/*")]


def policy_for(paths, *certificates):
    """Return a policy that lets these certificates lock the paths, and lets the test's CLI do everything."""
    return {"version": 1,
            "roles": {"admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]},
                      "user": {"allow": [{"verbs": ["read", "acquire"], "paths": paths}]}},
            "bindings": ADMINS + [{"certificate": name, "roles": ["user"]} for name in certificates]}


def policy_file(node):
    return Path(node.cluster.test.directory, f"policy-{node.id}.json")


def start_with_policy(node, policy):
    policy_file(node).write_text(json.dumps(policy))
    return node.start(options=["--policy", str(policy_file(node))])


def reload_policy(node, text, outcome="policy reloaded"):
    """Replace the node's policy file, and wait until the node has logged the outcome of the reload."""
    seen = node.process.text().count(outcome)
    policy_file(node).write_text(text if isinstance(text, str) else json.dumps(text))
    node.process.signal(signal.SIGHUP)
    wait_for(outcome, 60, lambda: node.process.text().count(outcome) > seen)


def problems(c, kind):
    """Return the texts of the problems of one type that `status --check` reports."""
    return [p["text"] for p in c.cli_json("status", "--check", ok=False)["problems"] if p["problem"] == kind]
