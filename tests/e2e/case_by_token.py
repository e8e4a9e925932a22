#!/usr/bin/python3
"""Whoever knows the token of a lease may act on it from anywhere: a holder whose lock is released by
somebody else is told that he lost it, and shared holds are kept by their tokens, each for itself."""
# seconds: 6
import contextlib
import fcntl
import os
import signal
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import Failed, equal, run_case, wait_for  # noqa: E402

# Takes a lock and waits for the signal of its loss (lost=TERM).
HOLDER = r"""
import fcntl, os, sys
kind, path = sys.argv[1:]
fd = os.open(path, os.O_CREAT | os.O_RDWR | (os.O_EXCL if kind == "lease" else 0), 0o644)
if kind == "flock":
    fcntl.flock(fd, fcntl.LOCK_EX)
if kind == "lockf":
    fcntl.lockf(fd, fcntl.LOCK_EX, 10, 0)
    fcntl.lockf(fd, fcntl.LOCK_EX, 10, 20)
print("locked", flush=True)
sys.stdin.read()
"""

# Its own releases are no losses, however it cuts and joins its ranges.
BUSY = r"""
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR, 0o644)
for i in range(100):
    fcntl.flock(fd, fcntl.LOCK_SH if i % 3 else fcntl.LOCK_EX)
    if i % 2:
        fcntl.flock(fd, fcntl.LOCK_UN)
fcntl.flock(fd, fcntl.LOCK_UN)
for i in range(100):
    fcntl.lockf(fd, fcntl.LOCK_EX, 10, 10 * (i % 10))
    if i % 3 == 0:
        fcntl.lockf(fd, fcntl.LOCK_UN, 5, 10 * (i % 7))
os.fsync(fd)
"""


def released(c, a, b):
    ways = {
        "holdfast release --token": lambda name, token: c.cli("release", name, "--token", token),
        "release TOKEN": lambda name, token: write(b, name, f"release {token}"),
        "the same on his mount": lambda name, token: write(a, name, f"release {token}"),
    }
    for kind in ("flock", "lockf", "lease"):
        for how, release in ways.items():
            name = f"{kind}-{how.split()[0]}"
            holder = subprocess.Popen([sys.executable, "-c", HOLDER, kind, a.path(name)], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            equal(holder.stdout.readline(), "locked\n", "the holder")
            token = b.token(name)  # Of lockf's two ranges, the first.
            if kind == "lease":
                release(name, token)
            else:  # Only a break ends a session's lock.
                with contextlib.suppress(Failed, OSError):
                    release(name, token)
                    raise AssertionError(f"'{how}' has ended a {kind} lock")
                equal((b.token(name), holder.poll()), (token, None), f"the {kind} lock and its holder after '{how}'")
                c.cli("break", name, "--token", token)
            wait_for(f"the holder of a {kind} to hear of '{how}'", 60, lambda h=holder: h.poll() is not None)
            equal(holder.returncode, -signal.SIGTERM, "end of the holder")
            with open(b.path(name), "w", encoding="utf-8") as theirs:
                fcntl.flock(theirs, fcntl.LOCK_EX)


def write(mount, name, text):
    fd = os.open(mount.path(name), os.O_WRONLY)
    os.write(fd, text.encode())
    os.close(fd)


def kept(c, a):
    tokens = [int(c.cli("acquire", "both", "--ttl", "9s", "--shared", "--owner", owner).stdout.split()[0])
              for owner in ("one", "two")]
    for token in tokens:
        write(a, "both", f"keep {token}")

    def ends():
        holds = c.cli_json("show", "both")["holds"]
        equal(sorted(h["token"] for h in holds), tokens, "holds that are kept")
        return [h["expires"] for h in holds]

    before = max(ends())
    wait_for("both to be renewed", 60, lambda: min(ends()) > before, 0.2)
    for token in tokens:
        write(a, "both", f"release {token}")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    a, b = (c.mount(name, options=f"ttl=10m,timeout=60s,session_ttl=10m,lost=TERM,host={name}") for name in ("a", "b"))
    released(c, a, b)
    equal(subprocess.run([sys.executable, "-c", BUSY, a.path("busy")], check=False, timeout=60).returncode, 0,
          "end of who locks and unlocks")
    kept(c, a)


if __name__ == "__main__":
    run_case(main)
