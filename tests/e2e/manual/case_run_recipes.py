#!/usr/bin/python3
"""The recipes of docs/guides/run.md run jobs from two mounts in the documented order."""
# seconds: 8
import itertools
import os
import tempfile
from pathlib import Path

import pages
from cluster import Mount, Process, Test, equal, run_case, wait_for
from programs import ROOT

GUIDE = "docs/guides/run.md"
SECTION = Path(ROOT, GUIDE).read_text().partition("\n## Recipes\n")[2].partition("\n## ")[0]
NEWEST, URGENT, LOW, WEIGHTED = "".join(block.text for block in pages.blocks(GUIDE, SECTION)).splitlines()
WORK = '#!/bin/sh\necho "$JOB" >>started\nuntil [ -e "$JOB.finish" ]; do sleep 0.05; done\n'


class Jobs:
    """Starts jobs on alternating mounts.  Each job records its start, and works until finish() is called."""

    def __init__(self, t: Test, mounts: list[Mount]) -> None:
        self.t = t
        self.observer = mounts[0]
        self.mounts = itertools.cycle(mounts)
        self.processes: dict[str, Process] = {}
        self.directory = Path(tempfile.mkdtemp(dir=t.directory))
        (self.directory / "started").touch()
        (self.directory / "work").write_text(WORK)
        (self.directory / "work").chmod(0o755)

    def started(self) -> list[str]:
        return (self.directory / "started").read_text().split()

    def waiters(self, lock: str) -> int:
        return int(self.observer.read(lock)["waiters"])

    def spawn(self, name: str, recipe: str) -> None:
        mount = next(self.mounts)
        # The long TTL keeps a slow host from losing a lock.
        command = recipe.replace("/locks/", f"{mount.dir}/").replace("holdfast run", "holdfast run --ttl 10m")
        env = {"JOB": name, "HOLDFAST_MOUNT": mount.dir,
               "PATH": f"{os.path.dirname(self.t.program('holdfast'))}:{os.environ['PATH']}"}
        argv = ["env", "-C", str(self.directory), "bash", "-c", f"exec {command}"]
        self.processes[name] = Process(self.t, name, argv, env)
        self.processes[name].expected = True

    def start(self, name: str, recipe: str) -> None:
        self.spawn(name, recipe)
        self.wait_started(name)

    def wait_started(self, name: str) -> None:
        wait_for(f"{name} to start", 60, lambda: name in self.started())

    def queue(self, name: str, recipe: str, lock: str) -> None:
        before = self.waiters(lock)
        self.spawn(name, recipe)
        wait_for(f"{name} to queue for {lock}", 60, lambda: self.waiters(lock) > before)

    def finish(self, *names: str) -> None:
        for name in names:
            (self.directory / f"{name}.finish").touch()
        for name in names:
            equal(self.processes.pop(name).wait(60), 0, f"the exit status of {name}")

    def expect_order(self, *names: str) -> None:
        self.finish(*self.processes)
        equal(self.started(), list(names), "the order of the jobs")


def weight(units: int) -> str:
    return WEIGHTED.replace("--count 3", f"--count {units}")


def only_the_newest_waiter_runs(jobs: Jobs) -> None:
    jobs.start("holder", NEWEST)
    for name in "first", "second", "third", "newest":
        jobs.queue(name, NEWEST, "site")
    jobs.expect_order("holder", "newest")


def previous_waiter_replaces_a_canceled_one(jobs: Jobs) -> None:
    jobs.start("holder", NEWEST)
    for name in "first", "second", "newest":
        jobs.queue(name, NEWEST, "site")
    jobs.processes.pop("newest").end()
    wait_for("the canceled job to leave the queue", 60, lambda: jobs.waiters("site") == 2)
    jobs.expect_order("holder", "second")


def urgent_jobs_overtake_all_but_one_low_job(jobs: Jobs) -> None:
    jobs.start("holder", URGENT)
    jobs.queue("low1", LOW, "db")
    for name in "low2", "low3":
        jobs.queue(name, LOW, "db.low")
    for name in "urgent1", "urgent2":
        jobs.queue(name, URGENT, "db")
    jobs.expect_order("holder", "low1", "urgent1", "urgent2", "low2", "low3")


def conflicting_weights_run_in_arrival_order(jobs: Jobs) -> None:
    jobs.start("eight", weight(8))
    for name, units in ("six", 6), ("seven", 7), ("three", 3):
        jobs.queue(name, weight(units), "mem/1")
    jobs.expect_order("eight", "six", "seven", "three")


def lighter_job_that_fits_overtakes_a_waiter(jobs: Jobs) -> None:
    jobs.start("six", weight(6))
    jobs.queue("three", WEIGHTED, "mem/1")
    jobs.start("two", weight(2))
    jobs.finish("six")
    jobs.wait_started("three")
    jobs.expect_order("six", "two", "three")


def main(t: Test) -> None:
    t.need_fuse()
    cluster = t.cluster(1).start()
    cluster.wait_files()
    mounts = [cluster.mount(name) for name in "ab"]
    for test in (only_the_newest_waiter_runs, previous_waiter_replaces_a_canceled_one,
                 urgent_jobs_overtake_all_but_one_low_job, conflicting_weights_run_in_arrival_order,
                 lighter_job_that_fits_overtakes_a_waiter):
        test(Jobs(t, mounts))


if __name__ == "__main__":
    run_case(main)
