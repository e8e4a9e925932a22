#!/usr/bin/python3
"""An flock passes to a waiter on another mount when its holder unlocks, closes the file or is killed."""
import fcntl
import os
import subprocess

from cluster import check, equal, run_case
from smokelib import LIMIT_S, assert_held, flock, start_waiter, two_mounts


def hand_off(source, target, release):
    """Release the lock that `source` holds, and return the descriptor of the waiter on `target`."""
    assert_held(target, "job")
    token = source.token("job")
    waiter = start_waiter(target, "job")
    release()
    fd = waiter.result(LIMIT_S)
    fields = source.read("job")
    equal(fields["host"], target.name, "the host of the new holder")
    check(int(fields["token"]) > token, f"token {fields['token']} follows token {token}")
    return fd


def main(t):
    _, a, b = two_mounts(t)
    first = flock(a, "job")
    second = hand_off(a, b, lambda: fcntl.flock(first, fcntl.LOCK_UN))
    third = hand_off(b, a, lambda: os.close(second))
    with subprocess.Popen(["sleep", "infinity"], pass_fds=[third]) as holder:
        try:
            os.close(third)  # The child's descriptor keeps the lock.
            os.close(hand_off(a, b, holder.kill))
        finally:
            holder.kill()
    os.close(first)


if __name__ == "__main__":
    run_case(main)
