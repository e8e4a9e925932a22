#!/usr/bin/python3
"""Bootstrapping needs all initial members, so two wiped nodes never form an empty cluster while the node with the data
is down.  Options can be corrected until the bootstrap completes."""
# seconds: 20
import os
import re
import shutil
import subprocess
import time

import telemetry
from cluster import check, equal, run_case, wait_for


def no_leader(nodes):
    """Check that no leader is elected for many election timeouts."""
    end = time.monotonic() + 2
    while time.monotonic() < end:
        for node in nodes:
            equal(node.wait_ready()["leader_id"], 0, f"leader of node {node.id}")
        time.sleep(0.05)


def logged_reasons(node):
    """Return the why= and remedy= fields of the node's warnings."""
    return re.findall(r'level=warn .* why="(.*)" remedy="(.*)"$', node.process.last_text(), re.M)


def names_exactly(text, nodes):
    return [n for n in nodes[0].cluster.nodes.values() if n.raft_address in text] == nodes


def in_log(node, missing, why="", remedy=""):
    """Wait for a warning that names exactly the missing nodes and has these keywords in its fields."""
    wait_for(f"node {node.id} to log the nodes {[n.id for n in missing]}", 60, lambda: any(
        names_exactly(w, missing) and why in w and remedy in r for w, r in logged_reasons(node)))


def waits_for(node, missing, why="", remedy=""):
    """Check that the node's status and log both name the members that it waits for."""
    def told():
        s = node.status()
        return s and names_exactly(s["reason"], missing) and why in s["reason"] and remedy in s["reason"]
    wait_for(f"node {node.id} to name the nodes {[n.id for n in missing]}", 60, told)
    in_log(node, missing, why, remedy)


def fresh(t):
    c = t.cluster(3)
    one, two, three = c.nodes.values()
    port = t.free_port("127.0.0.1")
    right = two.member
    two.member = f"2=127.0.0.1:{t.free_port('127.0.0.1')},{two.client_address}"  # A typing error.
    one.start(options=("--http", f"127.0.0.1:{port}"))
    two.member = right
    two.start()
    waits_for(two, [one, three], why="node 1", remedy="--member")
    check("node 3" in telemetry.wait_status(port, "/readyz", 503, 60), "/readyz")
    one.kill()
    one.start(options=("--http", f"127.0.0.1:{port}"))
    waits_for(two, [three])
    done = c.cli("status", cluster=c.addresses(1, 2), ok=False)
    check(three.raft_address in done.stdout, f"status: {done.stdout}")
    no_leader((one, two))
    three.start()
    c.wait_leader()
    telemetry.wait_status(port, "/readyz", 200, 60)
    # The recovery is logged as a warning whose only field is node=.
    wait_for("the end in its log", 60, lambda: re.search(r'level=warn msg="[^"]*" node=2$',
                                                         two.process.last_text(), re.M))
    return c


def wiped_nodes_do_not_bootstrap_again(c):
    one, two, three = c.nodes.values()
    c.wait_digests_equal()
    c.cli("acquire", "job", "--ttl", "1h")
    c.wait_digests_equal()
    for node in (three, one, two):
        node.kill()
    for node in (one, two):
        shutil.rmtree(node.data)
        node.start()
    waits_for(one, [three])
    no_leader((one, two))
    three.start()
    for node in (one, two):
        equal(node.process.wait(60), 4, f"exit status of node {node.id}, which has forgotten its votes")
    check(three.wait_ready()["last_index"] > 1, "node 3 has lost its log")
    three.kill()


def bootstrap_can_be_forced(c):
    """An explicit option bootstraps the cluster without the third member."""
    for node in c.nodes.values():
        shutil.rmtree(node.data)
    one, two, _ = c.nodes.values()
    for node in (one, two):
        node.start(options=("--bootstrap",))
    c.wait_leader()


def certificate_of_another_ca_blocks_bootstrap(t):
    """One member has a certificate from another CA."""
    c = t.cluster(3, tls=True)
    other = os.path.join(t.directory, "other")
    subprocess.run([t.program("holdfast"), "cert", other, "node/3"], check=True, timeout=60,
                   stdout=subprocess.DEVNULL)
    right = c.tls("node/3")
    os.rename(right, right + "-right")
    shutil.copytree(os.path.join(other, "node-3"), right)
    for node in c.nodes.values():
        node.start()
    one, two, three = c.nodes.values()
    waits_for(one, [three], why="certificate")
    in_log(three, [one, two], why="certificate")
    three.kill()
    shutil.rmtree(right)
    os.rename(right + "-right", right)
    three.start()
    c.wait_leader()
    for node in c.nodes.values():
        node.process.end()
        shutil.rmtree(node.data)


def main(t):
    certificate_of_another_ca_blocks_bootstrap(t)
    c = fresh(t)
    wiped_nodes_do_not_bootstrap_again(c)
    bootstrap_can_be_forced(c)


if __name__ == "__main__":
    run_case(main)
