#!/usr/bin/python3
"""A region returns after a take-over.  Its old cluster has lower tokens, regains no client, and stops when it learns of
the new cluster.  Its machines then join the new cluster and take back the leadership without losing a lock."""
# seconds: 35
# sanitized: no
import re

from cluster import check, equal, run_case, wait_for
from machines import Machines
from regions import FIRST, SECOND, Regions
from typist import commands, roles

TAKE_OVER = "holdfast cluster take-over --yes --wait 0"
LOCK = "(set -C; echo mine >/locks/%s)"


def take_over(regions):
    """Take over, and return the command to run on the first region's machines when they return."""
    regions.kill_nodes(["a", "b"])
    regions.refused("w1", TAKE_OVER, 1, "c:7100", "systemctl stop holdfastd")
    # A voter is alive even if it is paused and only its Raft port is reachable.
    regions.type("c", "kill -STOP $(cat /run/holdfastd.pid); nft 'add table ip t; add chain ip t c "
                      "{ type filter hook input priority 0; }; add rule ip t c tcp dport 7100 drop'")
    regions.refused("w1", TAKE_OVER, 1, "c:7000 accepts connections")
    regions.type("c", "nft delete table ip t")
    regions.kill_nodes(["c"])
    regions.links(drop=1)
    return commands(regions.type("w1", TAKE_OVER))[1]


def old_cluster_has_lower_tokens(regions):
    """Restart the old cluster behind a partition.  A new term derives its tokens from the current time."""
    for host in FIRST:
        regions.type(host, "systemctl start holdfastd")
    for host in ("a", "w1"):
        regions.type(host, f"until {LOCK % 'job'} 2>/dev/null; do sleep 0.1; done; "
                           "echo renew 10m >>/locks/job")
    check(regions.token("w1", "job") > regions.token("a", "job"), "the old cluster has higher tokens")


def no_client_returns_to_the_old_cluster(regions):
    """Clients do not use the reachable old cluster, even while the new one is down."""
    regions.type("w1", "systemctl stop holdfastd")
    regions.links()
    regions.type("a", LOCK % "old")
    regions.type("w1", f"timeout 3 bash -c '{LOCK % 'new'}'", 124)
    regions.type("a", "holdfast show new", 66)
    regions.type("w1", "systemctl start holdfastd")


def old_cluster_stops(regions):
    for host in FIRST:
        wait_for(f"the end of the old node on {host}", 60, lambda host=host: regions.type(
            host, "kill -0 $(cat /run/holdfastd.pid) 2>/dev/null && echo runs || :") == "", 0.2)
        regions.refused(host, "systemctl start holdfastd", 1, "holdfast cluster join", "exit status 3")


def failback_keeps_locks(regions):
    job = regions.token("a", "job")
    regions.type("w1", f"holdfast renew job --token {job} --ttl 10m")
    regions.type("a", """set -e
        for id in 1 2 5; do holdfast member promote $id; done
        holdfast leader transfer 1
        holdfast member demote 3""")
    equal(roles(regions, "a"), {1: "voter", 2: "voter", 3: "standby", 5: "voter"}, "roles at home")
    equal(regions.token("b", "job"), job, "token of a lock that is kept")
    check(re.search(r"^standby\D+3\b", regions.type("a", "holdfast status"), re.M),
          "status tells nothing of the standby")


def main(t):
    with Machines(t, FIRST + SECOND) as machines:
        regions = Regions(t, machines)
        regions.found()
        join = take_over(regions)
        old_cluster_has_lower_tokens(regions)
        no_client_returns_to_the_old_cluster(regions)
        old_cluster_stops(regions)
        for host in FIRST:
            regions.type(host, join)
        equal(roles(regions, "w1"), {1: "standby", 2: "standby", 3: "voter", 5: "standby"}, "roles after the return")
        failback_keeps_locks(regions)


if __name__ == "__main__":
    run_case(main)
