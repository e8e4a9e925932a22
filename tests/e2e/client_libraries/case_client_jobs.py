#!/usr/bin/python3
"""All clients run a job once per period, hand a lock over, and take locks from a pool in the same way.

case_clients.py describes the drivers.  The input line "detach [TTL]" detaches the lock, and prints "detached" or an
error.  The field `op` of a job selects the call:

run_once  Holds the lock for `atLeast`, or prints "skipped".  The work returns at the end of the input.  With `fail`, it
          fails with the client's error for a busy lock.
adopt     Adopts the lock of `owner` with the fencing token `fence`.
lock_any  Acquires one of `names`, or `count` of them, and first prints "granted JSON" with the token of each name."""
# seconds: 18
# sanitized: no
import signal

from client_drivers import LIMIT_S, install_drivers
from client_job_checks import HOUR, check_hour_left, pool, results
from client_scenarios import run_concurrently, run_scenario, start_gateway, wait_renewal, wait_waiters
from cluster import check, equal, run_case, wait_for
from faulty_proxy import FaultyProxy
from gateway import SHORT_TTL


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")


def tokens(t):
    """Return the token of each held lock of the pool."""
    return {lock["lock_id"]: lock["version"] for lock in t.gateway.get(f"/locks?prefix={t.name}/").json["locks"]}


def granted(driver):
    result = driver.value("granted")
    driver.held()
    return result


def short_job_keeps_its_lock(t):
    """The running job has its whole TTL, but keeping that afterwards would make every host skip the next run."""
    job = t.start(op="run_once", atLeast=HOUR, ttl=5 * HOUR).held()
    check_hour_left(t, t.name, 5)
    job.set_note("renewed")
    job.release()
    t.start(op="run_once", atLeast=HOUR).expect("skipped")
    check_hour_left(t, t.name)


def outdated_gateway_is_reported(t):
    """A call that needs a missing field or route fails with the remedy, and does not retry with a weaker request."""
    def mock(operation, n, forward):
        unknown = [field for field in proxy.bodies(operation)[n - 1] if field in missing]
        if operation in missing:
            response = 405, {"type": "urn:holdfast:problem:method", "detail": "this path allows only GET, HEAD"}
        elif unknown:
            response = 400, {"field": unknown[0], "detail": f"{unknown[0]} {wording} of this request"}
        else:
            return forward()
        rejected.append(operation)
        return response

    def check_error(line, cause):
        check(f"{cause}: it may be older than Holdfast 1.0.0: upgrade the gateway" in line, f"the error is {line!r}")
        equal(len(rejected), 1, f"the number of rejected requests before {line!r}")
        rejected.clear()

    proxy, rejected, wording = FaultyProxy(t.gateway, mock), [], "is not a known field"
    missing = {"job", "count", "wait_id", "handover", "request_id", "acquire-all"}
    check_error(t.start(proxy.url, op="run_once", atLeast=HOUR).expect("error 400"), 'the field "job"')
    check_error(t.start(proxy.url, op="lock_any", names=pool(t), count=2).expect("error 400"), 'the field "count"')
    check_error(t.start(proxy.url, op="lock_all", names=pool(t)).expect("error 405"), "this call")
    t.check_free()
    equal(tokens(t), {}, "the locks of the pool")

    holder = t.start(proxy.url, op="lock").held()
    check_error(t.start(proxy.url, wait=HOUR).expect("error 400"), 'the field "wait_id"')
    check_error(holder.detach(HOUR, "error 400"), 'the field "handover"')
    adopter = t.start(proxy.url, op="adopt", owner=holder.owner, fence=holder.token)
    check_error(adopter.expect("error 400"), 'the field "handover"')
    check("upgrade" not in holder.set_note("x" * 5000, "error 400"), "an invalid value is blamed on the version")
    missing, wording = {"note", "request_id"}, "is no member"  # The wording of gateways before 0.3.0.
    check_error(holder.set_note("text", "error 400"), 'the field "note"')
    holder.process.stdin.close()
    check_error(holder.expect("error 400"), 'the field "request_id"')
    equal(t.show().json.get("version"), holder.token, "the token after the rejected release")


def failed_job_can_release_its_lock(t):
    job = {"op": "run_once", "atLeast": HOUR, "releaseOnFailure": True}
    t.start(**job, fail=True).held().release("error busy")
    t.start(**job).held().release()
    t.start(**job).expect("skipped")
    equal(results(t), [(True, False, True), (True, True, True)], "the history")


def break_is_reported_when_the_job_returns(t):
    job = t.start(op="run_once", atLeast=HOUR).held()
    t.break_lock()
    job.release("error lost")


def at_most_ends_a_hold(t):
    for job in {}, {"op": "run_once", "atLeast": HOUR, "releaseOnFailure": True}:
        holder = t.start(**job, atMost=SHORT_TTL).held()
        holder.expect("lost")
        holder.release("error lost")


def name_that_cannot_be_locked_is_an_error(t):
    t.gateway.acquire(f"{t.name}/part", "rival")
    for name in t.name, f"{t.name}/part/below":
        t.start(name=name, op="run_once", atLeast=HOUR).expect("error 409")


def repeated_release_is_no_loss(t):
    twice = FaultyProxy(t.gateway, lambda operation, n, forward: forward() and forward())
    t.start(twice.url).held().release()
    t.start(twice.url, op="run_once", atLeast=HOUR).held().release()


def retried_release_reports_a_break(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: (
        forward() if operation == "acquire" or (operation == "release" and n > 1) else None))
    holder = t.start(proxy.url, ttl=HOUR).held()
    t.break_lock()
    holder.release("error lost")


def lock_has_one_adopter(t):
    first = t.start().held()
    first.detach(24 * HOUR)
    job = {"op": "adopt", "owner": first.owner, "fence": first.token, "ttl": HOUR}
    lossy = FaultyProxy(t.gateway, lambda operation, n, forward: forward() if n > 1 else forward() and None)
    second = t.start(lossy.url, **job).held()
    check_hour_left(t, t.name)
    check(f"-{second.process.pid}-" in t.service.cluster.cli("show", t.name).stdout, "show does not name the adopter")
    t.start(**job).expect("error busy")
    second.detach(HOUR)
    t.start(**job).held().release()
    t.check_free()


def adopter_gives_up_after_an_uncertain_detach(t):
    def hide_detach(operation, n, forward):
        if proxy.bodies(operation)[n - 1].get("handover") != "detach":
            return forward()
        attempts.append(forward())
        return None if len(attempts) == 1 else (403, {})

    proxy, attempts, token = FaultyProxy(t.gateway, hide_detach), [], t.gateway.acquire(t.name, "stage").json["token"]
    first = t.start(proxy.url, op="adopt", owner="stage", fence=token).held()
    first.detach(HOUR, outcome="error lost")
    second = t.start(op="adopt", owner="stage", fence=token).held()
    first.release("error lost")
    second.release()


def failed_job_keeps_its_lock(t):
    t.start(op="run_once", atLeast=HOUR, fail=True).held().release("error busy")
    check_hour_left(t, t.name)


def long_job_is_renewed_and_released(t):
    """The proxy lengthens each lease, so that a busy host cannot lose the lock."""
    def lengthen(operation, n, forward):
        if operation != "release":
            proxy.bodies(operation)[n - 1]["ttl"] += HOUR
        return forward()

    proxy = FaultyProxy(t.gateway, lengthen)
    job = t.start(proxy.url, op="run_once", atLeast=1, ttl=6).held()
    wait_for("a renewal with the TTL", LIMIT_S, lambda: HOUR + 6 in [body["ttl"] for body in proxy.bodies("renew")])
    job.release()
    t.check_free()


def job_notices_a_break(t):
    job = t.start(op="run_once", atLeast=HOUR, ttl=3).held()
    t.break_lock()
    job.expect("lost")
    job.release("error lost")


def only_a_busy_lock_skips_the_job(t):
    unavailable = FaultyProxy(t.gateway, lambda *_: (503, {}))
    t.start(unavailable.url, op="run_once", atLeast=HOUR, timeout=0.3).expect("error unavailable")
    t.start(op="run_once", atLeast=0).expect("error 0")


def detached_lock_is_adopted(t):
    first, proxy = t.start(note="stage 1").held(), FaultyProxy(t.gateway)
    first.detach(HOUR)
    first.set_note("late", "error 0")
    first.release()
    check_hour_left(t, t.name)
    second = t.start(proxy.url, op="adopt", owner=first.owner, fence=first.token, ttl=20).held()
    equal((second.owner, second.token), (first.owner, first.token), "the adopted owner and token")
    wait_renewal(proxy)
    equal(t.show().json["holds"][0]["note"], "stage 1", "the note")
    second.release()
    t.check_free()


def detached_set_stays_held(t):
    holder = t.start(op="lock_all", names=pool(t)).held()
    holder.detach(HOUR)
    holder.release()
    for name in pool(t):
        check_hour_left(t, name)


def failed_detach_keeps_the_lock(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: (403, {}) if operation == "renew" else forward())
    holder = t.start(proxy.url).held()
    holder.detach(outcome="error 403")
    holder.release()
    t.check_free()


def lost_lock_is_not_detached(t):
    holder = t.start().held()
    t.break_lock()
    holder.detach(outcome="error lost")
    holder.release("error lost")


def adoption_needs_owner_and_token(t):
    token = t.gateway.acquire(t.name, "stage").json["token"]
    for owner, fence, error in (("stage", token + 1, "lost"), ("other", token, "lost"), ("stage", 0, "0")):
        t.start(op="adopt", owner=owner, fence=fence).expect(f"error {error}")
    equal(t.show().json.get("version"), token, "the token after the failed adoptions")


def expired_lease_is_not_adopted(t):
    token = wait_for("a short lease", LIMIT_S, lambda: t.gateway.acquire(t.name, "stage", SHORT_TTL).json.get("token"))
    wait_for("the expiry", LIMIT_S, lambda: t.show().status == 404)
    t.start(op="adopt", owner="stage", fence=token).expect("error lost")
    t.check_free()


def pool_grants_a_free_lock(t):
    names = pool(t)
    for name in names[0], names[2]:
        t.gateway.acquire(name, "rival")
    holder = t.start(op="lock_any", names=names)
    equal(granted(holder), {names[1]: tokens(t).get(names[1])}, "the first grant")
    waiter = t.start(op="lock_any", names=names, count=1, wait=600)
    wait_waiters(t.gateway, names[2], 1)
    t.gateway.release(names[2], "rival")
    equal(granted(waiter), {names[2]: tokens(t).get(names[2])}, "the second grant")
    holder.release()
    waiter.release()
    equal(list(tokens(t)), names[:1], "the remaining locks")


def count_is_all_or_none(t):
    job = {"op": "lock_any", "names": pool(t), "count": 2}
    first = t.start(**job)
    held = granted(first)
    t.start(**job).expect("error busy")
    second = t.start(**job, wait=600)
    wait_waiters(t.gateway, min(held), 1)
    equal((len(held), tokens(t)), (2, held), "the locks while the second job waits")
    first.release()
    held = granted(second)
    second.set_note("renewed")
    equal((len(held), tokens(t)), (2, held), "the locks of the second job")
    second.release()
    equal(tokens(t), {}, "the locks after both jobs")


def retried_count_takes_no_more_locks(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: forward() if n > 1 else forward() and None)
    holder = t.start(proxy.url, op="lock_any", names=pool(t), count=2)
    equal(granted(holder), tokens(t), "the locks")
    holder.release()
    equal(tokens(t), {}, "the locks after the release")


def wrong_count_is_an_error(t):
    def ignore_count(operation, n, forward):
        proxy.bodies(operation)[n - 1].pop("count", None)
        return forward()

    proxy = FaultyProxy(t.gateway, ignore_count)
    for count, error in ((0, "error 0"), (4, "error 0"), (2, "error")):
        t.start(proxy.url, op="lock_any", names=pool(t), count=count).expect(error)


def cancelled_pool_request_releases_its_grant(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: (
        forward() if operation == "release" else forward() and None if n == 1 else None))
    t.gateway.acquire(pool(t)[0], "rival")
    driver = t.start(proxy.url, op="lock_any", names=pool(t), count=2)
    wait_for("a grant", LIMIT_S, lambda: ("acquire-any", 200) in proxy.statuses)
    driver.process.send_signal(signal.SIGINT)
    driver.expect("error aborted")
    wait_for("the releases", LIMIT_S, lambda: list(tokens(t)) == pool(t)[:1])


def semaphore_shows_its_limit(t):
    for limit in (5, 3):
        t.gateway.acquire(t.name, f"owner-{limit}", limit=limit)
    info = t.start(op="get").value("info")
    equal([fields.get("limit") for fields in (info, *info["holders"])], [3, 5, 3], "the limits of lock and holders")


SCENARIOS = (detached_lock_is_adopted, expired_lease_is_not_adopted, short_job_keeps_its_lock,
             failed_job_keeps_its_lock, long_job_is_renewed_and_released, job_notices_a_break,
             only_a_busy_lock_skips_the_job, detached_set_stays_held, failed_detach_keeps_the_lock,
             lost_lock_is_not_detached, adoption_needs_owner_and_token, pool_grants_a_free_lock, count_is_all_or_none,
             retried_count_takes_no_more_locks, wrong_count_is_an_error, semaphore_shows_its_limit,
             outdated_gateway_is_reported, failed_job_can_release_its_lock, at_most_ends_a_hold,
             break_is_reported_when_the_job_returns, name_that_cannot_be_locked_is_an_error, lock_has_one_adopter,
             repeated_release_is_no_loss, retried_release_reports_a_break, adopter_gives_up_after_an_uncertain_detach)


def main(t):
    commands = install_drivers(t)
    service = Service(t)
    failures = run_concurrently(service, commands, SCENARIOS)
    # A client spends only a second on these releases, so the scenario does not compete with the others for the CPU.
    failures += [run_scenario(service, argv, language, cancelled_pool_request_releases_its_grant)
                 for language, argv in commands.items()]
    check(not any(failures), "\n".join(filter(None, failures)))


if __name__ == "__main__":
    run_case(main)
