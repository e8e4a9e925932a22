#!/usr/bin/python3
"""Holders and waiters survive kill -9 of their mount's daemon: the supervisor starts another one."""
import os

from cluster import check, equal, run_case, wait_for
from smokelib import LIMIT_S, assert_held, flock, start_waiter, two_mounts


def main(t):
    _, a, b = two_mounts(t)
    lease, held, other = a.acquire("lease"), flock(a, "flock"), flock(b, "awaited")
    tokens = {name: a.token(name) for name in ("lease", "flock")}
    waiter = start_waiter(a, "awaited")

    check(a.kill_daemon(), "the mount has no daemon")
    wait_for("the next daemon", LIMIT_S, lambda: a.read(".holdfast/status")["restarts"] == "1")
    for name, token in tokens.items():
        assert_held(b, name)
        equal(b.token(name), token, f"the token of {name} under the next daemon")
    os.write(lease, b"renew\n")
    os.fsync(held)  # Fails with ESTALE if the lock was lost.

    check(not waiter.done(), "the waiter returned while the lock was held")
    os.close(other)
    os.close(waiter.result(LIMIT_S))
    os.close(held)
    os.close(flock(b, "flock"))
    os.close(lease)


if __name__ == "__main__":
    run_case(main)
