#!/usr/bin/python3
"""A gateway that joins nodes of 0.9.0 gets the user `app`, and 0.9.0 can restore with a revoked.json that has users."""
# seconds: 20
# released: yes
# sanitized: no
import json
import os

from advice import Operator
from cluster import check, equal, run_case
from gateway_join import join_gateway
from host_backups import CA, DATA, RESTORE, STOP, use
from host_users import acquire, expect_status, new_login
from machines import Machines
from released import RELEASES, programs

NAMES = ("holdfast", "holdfastd")
POLICY = {"version": 1,
          "roles": {"all": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}]},
                    "admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": f"{kind}/*", "roles": [role]} for kind, role in (
              ("node", "admin"), ("client", "admin"), ("mount", "all"), ("gateway", "all"))]}
WAIT_FOR_LEVEL = "until holdfast status --json | jq -e '.level == .level_newest'; do sleep 0.1; done"


def keep_both_versions(op):
    """Return a function that installs the programs of the "old" or the "new" version on the node's host."""
    paths = op.type("a", f"realpath $(command -v {' '.join(NAMES)})").split()
    for name, path in zip(NAMES, paths):
        old = op.machines["a"].copy(os.path.join(programs(RELEASES["0.9.0"]), name), "/root")
        op.type("a", f"cp {path} {path}.new && mv {old} {path}.old")
    return lambda version: op.type("a", " && ".join(f"ln -f {path}.{version} {path}" for path in paths))


def gateway_gets_app(op, host):
    gateway = join_gateway(op, "a", host)
    equal(acquire(op, host, f"{gateway.user}:{gateway.password}", "any"), 200, "status of app")


def main(t):
    with Machines(t, ["a", "first", "second"]) as machines:
        op = Operator(t, machines)
        install = keep_both_versions(op)
        install("old")
        op.type("a", f"holdfast cluster create && holdfast cert {CA} client/gone && cp -a {CA}/client-gone .")
        gateway_gets_app(op, "first")
        machines["a"].write("/etc/holdfast/policy.json", json.dumps(POLICY))
        op.type("a", "echo 'policy /etc/holdfast/policy.json' >>/etc/holdfast/node.conf && systemctl restart holdfastd"
                     f" && {WAIT_FOR_LEVEL}")
        gateway_gets_app(op, "second")  # With a policy, the node denies the query instead of rejecting it.
        op.type("a", "holdfast backup save backup")

        install("new")
        op.type("a", f"systemctl restart holdfastd && {WAIT_FOR_LEVEL}")
        removed = new_login(op, "a", "add removed --path removed")
        op.type("a", "holdfast user add kept --path kept && holdfast user remove removed")
        op.type("a", "holdfast cert revoke client/gone")

        install("old")
        output = op.type("a", f"{STOP}; rm -r {DATA}/*; {RESTORE} backup && holdfast cert renew && holdfast cert list")
        check("cannot" not in output and "failed" not in output, output)
        check("revoked" in op.type("a", "! " + use("client-gone")), "the revoked key is refused for another reason")

        install("new")
        op.type("a", f"systemctl restart holdfastd && {WAIT_FOR_LEVEL}")
        expect_status(op, "first", new_login(op, "a", "add later --path later"), "later", 200)
        equal(acquire(op, "first", removed, "removed"), 401, "status of the removed user")


run_case(main)
