"""A job ends before the next grant if the first `renew` of its locked file gets no result."""
import contextlib
import os
import signal
import subprocess
import sys
import time

from cluster import wait_for
from races import EXCL, attempt, check_all, racing

# seconds: 15
OPTIONS = None
TTL_MS = 3500  # Less than the watchdog allows a daemon that has announced no deadline.
# The worker is a separate process, because even SIGKILL does not end the write.
HOLDER = """import fcntl, os, signal, subprocess, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
fd = os.open(sys.argv[1], os.O_CREAT | os.O_EXCL | os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
print(subprocess.Popen(["sleep", "600"]).pid, flush=True)
input()
try:
    os.write(fd, b"renew")
finally:
    time.sleep(600)
"""


@contextlib.contextmanager
def renewing(host, start):
    """Start a job whose `renew` waits in the gate.  Yield the PID of its worker."""
    def renew():
        holder.stdin.write(b"\n")
        holder.wait()

    with subprocess.Popen([sys.executable, "-c", HOLDER, host.path("job")], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0, start_new_session=True) as holder:
        try:
            worker = int(holder.stdout.readline())
            time.sleep(TTL_MS / 1000 / 4)  # A heartbeat withdraws the deadline of the first lease.
            start(renew)
            yield worker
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
    def check(start):
        a, b = race.hosts()
        with renewing(a, start) as worker:
            wait_for(lambda: a.lock_name("job") in race.mounts[0].process.text())
            race.gate.release()
            wait_for(lambda: attempt(b.flock, "job") == "ok")
            assert was_killed(worker), "the job runs beside the next holder"

    with racing("lost=TERM,grace=10m,timeout=3s", "") as race:
        check_all(check, [(race.gate.start_held,), (race.gate.start_applied,)])


def test_job_ends_before_its_new_lease_if_the_daemon_hangs_or_crashes():
    def check(fault):
        with racing(f"lost=KILL,ttl={TTL_MS}ms,session_ttl=10m,timeout=10m", "") as race:
            a, b = race.hosts()
            daemon = race.mounts[0].daemon()
            with renewing(a, race.gate.start_applied) as worker:
                race.gate.partition()
                os.kill(daemon, fault)
                wait_for(lambda: attempt(b.open, "job", EXCL) == "ok")
                assert was_killed(worker), "the job runs beside the next holder"

    check_all(check, zip((signal.SIGSTOP, signal.SIGKILL)))
