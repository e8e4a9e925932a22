#!/usr/bin/python3
"""A client process is killed at random moments, and its successor resumes the session.  No lock has two holders,
no lock is lost or leaked, and waiters keep their queue positions."""
# seconds: 12
import os
import signal
import subprocess
import time

from cluster import check, equal, run_case, wait_for
from seed import SEED

SECONDS = 8
PATIENCE_S = 60


def start(t, c, *arguments):
    program = os.path.join(t.build, "tests/e2e/client_heirs")
    return subprocess.Popen([program, c.addresses(), *map(str, arguments)], text=True, stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE)


def finish(p, what):
    p.communicate("\n", timeout=PATIENCE_S)
    equal(p.returncode, 0, what)


def check_chaos(t, c):
    seconds = float(t.arguments[0]) if t.arguments else SECONDS
    p = start(t, c, "chaos", seconds, SEED)
    for _ in range(int(seconds - 2) // 2):  # The clients have to find the next leader, too.
        time.sleep(2)
        leader = c.wait_leader()
        leader.kill()
        leader.start()
    line = p.stdout.readline()
    check(line.startswith("quiet"), "clients that are killed have what is theirs")
    print(line.strip())
    equal([lock["path"] for lock in c.cli_json("ls")["locks"]], [], "leaked locks")
    finish(p, "the clients")


def check_places(t, c):
    """The first one in the queue is killed again and again."""
    def waiters():
        return [w["owner"] for w in c.cli_json("show", "place")["waiters"]]

    def children(p):
        with open(f"/proc/{p.pid}/task/{p.pid}/children", encoding="utf-8") as f:
            return set(f.read().split())

    holder = start(t, c, "wait", "place")
    equal(holder.stdout.readline(), "locked\n", "the first one")
    first = start(t, c, "wait", "place")
    wait_for("the first one in the queue", PATIENCE_S, lambda: len(waiters()) == 1)
    second = start(t, c, "wait", "place")
    wait_for("the second one", PATIENCE_S, lambda: len(waiters()) == 2)
    for _ in range(5):
        before = children(first)
        first.send_signal(signal.SIGUSR1)
        wait_for("the next process of the first waiter", PATIENCE_S, lambda old=before: children(first) - old)
        equal(len(waiters()), 2, "number of waiters")
    finish(holder, "the first holder")
    equal(first.stdout.readline(), "locked\n", "output of the first waiter")
    equal(len(waiters()), 1, "remaining waiters")
    finish(first, "the second holder")
    equal(second.stdout.readline(), "locked\n", "the last one")
    finish(second, "the last holder")


def main(t):
    c = t.cluster(3).start()
    check_places(t, c)
    check_chaos(t, c)


if __name__ == "__main__":
    run_case(main)
