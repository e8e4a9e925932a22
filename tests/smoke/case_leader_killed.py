#!/usr/bin/python3
"""Holders and waiters survive kill -9 of the leader, and the killed node catches up after a restart."""
import os

from cluster import check, equal, run_case
from smokelib import LIMIT_S, assert_held, flock, start_waiter, two_mounts


def main(t):
    c, a, b = two_mounts(t)
    lease, held = a.acquire("lease"), flock(a, "flock")
    tokens = {name: a.token(name) for name in ("lease", "flock")}
    waiter = start_waiter(b, "flock")

    leader = c.wait_leader()
    leader.kill()
    for name, token in tokens.items():
        assert_held(b, name)
        equal(b.token(name), token, f"the token of {name} under the next leader")
    os.write(lease, b"renew\n")
    check(not waiter.done(), "the waiter returned while the lock was held")
    os.close(held)
    granted = waiter.result(LIMIT_S)
    check(a.token("flock") > max(tokens.values()), "the next leader's token is not higher")

    leader.start()
    c.wait_digests_equal(LIMIT_S)
    os.close(granted)
    os.close(lease)


if __name__ == "__main__":
    run_case(main)
