#!/usr/bin/python3
"""POST /locks/acquire-any: one lock of a pool over HTTP, through two gateways."""
# seconds: 22
import re
import threading
import time

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway, problem, read_answer
from http_queues import SECONDS, holders, n_queued, send, take, wait_queued
from leader import STABLE_LEADER


def first_free_lock_is_granted(g, h):
    """The first free lock is granted.  If none is free, the error names the one that expires first."""
    names = ("a/0", "a/1", "a/2")
    for i, name in enumerate(names):
        granted = take((g, h)[i % 2], names, f"worker-{i}", ttl=3000 - i * 1000)
        equal((granted.status, granted.json["lock_id"]), (200, name), f"grant: {granted}")
        equal(g.get("/locks/" + name).json["version"], granted.json["token"], "the token")
    refused = take(g, names, "late")
    equal((refused.status, refused.json["lock_id"], refused.json["owner_id"]), (409, "a/2", "worker-2"), "refused")
    check(refused.json["expires_at"] < g.get("/locks/a/1").json["expires_at"], f"the soonest: {refused}")
    refused = take(g, names, "late", wait=0.2)
    equal((refused.status, refused.json["lock_id"]), (409, "a/2"), "after a wait")
    equal(n_queued(g, "a/0"), 0, "remaining waiters")
    equal(take(g, ["a/0", "a/1"], "shares", mode="shared").status, 409, "a shared one of exclusive ones")
    for i, name in enumerate(names):
        equal(g.release(name, f"worker-{i}").status, 200, "release")


def retry_returns_the_same_lock(g, h):
    """A retry after a lost response returns the lock that the owner already holds."""
    names = ("l/0", "l/1", "l/2")
    equal(g.acquire("l/0", "other").status, 200, "the first is taken")
    lost = send(g, names, "me", ttl=600)
    wait_for("the grant", SECONDS, lambda: holders(g, names).get("l/1") == "me")
    equal(g.release("l/0", "other").status, 200, "and free now")
    again = [take(x, order, "me", ttl=600).json for x, order in ((h, names), (g, names[::-1]), (h, names))]
    equal({(a["lock_id"], a["token"]) for a in again}, {("l/1", g.get("/locks/l/1").json["version"])}, "the same")
    lost.close()
    equal(holders(g, names), {"l/1": "me"}, "what is held")
    equal(g.release("l/1", "me").status, 200, "release")


def retry_shares_the_waiting_request(g, h):
    """A retry arrives while the first request still waits.  Both succeed with the same grant."""
    names = ("w/0", "w/1")
    for name in names:
        equal(g.acquire(name, "other").status, 200, "taken")
    first = send(g, names, "me", wait=60)
    wait_queued(g, names, 1)
    second = send(h, names, "me", wait=60)
    wait_queued(g, names, 2)
    equal(g.release("w/1", "other").status, 200, "release")
    answers = [read_answer(s) for s in (first, second)]
    equal({(a.status, a.json["lock_id"]) for a in answers}, {(200, "w/1")}, "both responses")
    equal(len({a.json["token"] for a in answers}), 1, "tokens")
    wait_queued(g, names, 0)
    first.close()
    second.close()
    equal(holders(g, names), {"w/0": "other", "w/1": "me"}, "holders")
    equal((g.release("w/0", "other").status, g.release("w/1", "me").status), (200, 200), "release")


def concurrent_requests_of_one_owner_share_a_lock(g, h):
    """Concurrent requests of one owner at two gateways get the same lock, even while other locks become free."""
    names = [f"o/{i}" for i in range(4)]
    for _ in range(25):
        for name in names[:2]:
            equal(g.acquire(name, "other").status, 200, "taken")
        answers = []
        threads = [threading.Thread(target=lambda x=x, order=order: answers.append(take(x, order, "me")))
                   for x, order in ((g, names), (h, names[::-1]))]
        for thread in threads:
            thread.start()
        for name in names[:2]:
            h.release(name, "other")
        for thread in threads:
            thread.join()
        equal(len({(a.status, a.json.get("lock_id"), a.json.get("token")) for a in answers}), 1, f"answers: {answers}")
        equal([a.status for a in answers], [200, 200], "both requests are granted")
        got = answers[0].json["lock_id"]
        wait_for("the others to be free", SECONDS, lambda got=got: holders(g, names) == {got: "me"})
        equal(g.release(got, "me").status, 200, "release")


def free_at_once(g, h):
    """Two requests of one owner wait, and all locks become free together.  Return: the locks of the pools."""
    pools = [[f"f{i}/{k}" for k in range(3)] for i in range(6)]
    for names in pools:
        for name in names:
            equal(g.acquire(name, "other").status, 200, "taken")
        waiting = [send(x, names, "me", wait=60, ttl=3600) for x in (g, h)]
        wait_queued(g, names, 2)
        threads = [threading.Thread(target=g.release, args=(name, "other")) for name in names]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        answers = [read_answer(s) for s in waiting]
        equal(len({(a.status, a.json.get("lock_id"), a.json.get("token")) for a in answers}), 1, f"answers: {answers}")
        check(all(a.json["expires_in_ms"] > 3400000 for a in answers), f"the whole lease: {answers}")
        equal(g.release(answers[0].json["lock_id"], "me").status, 200, "release")
    return sum(pools, [])


def disconnect_leaves_all_queues(g, h):
    """A client that disconnects leaves all queues and holds no lock."""
    names = ("h/0", "h/1", "h/2")
    for name in names:
        equal(g.acquire(name, "other").status, 200, "taken")
    s = send(h, names, "gone", wait=60)
    wait_queued(g, names, 1)
    s.close()
    wait_queued(g, names, 0)
    for name in names:
        equal(g.release(name, "other").status, 200, "release")
    equal(holders(g, names), {}, "holders")


def workers_never_share_a_lock(g, h):
    """Eight workers use a pool of three locks, and no lock has two holders."""
    names, mutex, busy, wrong, used = ("p/0", "p/1", "p/2"), threading.Lock(), set(), [], []
    all_busy = threading.Event()

    def work(gateway, owner):
        for _ in range(3):
            granted = take(gateway, names, owner, wait=60)
            if granted.status != 200:
                wrong.append(granted)
                return
            name = granted.json["lock_id"]
            with mutex:
                wrong.extend([name] if name in busy else [])
                busy.add(name)
                used.append(name)
                if len(busy) == len(names):
                    all_busy.set()
            all_busy.wait(SECONDS)  # The first holders wait, so that the whole pool is in use at least once.
            time.sleep(0.01)
            with mutex:
                busy.remove(name)
            released = gateway.release(name, owner)
            wrong.extend([released] if released.status != 200 else [])

    threads = [threading.Thread(target=work, args=((g, h)[i % 2], f"worker-{i}")) for i in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal((wrong, len(used), set(used)), ([], 24, set(names)), "work on the pool")
    wait_for("all to be free", SECONDS, lambda: holders(g, names) == {})


def malformed_requests_are_rejected(g):
    for names in ([], "a", [1], ["a", "a"], ["a", ""], ["a", "../b"], [f"n{i}" for i in range(65)], None, {"a": 1}):
        document = problem(g.post("acquire-any", {"lock_ids": names, "owner_id": "me", "ttl": 1}), 400, "bad-request",
                           f"lock_ids {names}")
        equal(document["field"], "lock_ids", "the field")
    problem(g.post("acquire-any", {"lock_id": "a", "owner_id": "me", "ttl": 1}), 400, "bad-request", "lock_id")
    problem(g.post("acquire", {"lock_ids": ["a"], "owner_id": "me", "ttl": 1}), 400, "bad-request", "lock_ids")
    problem(take(g, ["a"], "me", mode="shared", limit=2), 400, "bad-request", "a shared semaphore")
    equal(take(g, [f"m/{i}" for i in range(64)], "me").json["lock_id"], "m/0", "64 locks")
    equal(take(g, ["m", "m/1"], "third").json["lock_id"], "m/1", "a pool with a directory")
    equal(g.release("m/1", "third").status, 200, "release")
    document = problem(take(g, ["m"], "you"), 409, "held", "a directory")
    equal((document["lock_id"], document["lock_acquired"]), ("m", False), "which can't be one")
    equal(g.release("m/0", "me").status, 200, "release")


def each_name_counts_against_the_rate(c):
    """Each named lock counts against the rate limit, and any excess delays later requests."""
    g = Gateway(c, "slow", (*PATIENT, "--rate-subject", "60/h:10", "--rate-owner", "60/h:6")).wait_ready()

    def left(answer):
        return dict(re.findall(r'"(\w+)";r=(\d+)', answer.headers["ratelimit"]))

    equal(left(take(g, ["r/0"], "one")), {"subject": "9", "owner": "5"}, "one lock")
    equal(left(take(g, [f"r/{i}" for i in range(4)], "four")), {"subject": "5", "owner": "2"}, "four")
    many = take(g, [f"r/{i}" for i in range(8)], "eight")
    equal((many.status, left(many)), (200, {"subject": "0", "owner": "0"}), "more than there are")
    refused = g.get("/locks/r/0")
    problem(refused, 429, "rate", "the next one")
    check(180 < int(refused.headers["retry-after"]) <= 240, f"it waits for what is owed: {refused.headers}")
    equal(g.process.end(), 0, "exit status")


def pool_of_64_works(g):
    names = [f"large/{i}" for i in range(64)]
    equal([take(g, names, f"worker-{i}").json["lock_id"] for i in range(64)], names, "a pool of 64")


def main(t):
    c = t.cluster(3, options=STABLE_LEADER).start()
    c.wait_leader()
    options = (*PATIENT, "--rate-subject", "1000000", "--rate-owner", "1000000")
    g, h = (Gateway(c, name, options).wait_ready() for name in ("1", "2"))
    left = free_at_once(g, h)
    equal(holders(g, left), {}, "locks granted in addition to the reported one")
    first_free_lock_is_granted(g, h)
    retry_returns_the_same_lock(g, h)
    retry_shares_the_waiting_request(g, h)
    concurrent_requests_of_one_owner_share_a_lock(g, h)
    disconnect_leaves_all_queues(g, h)
    workers_never_share_a_lock(g, h)
    malformed_requests_are_rejected(g)
    each_name_counts_against_the_rate(c)
    pool_of_64_works(g)
    check(b'requests_total{call="acquire_any",status="200"}' in g.get("/metrics").body, "metrics")
    for x in (g, h):
        equal(x.process.end(), 0, "exit status")


if __name__ == "__main__":
    run_case(main)
