#!/usr/bin/python3
"""After a region is lost, the other takes over with one command, which the test kills at every step.  No lock has two
holders, and no state that the standbys had replicated is lost."""
# seconds: 35
# sanitized: no
import os

from cluster import check, equal, run_case
from machines import Machines
from regions import FIRST, SECOND, Regions
from typist import commands, roles

TAKE_OVER = "holdfast cluster take-over --yes --wait 3s"
# Pauses a take-over between the restore and its last check of the other nodes, until /tmp/resume exists.
PAUSING_NODE = """#!/bin/sh
case "$1" in --restore) ;; *) exec %(program)s "$@" ;; esac
%(program)s "$@" || exit
touch /tmp/paused
until [ -e /tmp/resume ]; do sleep 0.1; done
"""
RUN = """holdfast run --ttl 2s /locks/held -- sh -c 'echo $HOLDFAST_TOKEN >token; exec sleep 1000'; echo $? >ended"""
DATA = "/var/lib/holdfast/node"
# A take-over changes two files and then moves the data by a series of renames.  Each attempt gets one rename further,
# and the last attempts complete the remaining steps.
AT_EACH_STEP = """
n=3
until LD_PRELOAD=%s DEATHIO_RENAME=$n %s 2>>log; do
    if ls -d %s/new-cluster.* >/dev/null 2>&1; then n=1; else n=$((n + 1)); fi
    [ $((tries += 1)) -lt 40 ] || { cat log; exit 1; }
done
[ "$tries" -gt 10 ]
"""


def main(t):
    with Machines(t, FIRST + SECOND) as machines:
        regions = Regions(t, machines)
        regions.found()
        regions.type("w2", f"({RUN}) >/dev/null 2>&1 </dev/null & until [ -s token ]; do sleep 0.02; done")
        regions.lock("a", "long")
        long = regions.token("a", "long")
        regions.kill_nodes(FIRST)

        # A take-over stops the local node.  Simulate a concurrent take-over on w2.
        program = regions.type("w1", "command -v holdfastd").strip()
        machines["w1"].write("/opt/pausing/holdfastd", PAUSING_NODE % {"program": program}, 0o755)
        with open(os.path.join(t.directory, "begun"), "w+") as output:
            begun = machines["w1"].run(f"PATH=/opt/pausing:$PATH {TAKE_OVER}", output)
            regions.type("w1", "until [ -e /tmp/paused ]; do sleep 0.1; done")
            regions.type("w2", "systemctl stop holdfastd")
            regions.type("w1", "touch /tmp/resume")
            equal(begun.wait(60), 1, "exit status")
            output.seek(0)
            check("w2:7100" in output.read(), "the output does not name w2:7100")
        regions.type("w2", "systemctl start holdfastd")
        regions.type("w1", f"holdfast cluster take-over --yes --wait 10m & "
                           f"until [ -e {DATA}/new-cluster/meta.db ]; do sleep 0.1; done; kill -9 $!")
        node = regions.type("w2", "cat /run/holdfastd.pid")
        regions.refused("w2", "echo no | holdfast cluster take-over", 1, "node 1", "a:7100")
        regions.type("w2", f"kill -0 {node} && [ ! -e {DATA}/new-cluster ]")  # Nothing was changed.
        deadly = machines["w1"].copy(t.program("deathio.so"), "/usr/local/lib")
        said = regions.type("w1", AT_EACH_STEP % (deadly, TAKE_OVER, DATA))
        equal(regions.type("w2", "cat ended"), "79\n", "exit status of 'holdfast run', whose lock is free now")
        regions.type("w1", "set -C; echo mine >/locks/held")
        equal(regions.token("w1", "long"), long, "token of a surviving lease")
        check(regions.token("w1", "held") > int(regions.type("w2", "cat token")), "the token of a lock went down")

        regions.type("w2", commands(said)[0])
        equal(roles(regions, "w2"), {3: "voter", 4: "standby"}, "roles")
        regions.type("w2", "set -C; echo mine >/locks/held", 1)
        equal(regions.type("w1", f"ls {DATA} | grep cluster || :"), "", "left in the data directory")


if __name__ == "__main__":
    run_case(main)
