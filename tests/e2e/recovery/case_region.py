#!/usr/bin/python3
"""Standbys in a region 200 ms away do not vote, keep up under load, serve their mounts, and do not delay the voters
during a partition.  A take-over from a working cluster is refused."""
# seconds: 25
# sanitized: no
from cluster import equal, run_case, wait_for
from machines import Machines
from regions import FAR, FIRST, SECOND, Regions

CHANGES = "mkdir -p /locks/%s/{1..500}"


def main(t):
    with Machines(t, FIRST + SECOND) as machines:
        regions = Regions(t, machines)
        regions.found()
        regions.links(**FAR)
        regions.type("a", CHANGES % "far")
        regions.wait_replicated()
        regions.lock("w1", "job")
        regions.refused("a", "set -C; echo mine >/locks/job", 1, "cannot overwrite")
        regions.refused("w1", "holdfast cluster take-over --yes", 1, "holdfast leader transfer")

        regions.links(drop=1)
        regions.type("a", CHANGES % "cut")
        wait_for("what was not sent to show", 60, lambda: regions.members("a")["w1"]["behind_ms"] > 0, 0.2)
        regions.links(**FAR)
        regions.wait_replicated()
        equal(regions.type("w2", "ls /locks/cut | wc -l"), "500\n", "directories as the standby's mount shows them")


if __name__ == "__main__":
    run_case(main)
