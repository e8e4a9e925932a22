#!/usr/bin/python3
"""With `every`, all clients run a job once in a period, also after the job's own lock has expired.

case_clients.py and case_client_jobs.py describe the drivers."""
# seconds: 15
# sanitized: no
import time

from client_drivers import LIMIT_S, install_drivers
from client_job_checks import HOUR, results
from client_scenarios import run_concurrently, start_gateway
from cluster import check, equal, run_case, wait_for

DAY = 24 * HOUR
# The period has begun an hour ago, so it does not end during the test.
PERIOD = {"every": DAY, "offset": int(time.time() - HOUR) % DAY}
JOB = {"op": "run_once", "atLeast": 0.1, **PERIOD}


class Service:
    def __init__(self, t):
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")


def wait_free(t):
    wait_for("the end of the job's lock", LIMIT_S, lambda: t.show().status == 404)


def paused_host_skips_the_run(t):
    t.start(**JOB).held().release()
    wait_free(t)
    t.start(**JOB).expect("skipped")
    t.start(op="lock", **PERIOD).expect("error busy")
    t.check_free()
    equal(len(results(t)), 1, "the number of runs in the history")


def claim_has_the_same_name_in_every_client(t):
    t.start(op="lock", **PERIOD).held().release()
    locks = t.gateway.get(f"/locks?prefix={t.name}").json["locks"]
    number = int(time.time() - PERIOD["offset"]) // DAY
    equal([(lock["lock_id"], lock["ttl"]) for lock in locks], [(f"{t.name}.period-{number}", 2 * DAY)], "the leases")


def next_period_has_a_run(t):
    number = int(time.time() - PERIOD["offset"]) // DAY
    t.gateway.acquire(f"{t.name}.period-{number - 1}", "yesterday", HOUR)
    t.start(**JOB).held().release()


def busy_lock_leaves_the_period_unclaimed(t):
    t.gateway.acquire(t.name, "rival", HOUR)
    t.start(**JOB).expect("skipped")
    t.gateway.release(t.name, "rival")
    t.start(**JOB).held().release()


def only_release_on_failure_allows_a_retry(t):
    t.start(**JOB, fail=True, releaseOnFailure=True).held().release("error busy")
    t.start(**JOB, fail=True).held().release("error busy")
    wait_free(t)
    t.start(**JOB).expect("skipped")


def invalid_period_is_an_error(t):
    for period in {"every": 16 * DAY}, {"every": 60, "offset": 60}:
        check("15 days" in t.start(op="lock", **period).expect("error 0"), "the error does not give the range")


def main(t):
    failures = run_concurrently(Service(t), install_drivers(t), (
        paused_host_skips_the_run, claim_has_the_same_name_in_every_client, next_period_has_a_run,
        busy_lock_leaves_the_period_unclaimed, only_release_on_failure_allows_a_retry, invalid_period_is_an_error))
    check(not failures, "\n".join(failures))


if __name__ == "__main__":
    run_case(main)
