"""A job ends before the next grant if a call that can end its lock gets no result."""
import contextlib
import itertools
import os
import signal
import subprocess
import sys

from cluster import wait_for
from races import EXCL, attempt, check_all, paused_supervisor, racing

# seconds: 55
OPTIONS = None
TTL_MS = 3500  # Less than the watchdog allows a daemon that has announced no deadline.
# The worker is a separate process, because even SIGKILL does not end the call.
HOLDER = """import fcntl, os, signal, subprocess, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
fd = os.open(sys.argv[1], os.O_CREAT | os.O_EXCL | os.O_RDWR)
%s
print(subprocess.Popen(["sleep", "600"], stdout=subprocess.DEVNULL).pid, flush=True)
input()
try:
    %s
finally:
    print(flush=True)
    time.sleep(600)
"""
TRY = "fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)"
# The preparation, and the call that gets no result.
CALLS = {
    # During the sleep, a heartbeat withdraws the deadline of the first lease.
    "first renew": (f"{TRY}; time.sleep({TTL_MS / 4000})", 'os.write(fd, b"renew")'),
    "flock": ("", TRY),
    "flock after reopening": ("os.close(fd); fd = os.open(sys.argv[1], os.O_RDWR)", TRY),
    # Under an ordinary name, the lease would become a file.
    "rename": ("", 'os.rename(sys.argv[1], sys.argv[1] + ".lock")'),
}


@contextlib.contextmanager
def calling(host, call, start):
    """Start a job whose call waits in the gate.  Yield the PID of its worker, and the thread that awaits the call."""
    def proceed():
        holder.stdin.write(b"\n")
        holder.stdout.readline()

    with subprocess.Popen([sys.executable, "-c", HOLDER % CALLS[call], host.path("job")], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0, start_new_session=True) as holder:
        try:
            worker = int(holder.stdout.readline())
            yield worker, start(proceed)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(holder.pid, signal.SIGKILL)


def was_killed(pid):
    """A process with a pending SIGKILL counts, because it may still wait for a CPU."""
    try:
        with open(f"/proc/{pid}/status", encoding="utf-8") as f:
            status = dict(line.split(":", 1) for line in f)
    except (FileNotFoundError, ProcessLookupError):
        return True
    return status["State"].split()[0] in "ZX" or bool(int(status["ShdPnd"], 16) & 1 << signal.SIGKILL - 1)


def test_job_gets_no_grace_period_when_the_mount_gives_up_its_lock():
    def check(call, start):
        a, b = race.hosts()
        with calling(a, call, start) as (worker, thread):
            thread.returned()
            race.gate.release()
            wait_for(lambda: attempt(b.flock, "job") == "ok")
            wait_for(lambda: attempt(b.flock, "job.lock") == "ok")
            assert was_killed(worker), "the job still runs after the next grant"

    with racing("lost=TERM,grace=10m,timeout=3s", "") as race:
        check_all(check, itertools.product(CALLS, (race.gate.start_held, race.gate.start_applied)))


def test_lease_that_expires_before_its_call_times_out_is_logged_once():
    def check(call):
        a, _ = race.hosts()
        with calling(a, call, race.gate.start_held) as (_, thread):
            thread.returned()
            race.gate.release()
            race.settle()
            n_lines = race.mounts[0].process.text().count(f'lost" path="{a.lock_name("job")}"')
            assert n_lines == 1, n_lines

    with racing(f"lost=TERM,grace=10m,ttl={TTL_MS}ms,timeout={TTL_MS + 1000}ms", "") as race, \
            paused_supervisor(race.mounts[0]):
        check_all(check, zip(("flock", "rename")))


def test_job_ends_before_its_new_lease_if_the_daemon_hangs_or_crashes():
    def check(fault):
        with racing(f"lost=KILL,ttl={TTL_MS}ms,session_ttl=10m,timeout=10m", "") as race:
            a, b = race.hosts()
            daemon = race.mounts[0].daemon()
            with calling(a, "first renew", race.gate.start_applied) as (worker, _):
                race.gate.partition()
                os.kill(daemon, fault)
                wait_for(lambda: attempt(b.open, "job", EXCL) == "ok")
                assert was_killed(worker), "the job still runs after the next grant"

    check_all(check, zip((signal.SIGSTOP, signal.SIGKILL)))
