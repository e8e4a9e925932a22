#!/usr/bin/python3
"""After a live upgrade from 0.7.0, a mount finishes the stops in progress and can stop the jobs that it inherits."""
# seconds: 20
# released: yes
import os
import time

import mountlib
import released
from cluster import check, equal, run_case, wait_for
from jobs import install
from races import SHORT_SESSION, WINDOW_S, attempt, racing
from stopping_jobs import break_lock, is_working, started, upgrade

EXITS = "worker(); await_signal('holder')"
JOBS = {"flock": f"flock('job'); {EXITS}", "lease": f"lease('job'); {EXITS}",
        "helper's lease": f"step('''lease('job')''', reaps=True); {EXITS}"}


def signaled_jobs_are_killed(race, upgrade_mount):
    with started(race, JOBS, "holder", "worker") as before, started(race, JOBS, "holder", "worker") as after:
        for job in before.values():
            break_lock(job, "job")
            job.wait_exited("holder")
            job.host.flock("barrier")  # Version 0.7.0 saves a stop only after it has sent the signals.
        upgrade_mount()
        for label, job in after.items():
            check(not job.is_signaled("worker"), f"{label}: the upgrade has signaled a job that has its lock")
            break_lock(job, "job")
        for job in *before.values(), *after.values():
            job.wait_exited("worker")


def lock_stays_held_until_its_job_has_exited(race, upgrade_mount):
    with started(race, {"flock": JOBS["flock"]}, "holder", "worker") as jobs:
        job = jobs["flock"]
        taker = job.queue_next_holder("job")
        race.gate.partition()
        job.wait_exited("holder")
        race.gate.reconnect()
        wait_for(lambda: attempt(race.settle) == "ok")
        upgrade_mount()
        job.host.flock("barrier")
        time.sleep(WINDOW_S)
        check(taker.is_alive(), "the lock was released during the grace period")
        check(is_working(job.pid("worker")), "the job was killed during the grace period")
        job.kill()
        equal(taker.returned(), [], "the processes that run at the next grant")


def main(t):
    class InstalledMount(mountlib.Mount):
        def argv(self):
            return [program, *super().argv()[1:]]

    def upgrade_mount():
        install(t.program("mount.holdfast"), program)
        upgrade(race.mounts[0])
        check(os.path.samefile(f"/proc/{race.mounts[0].daemon()}/exe", program), "the daemon was not upgraded")

    t.need_fuse()
    mountlib.BUILD = t.build
    program = os.path.join(t.directory, "mount.holdfast")
    for test, options in ((signaled_jobs_are_killed, "grace=5s"),
                          (lock_stays_held_until_its_job_has_exited, f"grace=10m,{SHORT_SESSION}")):
        install(os.path.join(released.programs(released.RELEASES["0.7.0"]), "mount.holdfast"), program)
        with racing("lost=TERM," + options, "", mount_class=InstalledMount) as race:
            test(race, upgrade_mount)


if __name__ == "__main__":
    run_case(main)
