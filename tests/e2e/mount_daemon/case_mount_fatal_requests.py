#!/usr/bin/python3
"""With default options, a user who repeats a request that hangs or crashes every daemon costs no client its lock."""
# seconds: 30
# sanitized: no
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import Process, check, equal, run_case, wait_for
from jobs import OTHER_USER, USER, as_user, public_copy

LOOP_S = 20  # Twice the TTL of a session, of a job and of the kept lease.
# Repeats a call until a file exists, and prints each errno.
LOOP = """
import errno, os, sys
def lookup():
    os.stat("fatal")
def write():
    with open("lease", "wb", buffering=0) as f:
        f.write(b"fatal\\n")
os.chdir(sys.argv[1])
os.close(os.open("lease", os.O_CREAT | os.O_EXCL))
with open("lease", "w") as f:
    f.write("renew 1h\\n")
while not os.path.exists(sys.argv[3]):
    try:
        globals()[sys.argv[2]]()
        print("result=success", flush=True)
    except OSError as e:
        print("result=" + errno.errorcode[e.errno], flush=True)
"""
# The call, where the daemon dies, how it dies, and the call's error.
FAULTS = [
    ("write", "HANDLE", "spin", "ETIMEDOUT"),
    ("write", "HANDLE", "abort", "ETIMEDOUT"),
    ("lookup", "HANDLE", "sleep", "EIO"),
    ("lookup", "HANDLE", "abort", "EIO"),
    ("lookup", "WRITE", "sleep", "EIO"),
    ("write", "WRITE", "abort", "ETIMEDOUT"),
    ("socket", "PARSE", "abort", None),
    ("socket", "PARSE", "sleep", None),
]


class Bystanders:
    """An flock, a lease with `keep`, another user's job, and a waiter for a lock of another host."""

    def __init__(self, t, cli, m, other, name):
        self.other = other
        self.names = [f"{name}/{kind}" for kind in ("flock", "kept", "job")]
        self.awaited = f"{name}/awaited"
        self.done = os.path.join(t.directory, name + ".done")
        flock, kept, job = map(m.path, self.names)
        idle = f"echo held; until [ -e {self.done} ]; do sleep 0.5; done"
        commands = [
            ["sh", "-ec", f'exec 3>"$0"; flock 3; {idle}; sync /dev/fd/3', flock],
            ["sh", "-ec", f'set -C; exec 3>"$0"; echo "renew 10s" >&3; echo keep >&3; {idle}; echo renew >&3', kept],
            as_user(OTHER_USER, cli, "run", job, "--", "sh", "-c", idle)]
        self.holders = [Process(t, f"{name}-holder{i}", argv) for i, argv in enumerate(commands)]
        wait_for("the holders", 60, lambda: all("held" in p.text() for p in self.holders))
        self.blocker = other.acquire(self.awaited)
        self.waiter = Process(t, f"{name}-waiter", ["flock", m.path(self.awaited), "true"])
        wait_for("the waiter", 60, lambda: other.read(self.awaited)["waiters"] == "1")
        self.tokens = list(map(other.token, self.names))

    def check_unharmed(self, what):
        equal(list(map(self.other.token, self.names)), self.tokens, f"{what}: tokens of the holders")
        equal(self.other.read(self.awaited)["waiters"], "1", f"{what}: waiters")
        os.write(self.blocker, b"release\n")
        os.close(self.blocker)
        open(self.done, "w").close()
        for p in (self.waiter, *self.holders):
            equal(p.wait(60), 0, f"{what}: exit status of {p.name} ({p.text()[-300:]})")


def repeated_fatal_request_costs_no_lock(t, c, cli, call, place, how, error):
    name = f"{call}-{place.lower()}-{how}"
    env = {"LD_PRELOAD": t.program("deathio.so"), f"DEATHIO_{place}": "fatal"}
    m = c.mount(name, options="", env=env if how == "abort" else {**env, "DEATHIO_HANG": how})
    os.mkdir(m.path(name))
    os.chmod(m.path(name), 0o777)
    bystanders = Bystanders(t, cli, m, c.mounts["other"], name)
    stop = os.path.join(t.directory, name + ".stop")
    if call == "socket":
        # The mount's daemon sees this note only on its socket.
        acquire = f"{cli} acquire --timeout 3s {m.path(name)}/lease --note fatal"
        argv = ["sh", "-c", f"until [ -e {stop} ]; do {acquire}; echo result=$?; sleep 0.1; done"]
    else:
        argv = ["/usr/bin/python3", os.path.join(t.directory, "loop.py"), m.path(name), call, stop]
    loop = Process(t, name + "-loop", as_user(USER, *argv))
    time.sleep(LOOP_S)
    wait_for(f"{name}: the second result", 120, lambda: loop.text().count("result=") >= 2, 0.2)
    open(stop, "w").close()
    loop.wait(120)
    bystanders.check_unharmed(name)
    log = m.process.text()
    check(log.count(" in_a_row=") >= 3, f"{name}: the request did not harm the daemons")
    if error:
        equal(set(re.findall(r"result=(\w+)", loop.text())), {error}, f"{name}: results")
    if place != "WRITE":
        check(re.search(rf" operation={call}.* uid={USER}\b", log), f"{name}: the log does not name the request")


def main(t):
    t.need_root()
    t.need_fuse()
    t.faults = True
    c = t.cluster(1).start()
    c.mount("other")
    cli = public_copy(t, t.program("holdfast"), "holdfast")
    with open(os.path.join(t.directory, "loop.py"), "w") as f:
        f.write(LOOP)
    faults = [f for f in FAULTS if not t.arguments or "-".join(f[:3]).lower() in t.arguments]
    with ThreadPoolExecutor(len(faults)) as pool:
        for result in [pool.submit(repeated_fatal_request_costs_no_lock, t, c, cli, *f) for f in faults]:
            result.result()


if __name__ == "__main__":
    run_case(main)
