#!/usr/bin/python3
"""A lease on two mounts: acquire, read, renew and release."""
import errno
import os

from cluster import check, equal, expect_errno, run_case
from smokelib import assert_held, two_mounts


def main(t):
    _, a, b = two_mounts(t)
    fd = a.acquire("job")
    assert_held(b, "job")

    first = b.read("job")
    equal((first["host"], first["pid"], first["mode"], first["ttl_ms"]), ("a", str(os.getpid()), "exclusive", "600000"),
          "the lock on the other mount")

    os.write(fd, b"renew 1h\n")
    renewed = b.read("job")
    equal(renewed["token"], first["token"], "the token after renewal")
    check(int(renewed["remaining_ms"]) > 600000, f"the renewal did not extend the lease: {renewed}")

    expect_errno(errno.EPERM, lambda: os.unlink(b.path("job")), "unlink on the other mount")
    os.close(fd)
    assert_held(b, "job")
    os.unlink(a.path("job"))
    equal(b.read("job"), None, "the lock after its release")

    os.close(b.acquire("job"))
    check(a.token("job") > int(first["token"]), "the next holder's token is not higher")


if __name__ == "__main__":
    run_case(main)
