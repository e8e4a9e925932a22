#!/usr/bin/python3
"""The supervisor replaces a daemon that makes no progress, and signals holders while there is no daemon."""
# seconds: 35
# sanitized: no
import errno
import os
import signal
import subprocess

from broken_mount import break_mount
from cluster import Mount, Process, check, equal, expect_errno, run_case, unmount, wait_for
from jobs import replace_daemon, restarts, stop_daemon

# A TTL of 3 s is shorter than the longest timeout of the watchdog, so the watchdog has to adapt to it.
SHORT_SESSION = "ttl=10m,session_ttl=3s,timeout=60s"
SHORT_LEASES = "ttl=3s,session_ttl=10m,timeout=60s"
TAKE = {
    "flock": 'exec 3>"$1"; flock 3',
    "wait": 'exec 3<>"${1%/*}/.wait=forever/${1##*/}"',
    "lease": 'set -C; exec 3>"$1"',
    "kept": 'set -C; exec 3>"$1"; echo keep >&3',
    "ranges": "exec python3 -uc 'import fcntl, sys, time; f = open(sys.argv[1], \"w\"); "
              "[fcntl.lockf(f, fcntl.LOCK_EX, 1, 2 * i) for i in range(100)]; "
              "print(\"held\"); time.sleep(600)' \"$1\"",
}


def hold(t, m, kind, prelude=""):
    """Start a process that holds a lock named after the mount and the kind."""
    name = f"{m.name}-{kind}"
    p = Process(t, name, ["sh", "-ec", prelude + TAKE[kind] + "; echo held; exec sleep 600", "sh", m.path(name)])
    wait_for(f"the holder of {name}", 60, lambda: "held" in p.text())
    return p


def local_mount(t, c, name, options, env=None):
    return Mount(c, name, "local", f"{options},data={t.directory}/{name}", env=env)


def holder_keeps_its_lock(t, m, kind):
    holder = hold(t, m, kind)
    token = m.token(holder.name)
    replace_daemon(m, lambda: stop_daemon(m))
    equal(m.token(holder.name), token, f"token of {holder.name}")
    equal(holder.end(), -signal.SIGTERM, f"the signal that ended the holder of {holder.name}")


def stopped_daemon_is_replaced(t, c):
    holder_keeps_its_lock(t, c.mount("session", options=f"{SHORT_SESSION},lost=KILL"), "flock")
    holder_keeps_its_lock(t, c.mounts["session"], "wait")
    holder_keeps_its_lock(t, c.mount("leases", options=SHORT_LEASES), "kept")
    holder_keeps_its_lock(t, local_mount(t, c, "local", f"{SHORT_SESSION},lost=KILL"), "flock")

    # The mount does not renew this lease, but must be able to signal its holder when it expires.
    m = c.mount("expiring", options=f"{SHORT_LEASES},lost=KILL")
    holder = hold(t, m, "lease")
    replace_daemon(m, lambda: stop_daemon(m))
    check(holder.alive(), "the daemon was replaced only after the lease had expired")
    equal(holder.wait(60), -signal.SIGKILL, "the signal for an expired lease")


def next_daemon_completes_a_hung_request(t, c, how):
    """The next daemon completes the request in which its predecessor hung."""
    m = c.mount(how, options=SHORT_SESSION,
                env={"LD_PRELOAD": t.program("deathio.so"), "DEATHIO_READ": "poison", "DEATHIO_HANG": how})
    expect_errno(errno.ENOENT, lambda: os.stat(m.path("poison")), "a request that hangs one daemon")
    check("state=stuck" in m.process.text(), "the log does not report the stuck daemon")


def request_that_hangs_every_daemon_fails(t, c):
    m = local_mount(t, c, "poisoned", "session_ttl=2s,timeout=60s",
                    {"LD_PRELOAD": t.program("deathio.so"), "DEATHIO_WRITE": "deadly", "DEATHIO_HANG": "sleep"})
    expect_errno(errno.EIO, lambda: os.stat(m.path("deadly")), "a request that hangs every daemon")
    os.close(m.acquire("harmless"))


def frozen_machine_keeps_its_daemon(t, c):
    """The supervisor does not blame the daemon for time in which both were stopped."""
    m = c.mount("frozen", options=f"{SHORT_SESSION},lost=KILL")
    holder = hold(t, m, "flock")
    m.process.stop()
    subprocess.run(["flock", c.mounts["leases"].path(holder.name), "true"], check=True, timeout=60)
    m.process.cont()
    equal(holder.wait(60), -signal.SIGKILL, "the signal after the freeze")
    equal(restarts(m), 0, "restarts after the freeze")


def supervisor_signals_without_a_daemon(t, c):
    """Without a daemon, the supervisor has to send the signals."""
    m = c.mount("no-daemon", options="ttl=2s,session_ttl=6s,timeout=60s,lost=USR1")
    flock, lease = hold(t, m, "flock"), hold(t, m, "lease")
    killing_mount = c.mount("no-daemon-kill", options=f"{SHORT_SESSION},lost=KILL")
    others = [hold(t, killing_mount, kind) for kind in ("flock", "kept")]
    break_mount(c, m)
    break_mount(c, killing_mount)
    wait_for("the signal for the lease", 60, lambda: f"pid={lease.pid} signal=" in m.process.text())
    check(flock.alive(), "the holder of the flock was signaled before the session expired")
    for mount in (m, killing_mount):
        check(mount.process.wait(60) != 0, "a mount without a daemon exited with status 0")
        unmount(mount.dir, lazily=True)
    equal([p.wait(60) for p in (flock, lease, *others)], [-signal.SIGUSR1] * 2 + [-signal.SIGKILL] * 2,
          "the signals that ended the holders")


def supervisor_kills_after_the_grace(t, c):
    """The supervisor kills holders that ignore the signal, also those that the last daemon signaled."""
    m = c.mount("grace", options="ttl=2s,session_ttl=6s,timeout=60s,lost=USR1,grace=3s")
    ignore = "trap '' USR1; "
    signaled = hold(t, m, "lease", ignore)
    wait_for("the daemon's signal", 60, lambda: f"pid={signaled.pid} signal=" in m.process.text())
    holders = [signaled, *(hold(t, m, kind, ignore) for kind in ("flock", "wait", "kept", "ranges"))]
    break_mount(c, m)
    check(m.process.wait(60) != 0, "a mount without a daemon exited with status 0")
    unmount(m.dir, lazily=True)
    equal([p.wait(60) for p in holders], [-signal.SIGKILL] * 5, "the signals that ended the holders")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1, tls=True).start()
    stopped_daemon_is_replaced(t, c)
    next_daemon_completes_a_hung_request(t, c, "sleep")
    next_daemon_completes_a_hung_request(t, c, "spin")
    request_that_hangs_every_daemon_fails(t, c)
    frozen_machine_keeps_its_daemon(t, c)
    supervisor_signals_without_a_daemon(t, c)
    supervisor_kills_after_the_grace(t, c)


if __name__ == "__main__":
    run_case(main)
