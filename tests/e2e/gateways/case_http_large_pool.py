#!/usr/bin/python3
"""A pool whose names total the documented limit is granted, also with all other fields at their largest."""
# seconds: 2
from cluster import check, equal, run_case
from gateway import PATIENT, Gateway, problem
from http_queues import body

NAMES_BYTES_MAX = 63488
TRACE = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": f"a={'x' * 250},b={'x' * 250}"}


def names(prefix, size):
    """Return 64 names of `size` bytes each."""
    return [f"{prefix}{i:02}/" + "/".join(["x" * 254] * 4)[:size - 4] for i in range(64)]


def main(t):
    g = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    largest = names("a", NAMES_BYTES_MAX // 64)
    equal(sum(map(len, largest)), NAMES_BYTES_MAX, "the size of the names")
    request = body(largest, "o" * 1024, note="n" * 256, wait_id="w" * 32, ticket=2**53, wait_ttl=600, count=2)
    granted = g.post("acquire-any", request, headers=TRACE)
    equal(granted.status, 200, f"the status of {granted}")
    equal([lock["lock_id"] for lock in granted.json["locks"]], largest[:2], "the granted locks")

    # This body fits in 64 KiB, but its command does not.
    refused = g.post("acquire-any", body(names("b", 1019), "o"), headers=TRACE)
    check(str(NAMES_BYTES_MAX) in problem(refused, 400, "bad-request", "an oversized pool")["detail"], f"{refused}")


if __name__ == "__main__":
    run_case(main)
