#!/usr/bin/python3
"""A leader with a hung disk gives way, and every check names it.  A follower with an older disk is repaired."""
# seconds: 20
# sanitized: no
import http.client
import os
import shutil
from pathlib import Path

from cluster import check, equal, run_case, wait_for
from gateway import Events, Gateway


def start(t, node):
    node.http, node.hang = f"127.0.0.1:{t.free_port('127.0.0.1')}", Path(t.directory, f"hang{node.id}")
    node.start(options=["--http", node.http],
               env={"LD_PRELOAD": t.program("failio.so"), "FAILIO_DIR": node.data, "FAILIO_CALL": "sync",
                    "FAILIO_AFTER": "0", "FAILIO_FILE": str(node.hang), "FAILIO_HANG": "1"})


def get(node, path):
    connection = http.client.HTTPConnection(node.http, timeout=60)
    connection.request("GET", path)
    response = connection.getresponse()
    return response.status, response.read().decode()


def hung_leader_gives_way_and_is_named(c):
    gateway = Gateway(c).wait_ready()
    sick = c.wait_leader()
    sick.hang.touch()
    c.cli("acquire", "during", "--ttl", "10m")
    leader = wait_for("another leader", 60, lambda: (node := c.leader()) is not sick and node)
    wait_for("/readyz", 60, lambda: "disk has stalled" in get(sick, "/readyz")[1])
    equal(get(sick, "/readyz")[0], 503, "the status of /readyz")
    check('holdfast_node_health{state="stalled"} 1' in get(sick, "/metrics")[1], "the metric does not show the disk")
    wait_for("member list", 60, lambda: [(m["id"], m["health"]) for m in c.cli_json("member", "list")["members"]
                                         if m["health"] != "ok"] == [(sick.id, "stalled")])
    for command in ("status", "--check"), ("doctor",):
        done = c.cli(*command, "--timeout", "60s", ok=False)
        check(done.returncode != 0 and "disk has stalled" in " ".join(done.stdout.split()), f"{command}: {done}")
    equal(c.cli("member", "check", leader.id, "--timeout", "60s", ok=False).returncode, 1, "member check")
    c.cli("member", "check", sick.id)
    events = Events(gateway, "/events")
    wait_for("the web UI's data", 60, lambda: "stalled" in str(events.until("cluster")))
    events.close()
    sick.hang.unlink()
    wait_for("the recovery", 60, lambda: get(sick, "/readyz")[0] == 200)


def reverted_follower_is_repaired_and_reported(t, c):
    leader, node = c.wait_leader(), c.followers()[0]
    node.kill()
    shutil.copytree(node.data, node.data + ".old", ignore=shutil.ignore_patterns("*.sock"))
    start(t, node)
    c.cli("acquire", "later", "--ttl", "10m")
    wait_for("the follower to store the lease", 60,
             lambda: len({m["match_index"] for m in c.cli_json("member", "list")["members"]}) == 1)
    node.kill()
    shutil.rmtree(node.data)
    os.rename(node.data + ".old", node.data)
    start(t, node)
    c.wait_digests_equal()
    check("holdfast_node_followers_reverted_total 1" in get(leader, "/metrics")[1], "the loss was not counted")
    check("has lost log entries" in leader.process.text(), "the loss was not logged")


def main(t):
    c = t.cluster(3, options=["--election-timeout-ms", "2000"])  # A busy host must not cause an election.
    for node in c.nodes.values():
        start(t, node)
    hung_leader_gives_way_and_is_named(c)
    reverted_follower_is_repaired_and_reported(t, c)


if __name__ == "__main__":
    run_case(main)
