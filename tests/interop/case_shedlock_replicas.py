#!/usr/bin/python3
"""Three Java replicas with skewed clocks run a task once in each of 20 periods, despite three kinds of crash.

A replica, a gateway and the leader are each killed during a run.  The periods last 10 s, so that a delay of several
seconds does not change the result."""
# seconds: 230
# sanitized: no
import re
from pathlib import Path

import shedlock
from cluster import Process, check, equal, run_case, wait_for
from gateway import PATIENT, Gateway

SKEWS_MS = [750, 0, -750]
PERIODS = 20
LIMIT_S = 90


def periods(replica, result="ran|skipped"):
    return [int(period) for period in re.findall(rf"^(?:{result}) (\d+)$", replica.text(), re.M)]


def main(t):
    java = shedlock.build(t)
    cluster = t.cluster(3).start()
    gateways = [Gateway(cluster, name, PATIENT).wait_ready() for name in "12"]
    env = {"HOLDFAST_URL": ",".join(f"http://{gateway.host}:{gateway.port}" for gateway in gateways)}
    replicas = [Process(t, f"replica{skew}", [*java, "Replica", str(skew), t.directory], env) for skew in SKEWS_MS]
    survivors = list(replicas)

    def runners(period):
        return [replica for replica in replicas if period in periods(replica, "ran")]

    def kill_replica(runner):
        runner.kill()
        survivors.remove(runner)

    def kill_other_gateway(_):
        gateways[0].start().wait_ready()
        gateways[1].process.kill()

    wait_for("the first attempt of each replica", LIMIT_S, lambda: all(map(periods, replicas)))
    first = max(periods(replica)[-1] for replica in replicas) + 1
    # Both gateways are killed in turn, so that every replica loses the one that it uses.
    faults = {first + 3: lambda _: gateways[0].process.kill(), first + 7: lambda _: cluster.wait_leader().kill(),
              first + 11: kill_other_gateway, first + 15: kill_replica}
    for period in faults:
        Path(t.directory, f"hold-{period}").touch()
    for period in range(first, first + PERIODS):
        label = f"period {period - first + 1}"
        runner = wait_for(f"a run in {label}", LIMIT_S, lambda: runners(period))[0]
        if period in faults:
            faults[period](runner)
            Path(t.directory, f"hold-{period}").unlink()
        wait_for(f"all attempts in {label}", LIMIT_S, lambda: all(period in periods(replica) for replica in survivors))
        equal(len(runners(period)), 1, f"the number of runs in {label}")
    for replica in survivors:
        check(replica.alive(), f"{replica.name} has exited")
        replica.kill()


if __name__ == "__main__":
    run_case(main)
