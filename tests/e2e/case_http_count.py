#!/usr/bin/python3
"""Several locks of a pool over HTTP, through two gateways, and the limit of a semaphore."""
# seconds: 5
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Events, Gateway, problem, read_answer
from http_queues import DAY, SECONDS, holders, queued, remaining_s, send, take, ticket, wait_queued
from leader import STABLE_LEADER


def pool(prefix, n=3):
    return [f"{prefix}/{i}" for i in range(n)]


def granted(response):
    """Return the token of each lock that the response grants."""
    equal(response.status, 200, f"a grant: {response}")
    return {lock["lock_id"]: lock["token"] for lock in response.json["locks"]}


def grants_all_or_none(g, h):
    names = pool("count", 4)
    g.acquire(names[1], "other")
    first = take(g, names, "me", count=2)
    equal(granted(first), {name: g.get("/locks/" + name).json["version"] for name in names[::2]}, "tokens")
    for more in {}, {"wait": 0.05}:
        refusal = take(h, names, "late", count=2, **more)
        equal((refusal.status, refusal.json["lock_id"], refusal.json["owner_id"]), (409, names[1], "other"), "refusal")
    g.release(names[1], "other")
    retry = take(h, names, "me", count=2)
    equal(granted(retry), granted(first), "the locks of a retry")
    equal((first.json["repeated"], retry.json["repeated"]), (False, True), "repeated")
    equal(holders(g, names), dict.fromkeys(names[::2], "me"), "holders")
    one = take(g, names, "one", count=1)
    equal(granted(one), {names[1]: one.json["token"]}, "a count of 1")


def largest_request_waits_and_is_granted(g):
    names = pool("large", 64)
    for owner in range(4):
        equal(list(granted(take(g, names, f"o{owner}", count=16))), names[16 * owner:][:16], "the first free locks")
    with send(g, names, "me", count=16, wait=600) as waiter:
        wait_queued(g, names[-1:], 1)
        for i in range(3, 64, 4):
            g.release(names[i], f"o{i // 16}")
        equal(list(granted(read_answer(waiter))), names[3::4], "the locks that were released")


def invalid_counts_are_refused(g):
    for names, count, field in ((pool("bad"), 0, "count"), (pool("bad"), 4, "count"), (pool("bad"), "2", "count"),
                                (pool("bad", 20), 17, "count"), (["bad/.holdfast", "bad/0"], 2, "lock_ids")):
        equal(problem(take(g, names, "me", count=count), 400, "bad-request", f"count {count}")["field"], field, "field")
    problem(g.acquire("bad/0", "me", count=1), 400, "bad-request", "a count without a pool")
    equal(holders(g, pool("bad")), {}, "holders")


def waiter_survives_a_leader_change(c, g, h):
    names = pool("lease")
    take(g, names, "holder", count=2)
    members = {"count": 2, "ttl": DAY, **ticket("lease")}
    generation = queued(take(g, names, "me", **members))
    c.cli("leader", "transfer")
    equal(queued(take(h, names, "me", **members)), generation, "the wait lease after a retry")
    g.release(names[1], "holder")
    equal(h.post("wait", {"wait_id": "lease"}).json["ready"], [1], "tickets")
    g.release(names[0], "holder")
    check(all(remaining_s(c, name) <= 600 for name in names[1:]), "an unconfirmed grant outlasts its wait lease")
    equal(list(granted(take(h, names, "me", **members))), names[1:], "the confirmed locks")
    check(all(remaining_s(c, name) > DAY / 2 for name in names[1:]), "a confirmed grant lacks its whole TTL")


def disconnect_leaves_every_queue(g):
    names = pool("gone")
    take(g, names, "holder", count=2)
    with send(g, names, "me", count=2, wait=600):
        wait_queued(g, names[:2], 1)
    wait_queued(g, names[:2], 0)
    equal(take(g, names, "next").json["lock_id"], names[2], "the lock that the waiter had reserved")


def jobs_of_different_sizes_all_finish(g, h):
    names = pool("gpu")
    devices = {name: threading.Lock() for name in names}

    def work(number, gateway, count):
        for _ in range(10):
            locks = granted(take(gateway, names[::(-1) ** number], f"w{number}", count=count, wait=SECONDS))
            equal(sum(devices[name].acquire(blocking=False) for name in locks), count, "devices that were idle")
            for name, token in locks.items():
                equal(gateway.renew(name, f"w{number}", token=token).status, 200, "the renewal")
                devices[name].release()
                equal(gateway.release(name, f"w{number}", token=token).status, 200, "the release")

    with ThreadPoolExecutor(6) as workers:
        list(workers.map(work, range(6), [g, h] * 3, [2, 2, 1, 1, 1, 3]))


def reads_show_the_limit_in_force(g):
    g.acquire("limited", "first", limit=5)
    g.acquire("limited", "second", limit=2)
    queued(g.acquire("limited", "third", limit=3, **ticket("limited")))
    lock = g.get("/locks/limited?details=true").json
    equal([x["limit"] for x in (lock, *lock["holds"], *lock["queue"])], [2, 5, 2, 3], "limits")
    equal([x["limit"] for x in g.get("/locks?prefix=limited").json["locks"]], [2], "the limit in a listing")


def events_show_the_limit(g):
    events = Events(g, "/locks/watched/events")
    events.next()  # The first event shows that the gateway has subscribed.
    g.acquire("watched", "me", limit=4)
    equal(events.until("granted")["limit"], 4, "the limit in an event")
    events.close()


def main(t):
    c = t.cluster(3, options=STABLE_LEADER).start()
    c.wait_leader()
    g, h = (Gateway(c, name, PATIENT).wait_ready() for name in ("1", "2"))
    wait_for("feature level 8", SECONDS, lambda: all(x.post("wait", {"wait_id": "-"}).status == 200 for x in (g, h)))
    grants_all_or_none(g, h)
    jobs_of_different_sizes_all_finish(g, h)
    for test in (largest_request_waits_and_is_granted, invalid_counts_are_refused, disconnect_leaves_every_queue,
                 reads_show_the_limit_in_force, events_show_the_limit):
        test(g)
    waiter_survives_a_leader_change(c, g, h)
    c.wait_digests_equal()


if __name__ == "__main__":
    run_case(main)
