#!/usr/bin/python3
"""In all clients, a live waiter keeps its place in the queue and needs no connection of its own.

case_clients.py describes the drivers.  The job "contend" starts one concurrent acquisition for each wait in `waits`.
Each releases its lock immediately, and prints "released" or an error.  The driver exits at the end of its input.
With `guard`, the same client first acquires that lock, and holds it meanwhile."""
# seconds: 45
# sanitized: no
# quiet: yes
import itertools
import signal
import threading
import time

from client_drivers import LIMIT_S, install_drivers
from client_scenarios import SHORT_WAIT_S, run_concurrently, run_scenario, start_gateway, url_of, wait_waiters
from cluster import check, equal, run_case, wait_for
from faulty_proxy import FaultyProxy

TTL = 15
MANY, DESCRIPTORS = 300, 160


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")


def queue(t, url=None, position=1, **job):
    """Start a driver that waits behind the owner "rival"."""
    t.gateway.acquire(t.name, "rival")
    driver = t.start(url, **job) if "waits" in job else t.start(url, wait=7200, **job)
    wait_waiters(t.gateway, t.name, position)
    return driver


def check_place_is_kept(t, url, disturb):
    first = queue(t, url, ttl=TTL)
    second = queue(t, position=2)
    disturb()
    time.sleep(TTL + 1)  # A wait lease that is no longer renewed expires in this time.
    t.gateway.release(t.name, "rival")
    wait_for("a grant", LIMIT_S, lambda: not (first.lines.empty() and second.lines.empty()))
    check(second.lines.empty(), "the later waiter got the lock first")
    return first.held()


def place_is_kept_beyond_wait_max(t):
    check_place_is_kept(t, url_of(t.own_gateway("--wait-max", "1s")), lambda: None).release()


def place_is_kept_across_gateway_restart(t):
    def restart():
        gateway.process.kill()
        gateway.start()

    gateway = t.own_gateway()
    check_place_is_kept(t, url_of(gateway), restart).release()


def place_is_kept_with_frozen_gateway(t):
    frozen = t.own_gateway()
    check_place_is_kept(t, url_of(frozen, t.gateway), frozen.process.stop).release()


def place_is_kept_with_frozen_gateway_behind_balancer(t):
    """Every other poll, and every other repeated acquire, gets no response."""
    def balance(operation, n, forward):
        stalls = frozen.is_set() and operation in turns and next(turns[operation])
        return time.sleep(LIMIT_S) if stalls else forward()

    frozen, turns = threading.Event(), {name: itertools.cycle((True, False)) for name in ("wait", "acquire")}
    check_place_is_kept(t, FaultyProxy(t.gateway, balance).url, frozen.set).release()


def paused_waiter_expires_and_queues_again(t):
    waiter = queue(t, ttl=TTL)
    waiter.process.send_signal(signal.SIGSTOP)
    wait_waiters(t.gateway, t.name, 0)
    waiter.process.send_signal(signal.SIGCONT)
    wait_waiters(t.gateway, t.name, 1)
    t.gateway.release(t.name, "rival")
    waiter.held().release()


def timeout_leaves_a_shared_wait_lease(t):
    t.gateway.acquire(t.name, "rival")
    driver, error = t.expire_wait(op="contend", waits=[SHORT_WAIT_S, 7200])
    check("rival" in error, "the error does not name the holder")
    wait_waiters(t.gateway, t.name, 1)
    t.gateway.release(t.name, "rival")
    driver.expect("released")
    t.check_free()


def grant_of_abandoned_waiter_is_released(t):
    """A waiter cannot leave the queue, and another waiter keeps the wait lease alive."""
    def fault(operation, n, forward):
        if granted.is_set() and operation == "acquire" and ("release", 200) not in proxy.statuses:
            return 503, {}  # The other waiter must keep polling, even if its ticket is reported first.
        return (403, {}) if refusing.is_set() and operation != "wait" else forward()

    refusing, granted, proxy = threading.Event(), threading.Event(), FaultyProxy(t.gateway, fault)
    driver = queue(t, proxy.url, 2, op="contend", waits=[TTL, 7200], shared=True)
    wait_for("two polls", LIMIT_S, lambda: proxy.statuses.count(("wait", 200)) >= 2)
    refusing.set()
    driver.expect("error 403")
    refusing.clear()
    granted.set()
    t.gateway.release(t.name, "rival")
    driver.expect("released")
    wait_for("the release of both grants", LIMIT_S, lambda: proxy.statuses.count(("release", 200)) >= 2)


def rejected_poll_fails_the_waiters(t):
    t.gateway.acquire(t.name, "rival")
    for status in (401, 403):
        proxy = FaultyProxy(t.gateway, lambda operation, n, forward, status=status: (
            (status, {"detail": "access revoked"}) if operation == "wait" else forward()))
        driver = t.start(proxy.url, op="contend", waits=[7200] * 2)
        for _ in range(2):
            check("access revoked" in driver.expect(f"error {status}"), "the error does not name the cause")


def waiter_is_granted_without_polls(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: (405, {}) if operation == "wait" else forward())
    waiter = queue(t, proxy.url)
    t.gateway.release(t.name, "rival")
    waiter.held().release()


def many_waiters_need_few_descriptors(t):
    t.argv = ["prlimit", f"--nofile={DESCRIPTORS}", *t.argv]
    driver = queue(t, position=MANY, op="contend", waits=[7200] * MANY, limit=10, guard=f"{t.name}-guard").held()
    driver.set_note("renewed")
    t.gateway.release(t.name, "rival")
    for _ in range(MANY):
        driver.expect("released")
    driver.release()
    t.check_free()


def cancelled_waiters_all_leave_the_queue(t):
    driver = queue(t, position=MANY, op="contend", waits=[7200] * MANY)
    driver.process.send_signal(signal.SIGINT)
    driver.expect("error aborted")
    driver.process.stdin.close()
    driver.process.wait(LIMIT_S)
    equal(t.show().json["waiters"], 0, "the waiters after the exit")


SCENARIOS = (place_is_kept_beyond_wait_max, place_is_kept_across_gateway_restart, place_is_kept_with_frozen_gateway,
             place_is_kept_with_frozen_gateway_behind_balancer, paused_waiter_expires_and_queues_again,
             grant_of_abandoned_waiter_is_released, timeout_leaves_a_shared_wait_lease, rejected_poll_fails_the_waiters,
             waiter_is_granted_without_polls)


def main(t):
    commands = install_drivers(t)
    service = Service(t)
    failures = run_concurrently(service, commands, SCENARIOS)
    # These scenarios keep a CPU busy, so they run one at a time.
    failures += [run_scenario(service, argv, language, scenario) for language, argv in commands.items()
                 for scenario in (many_waiters_need_few_descriptors, cancelled_waiters_all_leave_the_queue)]
    check(not any(failures), "\n".join(filter(None, failures)))


if __name__ == "__main__":
    run_case(main)
