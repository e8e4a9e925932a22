"""A lock that expires between two daemons causes one `lost=` signal, although both processes of the mount see it."""
import contextlib
import os
import signal
import subprocess
import sys

from cluster import wait_for
from mountlib import BUILD, Mount, is_running
from races import SHORT_TTL_MS, attempt, check_all, paused_supervisor, racing
from stopping_jobs import Job

# seconds: 30
OPTIONS = None
# The holder accepts one signal.  On request, it reports whether a second one is pending.
HOLDER = """import fcntl, os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGURG])
%s
print("locked", flush=True)
signal.sigwait([signal.SIGURG])
print("signaled", flush=True)
input()
print("twice" if signal.sigpending() else "once", flush=True)
"""
FLOCK = "fcntl.flock(os.open(sys.argv[1], os.O_CREAT), fcntl.LOCK_EX)"
LEASE = "os.open(sys.argv[1], os.O_CREAT | os.O_EXCL)"


class CrashingMount(Mount):
    """A mount whose daemon crashes when it logs a signal that it has sent."""

    def argv(self):
        # AddressSanitizer would turn the crash into an exit, after which the supervisor starts no daemon.
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0:handle_abort=0"
        return ["env", f"LD_PRELOAD={BUILD}/tests/e2e/deathio.so", f"ASAN_OPTIONS={asan}",
                "DEATHIO_WRITE=signaling the holder of a lost lock", *super().argv()]


def check_signaled_once(options, acquire):
    with racing("lost=URG,grace=500ms," + options, "") as race, Job(race, acquire + "; stay('holder')") as job:
        mount = race.mounts[0]
        holder, daemon = job.pid("holder"), mount.daemon()
        mount.process.freeze()
        try:
            os.kill(daemon, signal.SIGKILL)
            wait_for(lambda: not is_running(daemon))
            wait_for(lambda: attempt(job.other.flock, "job") == "ok")
        finally:
            mount.process.cont()
        job.wait_exited("holder")
        job.wait_lost("job")
        race.settle()
        # Read the log, because the kernel merges signals that arrive together.
        assert mount.process.text().count(f"pid={holder} signal={signal.SIGURG:d} result=0") == 1


def test_session_that_expires_between_daemons_causes_one_signal():
    check_signaled_once(f"session_ttl={SHORT_TTL_MS}ms", "flock('job')")


def test_lease_that_expires_between_daemons_causes_one_signal():
    check_signaled_once(f"ttl={SHORT_TTL_MS}ms", "lease('job')")


def check_crash_after_signal(options, acquire):
    with racing("lost=URG,grace=10m," + options, "", mount_class=CrashingMount) as race, \
            contextlib.ExitStack() as stack:
        mount = race.mounts[0]
        mount.cluster.test.faults = True
        with paused_supervisor(mount):
            daemon = mount.daemon()
            holder = stack.enter_context(subprocess.Popen([sys.executable, "-c", HOLDER % acquire, mount.path("job")],
                                                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            stack.callback(holder.kill)
            assert holder.stdout.readline() == "locked\n"
            race.gate.partition()
            assert holder.stdout.readline() == "signaled\n"
            wait_for(lambda: not is_running(daemon))
        wait_for(lambda: 'lost" path="job"' in mount.process.text())  # The next daemon logs this after its signals.
        assert mount.daemon() not in (daemon, None)
        report, _ = holder.communicate("\n")
        assert report == "once\n", (report, holder.returncode)


def test_daemon_that_crashes_after_a_signal_causes_no_second_one():
    check_all(check_crash_after_signal, ((f"session_ttl={SHORT_TTL_MS}ms", FLOCK), (f"ttl={SHORT_TTL_MS}ms", LEASE)))
