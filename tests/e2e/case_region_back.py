#!/usr/bin/python3
"""A region comes back after the other one took over.  Its cluster has lower tokens, gets no client back, and ends as
soon as it hears of the new one.  Its machines follow that, then the lead goes home, and no lock is lost."""
# seconds: 35
# sanitized: no
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case, wait_for  # noqa: E402
from machines import Machines  # noqa: E402
from regions import FIRST, SECOND, Regions  # noqa: E402
from typist import commands, roles  # noqa: E402

TAKE_OVER = "holdfast cluster take-over --yes --wait 0"
LOCK = "(set -C; echo mine >/locks/%s)"


def take_over(regions):
    """What to type on the machines of the first region, when they are back."""
    regions.kill_nodes(["a", "b"])
    regions.refused("w1", TAKE_OVER, 1, "c:7100", "systemctl stop holdfastd")
    regions.kill_nodes(["c"])
    regions.links(drop=1)
    return commands(regions.type("w1", TAKE_OVER))[1]


def two_clusters(regions):
    """The old one runs again, cut off: a term that begins now has the tokens of now."""
    for host in FIRST:
        regions.type(host, "systemctl start holdfastd")
    for host in ("a", "w1"):
        regions.type(host, f"until {LOCK % 'job'} 2>/dev/null; do sleep 0.1; done; "
                           "echo renew 10m >>/locks/job")
    check(regions.token("w1", "job") > regions.token("a", "job"), "the old cluster has higher tokens")


def nobody_goes_back(regions):
    """The new cluster is away for a while, and the old one can be reached."""
    regions.type("w1", "systemctl stop holdfastd")
    regions.links()
    regions.type("a", LOCK % "old")
    regions.type("w1", f"timeout 3 bash -c '{LOCK % 'new'}'", 124)
    regions.type("a", "holdfast show new", 66)
    regions.type("w1", "systemctl start holdfastd")


def old_cluster_ends(regions):
    for host in FIRST:
        wait_for(f"the end of the old node on {host}", 60, lambda host=host: regions.type(
            host, "kill -0 $(cat /run/holdfastd.pid) 2>/dev/null && echo runs || :") == "", 0.2)
        regions.refused(host, "systemctl start holdfastd", 1, "holdfast cluster join", "exit status 3")


def go_home(regions):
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
        two_clusters(regions)
        nobody_goes_back(regions)
        old_cluster_ends(regions)
        for host in FIRST:
            regions.type(host, join)
        equal(roles(regions, "w1"), {1: "standby", 2: "standby", 3: "voter", 5: "standby"}, "roles after the return")
        go_home(regions)


if __name__ == "__main__":
    run_case(main)
