#!/usr/bin/python3
"""All clients work with slow, hung and reverted disks.  The checks name the sick node, which can be replaced."""
# seconds: 50
# sanitized: no
import fcntl
import http.client
import itertools
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import check, equal, run_case, wait_for
from gateway import Events, Gateway


def start(t, node):
    node.http, node.hang = f"127.0.0.1:{t.free_port('127.0.0.1')}", Path(t.directory, f"hang{node.id}")
    node.start(options=["--http", node.http],
               env={"LD_PRELOAD": t.program("failio.so"), "FAILIO_DIR": node.data, "FAILIO_CALL": "sync",
                    "FAILIO_AFTER": "0", "FAILIO_FILE": str(node.hang), "FAILIO_HANG": "1",
                    "FAILIO_SLOW": f"{t.directory}/slow"})


def get(node, path):
    connection = http.client.HTTPConnection(node.http, timeout=60)
    connection.request("GET", path)
    response = connection.getresponse()
    return response.status, response.read().decode()


class Clients:
    """One client on each path to the cluster."""

    def __init__(self, c):
        self.c, self.gateway = c, Gateway(c).wait_ready()
        self.mount = c.mount("a", options="timeout=60s,session_ttl=10m")
        self.numbers = itertools.count()

    def run(self, *words):
        subprocess.run([self.c.test.program("holdfast"), "run", "--wait", "60s", "--ttl", "10m", *words, "--", "true"],
                       check=True, timeout=120)

    def flock(self, name):
        with open(self.mount.path(name), "a") as f:
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def all_lock(self):
        paths = (self.flock,
                 lambda name: self.run(self.mount.path(name)),
                 lambda name: self.run("--at-least", "10m", self.mount.path(name)),
                 lambda name: self.run("--cluster", self.c.addresses(), name),
                 lambda name: equal(self.gateway.acquire(name, "owner").status, 200, "the status of the acquire"))
        with ThreadPoolExecutor(len(paths)) as pool:
            for call in [pool.submit(path, f"lock{next(self.numbers)}") for path in paths]:
                call.result()


def slow_commits_fail_no_client(t, clients):
    """Each commit takes longer than a client waits before it searches for another leader."""
    slow = Path(t.directory, "slow")
    slow.write_bytes(bytes(800))
    clients.all_lock()
    slow.unlink()


def hung_leader_gives_way_and_is_named(c, clients):
    sick = c.wait_leader()
    sick.hang.touch()
    clients.all_lock()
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
    events = Events(clients.gateway, "/events")
    wait_for("the web UI's data", 60, lambda: "stalled" in str(events.until("cluster")))
    events.close()
    clients.all_lock()
    sick.hang.unlink()
    wait_for("the recovery", 60, lambda: get(sick, "/readyz")[0] == 200)


def copy_disk(t, node):
    node.kill()
    shutil.copytree(node.data, node.data + ".old", ignore=shutil.ignore_patterns("*.sock"))
    start(t, node)


def revert_disk(t, node):
    node.kill()
    shutil.rmtree(node.data)
    os.rename(node.data + ".old", node.data)
    start(t, node)


def store_on_all(c, name):
    c.cli("acquire", name, "--ttl", "10m")
    wait_for("the followers to store the lease", 60,
             lambda: len({m["match_index"] for m in c.cli_json("member", "list")["members"]}) == 1)


def reverted_follower_is_repaired_and_reported(t, c, clients):
    leader, node = c.wait_leader(), c.followers()[0]
    copy_disk(t, node)
    store_on_all(c, "later")
    revert_disk(t, node)
    clients.all_lock()
    c.wait_digests_equal()
    check("holdfast_node_followers_reverted_total 1" in get(leader, "/metrics")[1], "the loss was not counted")
    check("has lost log entries" in leader.process.text(), "the loss was not logged")


def hung_follower_is_replaced(t, c):
    sick, new = c.followers()[0], c.add_node(4)
    new.joining = True
    start(t, new)
    new.wait_ready()
    sick.hang.touch()  # The leader has not yet noticed the fault when the command starts.
    c.cli("member", "replace", sick.id, new.member)
    sick.kill()
    voters = {m["id"] for m in c.cli_json("member", "list")["members"] if m["role"] == "voter"}
    equal(voters, set(c.nodes) - {sick.id}, "the voters")


def status_does_not_blame_the_node_with_the_complete_log(t, c):
    complete, (absent, reverted) = c.wait_leader(), c.followers()
    copy_disk(t, reverted)
    store_on_all(c, "newer")  # Otherwise the reverted node could win the election, and would then stop itself.
    absent.kill()
    c.cli("acquire", "forgotten", "--ttl", "10m")
    complete.process.freeze()
    revert_disk(t, reverted)
    start(t, absent)
    c.wait_leader()
    complete.process.cont()

    def problems():
        found = c.cli_json("status", "--check", "--timeout", "60s", ok=False)["problems"]
        return found if any(p["problem"] == "lost" for p in found) else None

    found = wait_for("a report of lost entries", 60, problems, 0.5)
    equal([p for p in found if p.get("node") == complete.id], [], "the problems of the correct node")


def main(t):
    t.need_fuse()
    c = t.cluster(3, options=["--election-timeout-ms", "2000"])  # A busy host must not cause an election.
    for node in c.nodes.values():
        start(t, node)
    c.wait_leader()
    clients = Clients(c)
    slow_commits_fail_no_client(t, clients)
    hung_leader_gives_way_and_is_named(c, clients)
    reverted_follower_is_repaired_and_reported(t, c, clients)
    clients.mount.unmount()
    clients.gateway.process.shut_down()
    hung_follower_is_replaced(t, c)
    status_does_not_blame_the_node_with_the_complete_log(t, c)


if __name__ == "__main__":
    run_case(main)
