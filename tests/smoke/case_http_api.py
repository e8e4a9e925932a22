#!/usr/bin/python3
"""Acquire, renew and release over HTTP.  An HTTP lock and a file on a mount exclude each other."""
import os

from cluster import check, equal, run_case
from gateway import Gateway, problem
from smokelib import LIMIT_S, assert_held, two_mounts


def main(t):
    c, a, _ = two_mounts(t, nodes=1)
    g = Gateway(c, options=("--no-auth", "--timeout", "2m")).wait_ready(LIMIT_S)

    def post(action, owner, status=200, **fields):
        response = g.post(action, {"lock_id": "job", "owner_id": owner, **fields}, timeout=LIMIT_S)
        equal(response.status, status, f"status of {action}: {response}")
        return response.json

    token = post("acquire", "one", ttl=600)["token"]
    refused = post("acquire", "two", 409, ttl=600)
    equal((refused["lock_acquired"], refused["owner_id"]), (False, "one"), "acquire by another owner")
    assert_held(a, "job")
    equal(a.token("job"), token, "the token on the mount")

    renewed = post("renew", "one", ttl=3600)
    equal((renewed["renewed"], renewed["token"]), (True, token), "renewal")
    check(int(a.read("job")["remaining_ms"]) > 600000, "the renewal did not extend the lease")
    equal(post("release", "two", 404)["released"], False, "release by another owner")
    equal(post("release", "one")["released"], True, "release by the owner")

    os.close(a.acquire("job"))
    equal(post("acquire", "two", 409, ttl=600)["lock_acquired"], False, "acquire of a lock that a mount holds")
    problem(g.post("acquire", b"{"), 400, "bad-request", "invalid JSON")


if __name__ == "__main__":
    run_case(main)
