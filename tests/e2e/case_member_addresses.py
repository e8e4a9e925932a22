#!/usr/bin/python3
"""A node's address can be changed before or after it starts at the new one.  An impossible change fails immediately
with a remedy, and a node that cannot work or has a wrong clock logs a remedy too."""
# seconds: 20
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import check, equal, run_case, wait_for
from skewed_clock import set_clock, wrong_clock

WAITED_LONG = 55  # Seconds.  Membership commands time out after 60 unless they fail earlier.


def move(c, node):
    """Give the node new ports in its own options only."""
    test = c.test
    node.raft_port, node.client_port = test.free_port(node.host), test.free_port(node.host)
    node.raft_address = f"{node.host}:{node.raft_port}"
    node.client_address = f"{node.host}:{node.client_port}"
    node.member = f"{node.id}={node.raft_address},{node.client_address}"


def reason(node, *words):
    return wait_for(f"node {node.id} to report {words}", 60, lambda: all(
        word in (node.status() or {"reason": ""})["reason"] for word in words))


def in_log(node, *words):
    wait_for(f"{words} in the log of node {node.id}", 60, lambda: any(
        all(word in line for word in words) for line in node.process.last_text().splitlines()))


def address_can_be_changed(c):
    c.wait_digests_equal()  # The follower must have recorded its address.
    mount = c.mount("a")
    status = [c.test.program("holdfast"), "status", "--check", "--mount", mount.dir]

    def wait_until_healthy_through_the_mount():
        wait_for("a healthy status through the mount", 60, lambda: subprocess.run(status).returncode == 0, 0.3)

    wait_until_healthy_through_the_mount()
    node, other = c.followers()
    node.kill()
    old_address = node.raft_address
    move(c, node)
    clock, env = wrong_clock(c, 3600)
    node.start(env=env)
    wait_for("the clock warning", 60, lambda: re.search(r"level=warn .* seconds=3[56]\d\d ", node.process.last_text()))
    set_clock(clock, 0)
    # The recovery is logged as a warning whose only field is node=.
    wait_for("the end of the clock warning", 60, lambda: re.search(
        rf'seconds=3(?s:.*)level=warn msg="[^"]*" node={node.id}$', node.process.last_text(), re.M))
    command = f"holdfast member move {node.member}"
    reason(node, old_address, command)
    in_log(node, "why=", old_address, command)
    c.cli(*command.split()[1:], cluster=other.client_address)
    c.wait_digests_equal()
    wait_until_healthy_through_the_mount()
    mount.process.end()
    # The others still have the old address among their options.
    other.kill()
    right = node.member
    node.member = f"{node.id}=127.0.0.1:1,127.0.0.1:2"
    other.start()
    node.member = right
    in_log(other, "option=", "recorded=", "127.0.0.1:1,127.0.0.1:2", node.raft_address)
    # Run the command before moving the node, and move the leader itself.
    leader = c.wait_leader()
    cluster = c.addresses()
    move(c, leader)
    done = c.cli("member", "move", leader.member, cluster=cluster)
    check(leader.raft_address in done.stderr or leader is not c.leader(),
          f"no word about a node that is not there: {done.stderr}")
    leader.kill()
    leader.start()
    c.wait_leader()
    c.wait_digests_equal()
    equal(c.cli("member", "move", "9=127.0.0.1:1,127.0.0.1:2", ok=False).returncode, 1, "no such node")


def unstarted_node_is_reported(c):
    """Membership commands for nodes that were never started."""
    new = c.add_node(4)
    new.joining = True
    c.nodes.pop(4)
    done = c.cli("member", "replace", 3, new.member, ok=False)
    equal(done.returncode, 1, f"replace by a node that is not there: {done.stderr}")
    check("--join" in done.stderr and "node 4" in done.stderr, done.stderr)
    members = {m["id"] for m in c.cli_json("member", "list")["members"]}
    equal(members, {1, 2, 3}, "members after that")
    done = c.cli("member", "add", new.member)
    check(new.raft_address in done.stderr and "--join" in done.stderr, f"add: {done.stderr!r}")
    c.nodes[4] = new
    new.start()
    c.wait_digests_equal()
    c.nodes.pop(4)
    c.cli("member", "remove", 4)
    reason(new, "member", "--join")
    in_log(new, "why=", "remedy=", "--join")
    new.process.end()


def commands_explain_a_lost_quorum(c):
    c.wait_leader()
    one, two, three = c.nodes.values()
    two.kill()
    three.kill()
    reason(one, two.raft_address, three.raft_address, "connection refused", "2 of 3")
    commands = (("member", "remove", 2), ("snapshot", "save", os.path.join(c.test.directory, "s.db")),
                ("member", "list"))
    with ThreadPoolExecutor() as pool:
        answers = pool.map(lambda words: c.cli(*words, ok=False, timeout=WAITED_LONG), commands)
    for words, done in zip(commands, answers):
        equal(done.returncode, 69, f"{words}: {done.stderr}")
        check(all(word in done.stderr.lower() for word in ("2 of 3", "node 2", "node 3", "restore")), done.stderr)


def main(t):
    c = t.cluster(3).start()
    address_can_be_changed(c)
    unstarted_node_is_reported(c)
    commands_explain_a_lost_quorum(c)


if __name__ == "__main__":
    run_case(main)
