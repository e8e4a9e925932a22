#!/usr/bin/python3
"""In all clients, a waiter starts on the grant that a poll delivers, and repeats its acquire whenever that is unsafe.

case_clients.py, case_client_jobs.py and case_client_waits.py describe the drivers."""
# seconds: 55
# sanitized: no
# quiet: yes
import json
import signal
import time
from datetime import datetime

from client_drivers import LIMIT_S, install_drivers
from client_handoff import TTL, Handoff, hand_off_in_one_commit
from client_scenarios import Trial, run_concurrently, start_gateway
from cluster import check, equal, run_case, wait_for

LONGER_TTL = 36  # A grant of 30 s is sufficient, but ends before a deadline that is derived from this TTL.


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t) -> None:
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")


def check_one_commit(t: Trial, **job) -> None:
    handoff = hand_off_in_one_commit(t, note="from the queue", **job)
    shown = t.show().json
    equal((shown["owner_id"], shown["version"]), (handoff.driver.owner, handoff.driver.token), "the holder")
    check("from the queue" in json.dumps(shown), f"the note is missing: {shown}")
    handoff.driver.release()
    handoff.check_ticket_is_named(handoff.releases()[0])
    t.check_free()


def lock_takes_one_commit(t: Trial) -> None:
    check_one_commit(t)


def shared_lock_takes_one_commit(t: Trial) -> None:
    check_one_commit(t, shared=True)


def semaphore_takes_one_commit(t: Trial) -> None:
    check_one_commit(t, limit=3)


def check_confirmed(handoff: Handoff) -> None:
    driver = handoff.driver
    driver.held()
    check(handoff.is_confirmed(), f"the client started without a confirmation on {handoff.response.grant}")
    equal(driver.token, handoff.t.gateway.get(f"/locks/{handoff.names[0]}").json["version"], "the token")
    driver.release()


def lost_response_is_confirmed(t: Trial) -> None:
    check_confirmed(Handoff(t, lambda handoff: False))


def late_response_is_confirmed(t: Trial) -> None:
    """The grant lasts 30 s from the poll.  After the delay, it has less than 3/4 of the TTL left."""
    def delay(handoff: Handoff) -> bool:
        time.sleep(1)
        return True

    check_confirmed(Handoff(t, delay, ttl=39))


def long_ttl_is_confirmed(t: Trial) -> None:
    check_confirmed(Handoff(t, ttl=41))


def retried_acquire_is_confirmed(t: Trial) -> None:
    def drop_first_response(operation, body, forward):
        response = forward()
        return None if "ticket" in body and next(drops, False) else response

    drops = iter([True])
    check_confirmed(Handoff(t, fault=drop_first_response))


def repeated_acquire_is_confirmed(t: Trial) -> None:
    """The first poll reports the ticket although it is still queued, so the client sends the ticket again."""
    def report_early(operation, body, forward):
        is_first_poll = operation == "wait" and next(reports, False)
        return (200, {"generation": "", "ready": [1], "cursor": 0}) if is_first_poll else forward()

    reports = iter([True])
    check_confirmed(Handoff(t, fault=report_early, polls=1))


def minimum_hold_time_is_confirmed(t: Trial) -> None:
    check_confirmed(Handoff(t, op="lock", atLeast=TTL))


def set_is_confirmed(t: Trial) -> None:
    for names in ([t.name], [f"{t.name}-a", f"{t.name}-b"]):
        check_confirmed(Handoff(t, op="lock_all", names=names))


def pool_is_confirmed(t: Trial) -> None:
    for names in ([t.name], [f"{t.name}-a", f"{t.name}-b"]):
        handoff = Handoff(t, op="lock_any", names=names)
        handoff.driver.expect("granted")
        check_confirmed(handoff)


def check_header_is_ignored(t: Trial, rewrite) -> None:
    def on_grant(handoff: Handoff) -> bool:
        handoff.response.grant = rewrite(handoff.grant) if handoff.grant else None
        return True

    check_confirmed(Handoff(t, on_grant))


def grant_of_another_ticket_is_ignored(t: Trial) -> None:
    check_header_is_ignored(t, lambda grant: json.dumps({**grant, "ticket": grant["ticket"] + 1}))


def missing_or_malformed_header_is_ignored(t: Trial) -> None:
    for rewrite in (lambda grant: None,
                    lambda grant: json.dumps(grant)[:-1],
                    lambda grant: json.dumps({**grant, "token": 0}),
                    lambda grant: json.dumps({**grant, "token": str(grant["token"])}),
                    lambda grant: json.dumps({**grant, "expires_from_request_ms": None})):
        check_header_is_ignored(t, rewrite)


def renewal_extends_the_first_deadline(t: Trial) -> None:
    handoff = hand_off_in_one_commit(t, ttl=LONGER_TTL)
    time.sleep(max(0, datetime.fromisoformat(handoff.grant["expires_at"]).timestamp() + 1 - time.time()))
    equal(t.show().json.get("version"), handoff.driver.token, "the token after the first deadline")
    handoff.driver.release()
    check(not handoff.is_confirmed(), "the client repeated its acquire instead of renewing")


def deadline_does_not_exceed_the_clusters(t: Trial) -> None:
    """No renewal reaches the cluster, so only the client's own deadline can make its release report a loss."""
    handoff = hand_off_in_one_commit(t, ttl=LONGER_TTL, fault=lambda operation, body, forward: (
        (503, {}) if operation == "renew" else forward()))
    wait_for("the expiry", LIMIT_S, lambda: t.show().status == 404)
    handoff.driver.release("error lost")
    release = handoff.releases()[0]
    check(release["request_id"].startswith("lost-"), "the client still relied on the expired lease")
    handoff.check_ticket_is_named(release)


def break_after_the_grant_is_reported(t: Trial) -> None:
    def break_lock(handoff: Handoff) -> bool:
        t.break_lock(free="now")
        return True

    handoff = Handoff(t, break_lock)
    handoff.driver.held()
    if handoff.is_confirmed():  # After a timeout, the client has acquired the lock again.
        t.break_lock()
    handoff.driver.expect("lost")
    handoff.driver.release("error lost")


def cancel_before_the_response_frees_the_lock(t: Trial) -> None:
    def cancel(handoff: Handoff) -> bool:
        wait_for("the driver", LIMIT_S, lambda: t.drivers)[-1].process.send_signal(signal.SIGINT)
        wait_for("a release", LIMIT_S, handoff.releases)
        return True

    handoff = Handoff(t, cancel, op="contend", waits=[7200])
    check_free_after_exit(t, handoff)


def cancel_with_the_response_frees_the_lock(t: Trial) -> None:
    """The driver is paused, so it finds the response and the signal together.  Either can take effect first."""
    def pause(handoff: Handoff) -> bool:
        wait_for("the driver", LIMIT_S, lambda: t.drivers)[-1].process.send_signal(signal.SIGSTOP)
        return True

    handoff = Handoff(t, pause, op="contend", waits=[7200])
    handoff.driver.process.send_signal(signal.SIGINT)
    handoff.driver.process.send_signal(signal.SIGCONT)
    check_free_after_exit(t, handoff)


def check_free_after_exit(t: Trial, handoff: Handoff) -> None:
    wait_for("a release", LIMIT_S, lambda: ("release", 200) in handoff.proxy.statuses)
    handoff.driver.process.stdin.close()
    handoff.driver.process.wait(LIMIT_S)
    t.check_free()
    if not handoff.is_confirmed():
        handoff.check_ticket_is_named(handoff.releases()[0])


def late_acquire_after_the_release_is_refused(t: Trial) -> None:
    handoff = hand_off_in_one_commit(t)
    handoff.driver.release()
    equal(t.gateway.post("acquire", handoff.queued[0]).status, 409, "status of the late acquire")
    t.check_free()


def retried_release_names_the_ticket(t: Trial) -> None:
    """The first attempt has released the lock, so the retry must not report a loss."""
    def drop_first_response(operation, body, forward):
        return forward() and None if operation == "release" and next(drops, False) else forward()

    drops = iter([True])
    handoff = hand_off_in_one_commit(t, fault=drop_first_response)
    handoff.driver.release()
    handoff.check_ticket_is_named(handoff.releases()[-1])
    t.check_free()


def unconfirmed_grant_can_be_handed_over(t: Trial) -> None:
    first = hand_off_in_one_commit(t).driver
    first.detach(600)
    first.release()
    adopter = t.start(op="adopt", owner=first.owner, fence=first.token).held()
    equal(adopter.token, first.token, "the token after the adoption")
    adopter.release()
    t.check_free()


# The scenarios that wait for a deadline come first, so that the others run meanwhile.
SCENARIOS = (renewal_extends_the_first_deadline, deadline_does_not_exceed_the_clusters,
             break_after_the_grant_is_reported, lock_takes_one_commit, shared_lock_takes_one_commit,
             semaphore_takes_one_commit, lost_response_is_confirmed, late_response_is_confirmed, long_ttl_is_confirmed,
             retried_acquire_is_confirmed, repeated_acquire_is_confirmed, minimum_hold_time_is_confirmed,
             set_is_confirmed, pool_is_confirmed, grant_of_another_ticket_is_ignored,
             missing_or_malformed_header_is_ignored, cancel_before_the_response_frees_the_lock,
             cancel_with_the_response_frees_the_lock, late_acquire_after_the_release_is_refused,
             retried_release_names_the_ticket, unconfirmed_grant_can_be_handed_over)


def main(t) -> None:
    commands = install_drivers(t)
    failures = run_concurrently(Service(t), commands, SCENARIOS)
    check(not failures, "\n".join(failures))


if __name__ == "__main__":
    run_case(main)
