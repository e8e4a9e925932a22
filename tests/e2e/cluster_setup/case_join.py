#!/usr/bin/python3
"""One machine creates a cluster, two join with the command that it prints, and a fourth mounts it.  Also tests invalid,
used and expired join tokens, and machines that have already joined."""
# seconds: 30
# sanitized: no
import os
import re

from cluster import check, equal, run_case, wait_for
from machines import Machines
from typist import Typist, commands, roles

# Only root on the first machine is an administrator; joining nodes are not.
POLICY = """
{"version": 1,
 "roles": {"user": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}]},
           "operator": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
 "bindings": [{"certificate": "mount/*", "roles": ["user"]}, {"certificate": "client/root@a", "roles": ["operator"]}]}
"""
TAKE_PORT = "import socket, time; s = socket.create_server(('', 7000)); print(flush=True); time.sleep(600)"


def three_commands(typist):
    for_nodes, for_mounts = commands(typist.type("a", "holdfast cluster create"))
    equal(roles(typist, "a"), {1: "voter"}, "the first machine alone")
    said = typist.type("b", for_nodes)
    check("standby" in said, said)
    equal(roles(typist, "b"), {1: "voter", 2: "standby"}, "two machines")
    typist.type("c", f"""python3 -c "{TAKE_PORT}" >taken & echo $! >pid; until [ -s taken ]; do sleep 0.1; done""")
    typist.refused("c", for_nodes, 71, "journalctl -u holdfastd")
    typist.type("c", "kill $(cat pid); while kill -0 $(cat pid); do sleep 0.1; done")
    typist.type("c", for_nodes)
    equal(roles(typist, "c"), {1: "voter", 2: "voter", 3: "voter"}, "three machines")
    typist.type("web1", for_mounts)
    return for_nodes, for_mounts


def joined_hosts_share_locks(typist):
    for host in ("a", "b", "c", "web1"):
        typist.type(host, f"set -C; echo mine >/locks/{host} && echo renew 10m >>/locks/{host}")
        typist.refused("web1", f"set -C; echo mine >/locks/{host}", 1, "cannot overwrite")
    check(typist.type("c", "holdfast status --check") == "", "status --check reports a problem")
    said = typist.type("a", "runuser -u nobody -- holdfast doctor || true")
    check("need root" in said and "chown" not in said, f"doctor without root: {said}")


def mounts_survive_a_lost_node(typist):
    """Mounts fail over to nodes that joined after the mounts started."""
    typist.type("a", "kill -9 $(cat /run/holdfastd.pid)")
    for host in ("a", "b", "c", "web1"):
        wait_for(f"a lock on {host}", 60, lambda host=host: typist.type(
            host, f"if (set -C; echo x >/locks/after-{host}) 2>/dev/null; then echo yes; fi") == "yes\n", pause=0.2)
    typist.type("a", "systemctl start holdfastd")


def new_node_inherits_the_policy(typist):
    """A new node authorizes clients with the cluster's existing policy."""
    for host in ("a", "b", "c"):
        typist.machines[host].write("/etc/holdfast/who.json", POLICY)
        typist.type(host, "echo 'policy /etc/holdfast/who.json' >>/etc/holdfast/node.conf; systemctl restart holdfastd")
        typist.type("a", "until holdfast status --check; do sleep 0.1; done")
    join = commands(typist.type("a", "holdfast cluster invite node --uses 1"))[0]
    typist.type("a", """echo 'HOLDFASTD_OPTIONS="--policy /x"' >/etc/default/holdfastd""")
    typist.refused("d", join, 1, "/etc/default/holdfastd")
    typist.type("a", "rm /etc/default/holdfastd")
    said = typist.type("d", join, 77)
    add = re.search(r"(holdfast member add 4=d:7000,d:7100)", said)
    check(add, said)
    typist.type("a", add[1])
    check("standby" in typist.type("d", join), "the output does not name the role")
    equal(roles(typist, "a")[4], "standby", "role of the fourth node")
    equal(typist.type("d", "cat /etc/holdfast/policy.json"), POLICY, "the policy of the new node")
    typist.refused("d", "holdfast --cluster d:7100 --tls /etc/holdfast/tls-mount break x --token 1", 77, "policy")


def join_works_without_systemd(typist):
    """Without systemd, each command prints what to start and continues once that is running."""
    def start_node(host, text):
        said = typist.type(host, text, 1)
        start = re.search(r"(runuser -u holdfastd -- holdfastd --config \S+\.conf)", said)
        check(start, said)
        typist.type(host, f"{start[1]} >log 2>&1 & until grep -q ' version=' log; do sleep 0.1; done")

    for host in ("e", "f"):
        typist.type(host, "rmdir /run/systemd/system")
    start_node("e", "holdfast cluster create --port 8000")
    said = typist.type("e", "holdfast cluster create")
    check("holdfast cluster serve" in said, said)
    typist.type("e", "holdfast cluster serve >log2 2>&1 & until grep -q ' port=' log2; do sleep 0.1; done")
    join = commands(said)[0]
    start_node("f", join)
    typist.type("f", join)
    equal(roles(typist, "e"), {1: "voter", 2: "standby"}, "two machines")
    typist.type("e", "set -C; echo x >/locks/job && echo renew 10m >>/locks/job")
    typist.refused("f", "set -C; echo x >/locks/job", 1, "cannot overwrite")


def invalid_joins_are_refused(typist, for_nodes, for_mounts):
    word = for_nodes.split()[-1]
    wrong = word[:-1] + ("0" if word[-1] != "0" else "1")
    errors = {typist.refused("d", f"holdfast cluster join {bad}", 2).replace(bad, "") for bad in (wrong, word[:-3])}
    equal(len(errors), 2, "different errors for a mistyped and a truncated token")
    typist.refused("d", for_nodes, 1, "used", "holdfast cluster invite node")
    typist.refused("d", for_mounts.replace("a:7101", "b:7101"), 69, "b:7101", "holdfast cluster serve")
    typist.refused("d", for_mounts.replace("a:7101", "nobody:7101"), 69, "/etc/hosts")
    typist.refused("d", "runuser -u nobody -- " + for_mounts, 77, "root")
    check(not os.path.exists(typist.machines["d"].root + "/etc/holdfast/node.conf"), "d has got a node")
    # Recreate the state that `apt purge` leaves.
    typist.type("d", "rm -r /etc/holdfast; mkdir -p /etc/holdfast/ca/node-1; touch /etc/holdfast/ca/node-1/tls.crt")
    typist.refused("d", "holdfast cluster create", 1, "/etc/holdfast/ca")
    typist.type("d", "rm -r /etc/holdfast/ca")

    equal(typist.ask("cluster join", "b", for_nodes)["id"], 2, "again, with nothing missing")
    check(len(roles(typist, "b")) == 3, "a machine came twice")
    equal(len(typist.ask("cluster create", "a", "holdfast cluster create")["invitations"]), 0, "again")

    # Reusing the join token neither readmits a node that has lost its data nor reports success.
    typist.type("c", "systemctl stop holdfastd; mv /var/lib/holdfast/node /root/kept")
    typist.refused("c", for_nodes, 1, "node 3", "journalctl -u holdfastd", "data")
    typist.type("c", "systemctl stop holdfastd; rm -r /var/lib/holdfast/node; mv /root/kept /var/lib/holdfast/node; "
                     "systemctl start holdfastd")

    one = typist.ask("cluster invite", "a", "holdfast cluster invite mount --uses 1")["invitations"][0]
    check(one["id"] in typist.type("a", "holdfast cluster invite --list"), "the word is not listed")
    # A revocation that cannot remove the token's file must not report success.
    tokens = "/etc/holdfast/ca/invitations"
    typist.type("a", f"mount --bind -o ro {tokens} {tokens}")
    typist.refused("a", f"holdfast cluster invite --revoke {one['id']}", 73, one["id"], tokens, "Read-only")
    typist.type("a", f"umount {tokens}")
    typist.type("a", f"holdfast cluster invite --revoke {one['id']}")
    typist.refused("d", f"holdfast cluster join {one['word']}", 1, "valid")
    typist.refused("web1", "holdfast cluster invite mount", 1, "node")
    typist.refused("a", "holdfast cluster invite", 2, "'mount'", "'gateway'", "CA key")
    # Only the line of a successful join has answered=.  A refusal is logged after its response.
    typist.type("a", "until [ $(grep -c 'level=warn .* from=' /var/log/holdfast-invitations.log) -ge 2 ]; "
                     "do sleep 0.1; done")
    log = typist.type("a", "cat /var/log/holdfast-invitations.log")
    equal((log.count(" answered="), len(re.findall("level=warn .* from=", log))), (3, 2), f"joins, refusals in {log}")
    secret = word.split("/")[1]
    check(secret not in log, "the log has a word")


def main(t):
    with Machines(t, ["a", "b", "c", "d", "e", "f", "web1"]) as machines:
        typist = Typist(t, machines)
        words = three_commands(typist)
        joined_hosts_share_locks(typist)
        mounts_survive_a_lost_node(typist)
        invalid_joins_are_refused(typist, *words)
        new_node_inherits_the_policy(typist)
        join_works_without_systemd(typist)


if __name__ == "__main__":
    run_case(main)
