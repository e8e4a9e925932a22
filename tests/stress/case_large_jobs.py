#!/usr/bin/python3
"""On a partitioned host, thousands of processes that ignore SIGTERM are killed before their lock is granted again."""
# seconds: 200
# sanitized: no
import fcntl
import os
import signal
import time
from pathlib import Path

import mountlib
from cluster import check, equal, run_case
from races import SHORT_SESSION, SHORT_TTL_MS, RequestGate, racing
from scheduling import give_service_weight
from stopping_jobs import Job, is_working, status_of

N_PROCESSES, GRACE_S = 6000, 8
OPTIONS = f"lost=TERM,grace={GRACE_S}s,{SHORT_SESSION}"
# The workers inherit a signal mask that blocks SIGTERM, unless the options of posix_spawn() replace it.
WORK = f"""
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
for _ in range({N_PROCESSES}):
    os.posix_spawnp('sleep', ['sleep', '600'], os.environ, %s)
stay('holder')"""
IGNORES_SIGTERM, OBEYS_SIGTERM = WORK % "", WORK % "setsigmask=[]"
# A child that shares the memory of its parent (CLONE_VM) starts ten times as fast as a program.
CLONE = f"""
import ctypes, mmap
libc, stacks = ctypes.CDLL(None), mmap.mmap(-1, {2 * N_PROCESSES} * 4096)
base = ctypes.addressof(ctypes.c_char.from_buffer(stacks))
def clone(i):
    assert libc.clone(libc.pause, ctypes.c_void_p(base + (i + 1) * 4096), 0x100 | signal.SIGCHLD, None) > 0
"""
# After its signal and a pause, the holder starts 4,000 processes a second.
GROWS_LATE = CLONE + f"""
with open('/proc/self/comm', 'w') as name:
    name.write('grower')
await_signal('holder')
begin = time.monotonic() + {GRACE_S - 1.2}
for i in range({N_PROCESSES}):
    if (early := begin + i / 4000 - time.monotonic()) > 0:
        time.sleep(early)
    if i == 100:
        report('growing')
    clone(i)
time.sleep(600)"""


class HostGate(RequestGate):
    """A partition also cuts off `holdfast run`, which has a connection of its own."""

    def admit(self, link, source, frame):
        return super().admit(link, source, frame) and not self.is_partitioned


def under_flock(work):
    return "flock('job')" + work


def under_run(work, grace_s=GRACE_S, prefix=()):
    run = [*prefix, mountlib.program("holdfast"), "run", f"--ttl={SHORT_TTL_MS}ms", f"--grace={grace_s}s"]
    return f"os.execvp({run[0]!r}, [*{run}, path('job'), '--', *sys.orig_argv[:-1], {work!r}])"


def partition(job):
    job.race.gate.partition()


def suspend_run(job):
    job.root.send_signal(signal.SIGSTOP)


def job_ends_before_the_next_grant(job, fault, n_workers=N_PROCESSES):
    def take():
        fcntl.flock(job.other.open("job", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
        return sum(map(is_working, [*reversed(workers), holder]))  # The youngest process is killed last.

    holder = job.pid("holder")
    workers = Path(f"/proc/{holder}/task/{holder}/children").read_text().split()
    equal(len(workers), n_workers, "the number of workers")
    taker = job.race.queue(take)
    fault(job)
    equal(taker.returned(), 0, "the number of processes that run at the next grant")


def exited_workers_do_not_shorten_the_grace_period(job, fault):
    fault(job)
    job.wait_signaled("holder")
    start = time.monotonic()
    job.wait_exited("holder")
    seconds = time.monotonic() - start
    check(seconds > GRACE_S * 3 / 4, f"the holder was killed {seconds:.1f} s after its signal")


def job_that_grows_after_a_foreign_process_ends_before_the_next_grant():
    """Without CAP_KILL, `run` cannot signal the first child, so its guard takes over the renewals."""
    work = ("pid = start('os.setuid(65534); signal.sigwait([signal.SIGUSR1])'); await_signal('idle')\n"
            "os.seteuid(65534); os.kill(pid, signal.SIGUSR1); os.seteuid(0); os.wait()"
            f"{CLONE}for i in range({2 * N_PROCESSES}): clone(i)\nstay('holder')")
    code = under_run(work, 3 * GRACE_S, ("setpriv", "--bounding-set=-kill", "--inh-caps=-kill"))
    with racing(OPTIONS, "", gate_class=HostGate) as race, Job(race, code) as job:
        job.pid("idle")
        partition(job)
        job_ends_before_the_next_grant(job, partition, 2 * N_PROCESSES)


def job_that_grows_in_its_last_second_ends_before_the_next_grant(job, fault):
    def take():
        fcntl.flock(job.other.open("job", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
        pids = filter(str.isdigit, reversed(os.listdir("/proc")))
        return sum(status_of(pid).get("Name") == "\tgrower" and is_working(pid) for pid in pids)

    taker = job.race.queue(take)
    fault(job)
    equal(taker.returned(), 0, "the number of processes that run at the next grant")
    check("growing" in job.pids(), "the job was killed before it grew")


def main(t):
    t.need_fuse()
    mountlib.BUILD = t.build
    job_that_grows_after_a_foreign_process_ends_before_the_next_grant()
    for lock, fault in (under_flock, partition), (under_run, partition), (under_run, suspend_run):
        for test, work in ((job_ends_before_the_next_grant, IGNORES_SIGTERM),
                           (exited_workers_do_not_shorten_the_grace_period, OBEYS_SIGTERM),
                           (job_that_grows_in_its_last_second_ends_before_the_next_grant, GROWS_LATE)):
            print(test.__name__, lock.__name__, fault.__name__, flush=True)
            with racing(OPTIONS, "", gate_class=HostGate) as race, Job(race, lock(work)) as job:
                give_service_weight(race.mounts[0].daemon(), race.mounts[0].process.pid)
                job.pid("holder")
                test(job, fault)


if __name__ == "__main__":
    run_case(main)
