"""A default mount is busy while it renews a lease, so umount(8) does not kill the lease's holder."""
import signal
import subprocess

from cluster import wait_for
from mountlib import Helper, is_mounted
from shipped_mount import ShippedMount

# seconds: 8
OPTIONS = None
LEASES = {"mkdir job.lock": "rmdir job.lock", "set -C; : >job; set +C; echo keep >job": "rm job"}


def at(m, command):
    return command.replace("job", m.path("job"))


def unmounts(m, *options):
    return subprocess.run(["umount", *options, m.dir], capture_output=True, check=False, timeout=60).returncode == 0


def test_busy_until_the_last_lease_is_released():
    with ShippedMount() as m, Helper(session=True) as shell:
        for acquire in LEASES:
            shell.ok(at(m, acquire))
        for release in LEASES.values():
            shell.refused(f"umount {m.dir}", "busy")
            shell.ok(at(m, release))
        wait_for(lambda: unmounts(m))  # The daemon's lookups for inotify also make the mount busy for a moment.
        m.process.check_exit()
        shell.ok("true")


def test_busy_after_a_restart_of_the_daemon():
    for acquire, release in LEASES.items():
        with ShippedMount() as m, Helper(session=True) as shell:
            shell.ok(at(m, acquire))
            for restart in m.kill_daemon, lambda: m.process.signal(signal.SIGUSR2):
                before = m.status()["restarts"]
                restart()
                wait_for(lambda: m.status()["restarts"] != before)
                shell.refused(f"umount {m.dir}", "busy")
            shell.ok(at(m, release))
            wait_for(lambda: unmounts(m))


def test_not_busy_without_renewals():
    """The holder of a plain lease renews it itself, and a lock file is not renewed after its holder was killed."""
    with ShippedMount() as m, Helper(session=True) as shell:
        shell.ok(f"set -C; echo renew >{m.path('plain')}")
        subprocess.run(["bash", "-c", 'set -C; : >"$0"; kill -KILL $$', m.path("job.lock")], check=False, timeout=60)
        wait_for(lambda: unmounts(m))
        m.process.check_exit()
        shell.ok("true")


def test_other_ways_stop_the_job_and_finish():
    ways = (lambda m: unmounts(m, "--lazy"), lambda m: unmounts(m, "--force"),
            lambda m: m.process.signal(signal.SIGTERM))
    for stop in ways:
        with ShippedMount() as m, Helper(session=True) as shell:
            shell.ok(at(m, "mkdir job.lock"))
            stop(m)
            assert shell.process.wait(60) == -signal.SIGTERM
            assert m.process.wait(60) == 0
            assert not is_mounted(m.dir)
