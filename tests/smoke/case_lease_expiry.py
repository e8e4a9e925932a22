#!/usr/bin/python3
"""A lease that is not renewed expires, not before its TTL, and its former holder cannot touch the next one."""
import errno
import os

from cluster import boot_ns, check, equal, expect_errno, run_case, wait_for
from smokelib import LIMIT_S, two_mounts

TTL_MS = 1000


def main(t):
    _, a, b = two_mounts(t)
    # A short TTL from the start could pass before a slow machine has returned from open().
    fd = a.acquire("job")
    token = a.token("job")
    before = boot_ns()
    try:
        os.write(fd, b"renew %dms\n" % TTL_MS)
    except OSError as e:  # The shortened lease can expire before the response arrives.
        equal(e.errno, errno.ESTALE, "errno of the renewal")

    os.close(wait_for("the lease to expire", LIMIT_S, lambda: b.try_acquire("job")))
    elapsed_ms = (boot_ns() - before) / 1e6
    check(elapsed_ms >= TTL_MS, f"a lease of {TTL_MS} ms was granted again after {elapsed_ms:.0f} ms")
    successor = b.token("job")
    check(successor > token, f"token {successor} follows token {token}")

    expect_errno(errno.ESTALE, lambda: os.write(fd, b"renew\n"), "renewal by the former holder")
    expect_errno((errno.EPERM, errno.ESTALE), lambda: os.unlink(a.path("job")), "unlink by the former holder")
    equal(b.token("job"), successor, "the successor's token")
    os.close(fd)


if __name__ == "__main__":
    run_case(main)
