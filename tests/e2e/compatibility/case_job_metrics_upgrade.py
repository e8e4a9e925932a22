#!/usr/bin/python3
"""An upgrade from the previous release, a rollback and a second upgrade keep every job's history and metrics."""
# seconds: 15
# released: yes
import os

import released
from cluster import Cluster, Test, check, equal, run_case, wait_for
from history_records import records
from simulated_time import job_metrics, run_job

N_JOBS = 300  # All belong to one user and have run once, as cron jobs have on their first day.
FAMILIES = 4  # The series of each job in job_metrics().


def main(t: Test) -> None:
    address, names = f"127.0.0.1:{t.free_port('127.0.0.1')}", []
    new = t.cluster(1, options=("--http", address))
    old = released.with_programs(new, released.programs())
    node = released.start_node(old, new.nodes[1])
    old.wait_leader()

    def run(version: Cluster, name: str, status: int = 0, at_least: str = "") -> None:
        run_job(version, name, status, at_least)
        names.append(name)

    def metrics() -> dict[str, str]:
        records(old, "none")  # A query waits until the node has stored its records.
        return job_metrics(address)

    def replace_node(version: Cluster, step: str) -> None:
        before = metrics()
        equal(len(before), FAMILIES * len(set(names)), f"the number of series before the {step}")
        equal(node.process.end(), 0, "the exit status of the node")
        released.hold_level(new)
        # The node could otherwise hide the loss of the file, by rebuilding it from the Raft log.
        with open(os.path.join(node.data, "history.db"), "rb") as file:
            released.start_node(version, node)
            version.wait_leader()
            after = wait_for(f"the metrics after the {step}", 60, metrics)
            check(os.fstat(file.fileno()).st_nlink == 1, f"the {step} has replaced history.db")
        equal(len(after), len(before), f"the number of series after the {step}")
        for series, value in before.items():
            check(abs(float(after[series]) - float(value)) < 1, f"the {step} has changed {series}")
        for name in names[0], names[-1]:
            equal(len(records(old, name)), names.count(name), f"the runs of {name} after the {step}")

    for i in range(N_JOBS):
        run(old, f"cron/{i}", int(i % 50 == 0))
    for _ in range(3):
        run(old, "scheduled", at_least="100ms")
    replace_node(new, "upgrade")
    run(new, "after-upgrade")
    replace_node(old, "rollback")
    run(old, "cron/0")
    run(old, "after-rollback")
    replace_node(new, "second upgrade")


if __name__ == "__main__":
    run_case(main)
