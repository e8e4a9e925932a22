#!/usr/bin/python3
"""A host takes a CA, a certificate and a member list only from its own cluster, not from a removed node."""
# seconds: 30
# sanitized: no
import json

from cluster import check, equal, run_case
from machines import Machines
from typist import Typist, commands

TLS = "/etc/holdfast/tls-mount"
RENEW = "holdfast cert renew"


def read_state(typist, host):
    return json.loads(typist.type(host, f"cat {TLS}/renewal.json"))


def write_state(typist, state):
    typist.machines["web1"].write(f"{TLS}/renewal.json", json.dumps(state))


def check_follows_own_cluster(typist):
    equal(typist.type("web1", f"cat {TLS}/ca.crt"), typist.type("a", f"cat {TLS}/ca.crt"), "the CAs of web1")
    equal([m["id"] for m in read_state(typist, "web1")["members"]], [1, 2], "the members that web1 knows")


def start_separate_cluster(typist):
    """Reuse the host of node 3 for another cluster with a newer CA, and return that cluster's id."""
    typist.type("a", "holdfast member remove 3")
    typist.type("c", "systemctl stop holdfastd holdfast-renew; holdfastd --id 3 --data trial "
                     "--tls /etc/holdfast/tls --member 3=c:7000,c:7100 >trial.log 2>&1 &")
    typist.type("c", "until holdfast --cluster c:7100 --tls /etc/holdfast/tls ls; do sleep 0.1; done; "
                     "holdfast --cluster c:7100 cert rotate --force")
    return read_state(typist, "c")["cluster"]


def members_outvote_removed_node(typist, states):
    for state in states:
        write_state(typist, state)
        check("renewed" in typist.type("web1", RENEW), f"no renewal with {state}")
        check_follows_own_cluster(typist)


def tie_needs_cluster_id_or_address(typist, current, released):
    without_b = {"members": [m for m in current["members"] if m["id"] != 2]}
    members_outvote_removed_node(typist, [current | without_b])
    write_state(typist, released | without_b)
    typist.refused("web1", RENEW, 1, "--cluster")
    typist.type("web1", "holdfast --cluster a:7100 cert renew")
    check_follows_own_cluster(typist)


def outage_does_not_favor_removed_node(typist, states, other_id):
    for host in ("a", "b"):
        typist.type(host, "systemctl stop holdfastd")
    write_state(typist, read_state(typist, "web1") | {"cluster": other_id})
    typist.refused("web1", RENEW, 69)
    check_follows_own_cluster(typist)
    for state in states:
        write_state(typist, state)
        typist.refused("web1", RENEW, 1, "c:7100", "--cluster")
        equal(read_state(typist, "web1"), state, "the state after a refusal")


def host_follows_take_over(typist, state):
    write_state(typist, state)
    typist.type("b", "holdfast cluster take-over --yes --wait 0 && holdfast cert rotate")
    typist.type("web1", RENEW)
    equal(typist.type("web1", f"cat {TLS}/ca.crt"), typist.type("b", f"cat {TLS}/ca.crt"), "the CAs of web1")
    equal([m["id"] for m in read_state(typist, "web1")["members"]], [2], "the members that web1 knows")


def main(t):
    with Machines(t, ["a", "b", "c", "web1"]) as machines:
        typist = Typist(t, machines)
        for_nodes, for_mounts = commands(typist.type("a", "holdfast cluster create"))
        for host in ("b", "c"):
            typist.type(host, for_nodes)
        typist.type("web1", for_mounts + " && systemctl stop holdfast-renew")
        current = read_state(typist, "web1")
        released = {name: current[name] for name in ("generation", "members")}  # As 0.3.0 writes it.
        other_id = start_separate_cluster(typist)
        # With the last two states, the removed node has the known cluster id, or appears to have taken over.
        members_outvote_removed_node(typist, [current, released, current | {"cluster": other_id},
                                              current | {"era": -1}])
        tie_needs_cluster_id_or_address(typist, current, released)
        after_removal = read_state(typist, "web1")
        outage_does_not_favor_removed_node(typist, [current, released], other_id)
        host_follows_take_over(typist, after_removal)


if __name__ == "__main__":
    run_case(main)
