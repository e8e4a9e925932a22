#!/usr/bin/python3
"""POST /locks/acquire-all, the `repeated` member of acquire responses, null members, and GET /."""
# seconds: 10
from urllib.parse import urljoin

import gateway_logins
from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway, problem, read_answer, request
from http_queues import SECONDS, body, holders, wait_queued
from leader import STABLE_LEADER
from wire import decode, one


def take(g, names, owner, **more):
    return g.post("acquire-all", body(names, owner, **more))


def send(g, names, owner, route="acquire-all"):
    """Send a waiting request and return its socket."""
    s = g.socket()
    s.sendall(request("POST", "/locks/" + route, body(names, owner, wait=600)))
    return s


def receive(s):
    with s:
        return read_answer(s)


def tokens(response):
    equal(response.status, 200, f"acquire-all: {response}")
    return {lock["lock_id"]: lock["token"] for lock in response.json["locks"]}


def all_or_none(g, h):
    names = ["all/c", "all/a", "all/b"]
    g.acquire("all/b", "other")
    for wait in (0, 0.05):
        refused = take(g, names, "me", wait=wait)
        equal((refused.status, refused.json["lock_id"], refused.json["owner_id"]), (409, "all/b", "other"), "conflict")
        equal(holders(g, names), {"all/b": "other"}, "holders after a conflict")
    g.release("all/b", "other")
    first, retry = take(g, names, "me"), take(h, names[::-1], "me")
    equal(list(tokens(first)), names, "order of the locks")
    equal(tokens(retry), tokens(first), "tokens of a retry")
    equal((first.json["repeated"], retry.json["repeated"]), (False, True), "repeated")
    for name, token in tokens(first).items():
        equal(h.renew(name, "me", token=token).status, 200, f"renew {name}")
        equal(h.release(name, "me", token=token).status, 200, f"release {name}")
    slots = ["slots/a", "slots/b"]
    g.acquire("slots/a", "x", limit=3)
    equal([take(g, slots[1:], owner, limit=2).status for owner in "xy"], [200, 200], "semaphore slots")
    equal(take(g, slots, "z", limit=2).json["lock_id"], "slots/b", "the full semaphore")
    g.acquire("tree/.holdfast", "other")
    refused = take(g, ["free", "tree/x"], "me").json
    equal((refused["lock_id"], refused["blocked_by"]), ("tree/x", "tree/.holdfast"), "conflict with a tree lock")


def already_held(g, h):
    """The request neither replaces nor weakens a hold that the owner has."""
    token = g.acquire("own/b", "me", ttl=6000).json["token"]
    granted = take(h, ["own/a", "own/b", "own/c"], "me", mode="shared")
    equal((tokens(granted)["own/b"], granted.json["repeated"]), (token, False), "one lock was held")
    check(granted.json["expires_in_ms"] <= 600000, f"the shortest lease is reported: {granted}")
    kept = g.get("/locks/own/b").json
    equal((kept["mode"], kept["ttl"]), ("exclusive", 6000), "the existing hold")
    upgraded = tokens(take(g, ["own/a", "own/b"], "me"))
    check(upgraded["own/a"] > tokens(granted)["own/c"] and upgraded["own/b"] == token, f"an upgrade: {upgraded}")
    g.acquire("own/slot", "me", limit=2)
    problem(take(g, ["own/d", "own/slot"], "me"), 409, "held", "another limit")
    equal(holders(g, ["own/d"]), {}, "holders after a refusal")
    again = take(g, ["own/c", "own/b"], "me", mode="shared", ttl=9000)
    equal((again.json["repeated"], g.get("/locks/own/c").json["ttl"]), (True, 9000), "all locks were held")


def waiter_acquires_nothing_early(g, h):
    """A waiter acquires nothing early, shares its grant with its retry, and keeps older holds if it disconnects."""
    names = ["wait/a", "wait/b", "wait/mine"]
    g.acquire("wait/b", "other")
    g.acquire("wait/mine", "me")
    before = holders(g, names)
    with send(g, names, "me"):
        wait_queued(g, ["wait/b"], 1)
        equal((holders(g, names), g.metric("holdfast_gateway_waiting")), (before, 1), "state while waiting")
    wait_queued(g, ["wait/b"], 0)
    equal(holders(g, names), before, "holders after a disconnect")
    first = send(g, names, "me")
    wait_queued(g, ["wait/b"], 1)
    retry = send(h, names[::-1], "me")
    wait_queued(g, ["wait/b"], 2)
    g.release("wait/b", "other")
    first, retry = receive(first), receive(retry)
    equal(tokens(retry), tokens(first), "tokens of an overlapping retry")
    equal((first.json["repeated"], retry.json["repeated"]), (False, True), "repeated")


def grant_accounts_for_changes_during_the_wait(g):
    """A late grant keeps a lease that the owner acquired during the wait, and acquires one that it released."""
    names = ["late/kept", "late/busy", "late/released"]
    g.acquire("late/busy", "other")
    released = g.acquire("late/released", "me").json["token"]
    waiter = send(g, names, "me")
    wait_queued(g, ["late/busy"], 1)
    kept = g.acquire("late/kept", "me", ttl=6000).json["token"]
    g.release("late/released", "me")
    g.release("late/busy", "other")
    granted = tokens(receive(waiter))
    equal((granted["late/kept"], g.get("/locks/late/kept").json["ttl"]), (kept, 6000), "the kept lease")
    check(granted["late/released"] > released, f"a new token: {granted}")
    equal([g.release(name, "me", token=granted[name]).status for name in names], [200] * 3, "release by token")


def unreported_grant_is_undone(g):
    """A grant that is too short to report is undone, except for a lease that another request reported."""
    token = g.acquire("undo/kept", "me", ttl=6000).json["token"]
    for _ in range(5):
        take(g, ["undo/new", "undo/kept"], "me", ttl=0.01)
    wait_for("the short lease to end", SECONDS, lambda: not holders(g, ["undo/new"]))
    equal(g.renew("undo/kept", "me", token=token).status, 200, "the reported lease")


def repeated(g, h):
    steps = [x.acquire("rep/one", "me", mode=mode).json["repeated"]
             for x, mode in ((g, "shared"), (h, "shared"), (g, "exclusive"), (h, "exclusive"), (g, "shared"))]
    equal(steps, [False, True, False, True, True], "repeated across an upgrade")
    pool = ["rep/a", "rep/b"]
    equal([x.post("acquire-any", body(pool, "me")).json["repeated"] for x in (g, h)], [False, True], "acquire-any")
    for names in (["rep/w"], ["rep/x", "rep/y"]):
        tokens(take(g, names, "other"))
        waiters = []
        for x in (g, h):
            waiters.append(send(x, names, "me", "acquire-any"))
            wait_queued(g, names, len(waiters))
        g.release(names[0], "other")
        equal([receive(s).json["repeated"] for s in waiters], [False, True], f"waiters for {names}")


def retry_returns_the_first_result(c):
    """After a leader change, a resent command reports what it did the first time (1: new, 2: repeated)."""
    def grant(connection, seq):
        command = connection.command_body("acquire", ["cached"], seq, f7="me", f9=2, f13=600000)
        return one(decode(one(connection.request(3, command, SECONDS), 3, b"")), 17)

    for expected in (1, 2):
        old = c.wait_leader()
        before = old.connect()
        before.open_session()
        equal(grant(before, 1), expected, "first result")
        c.cli("leader", "transfer")
        wait_for("another leader", SECONDS, lambda old=old: c.leader() not in (None, old))
        after = c.wait_leader().connect()
        after.session_id = before.session_id
        equal(grant(after, 1), expected, "cached result")


def invalid(g):
    many = [f"many/{i}" for i in range(17)]
    for names in ([], many, ["x", "x"], ["x", "x/y"], ["x/y/z", "x/.holdfast"], ["x", "x/.holdfast"], ["x", "/y"]):
        equal(problem(take(g, names, "me"), 400, "bad-request", f"{names}")["field"], "lock_ids", "field")
    check("1 to 16" in take(g, many, "me").json["detail"], "the error states the limit")
    equal(len(tokens(take(g, many[:16], "me"))), 16, "the longest list")
    problem(take(g, ["many", "not-taken"], "me"), 409, "held", "a directory")
    tokens(take(g, ["acquire-all"], "me"))
    equal(g.get("/locks/acquire-all").json["owner_id"], "me", "a lock named like the route")


def null_means_default_except_for_tokens(g):
    nulls = dict.fromkeys(("mode", "wait", "limit", "lock_delay", "note"))
    equal((g.acquire("null/a", "me", **nulls).status, take(g, ["null/b"], "me", **nulls).status), (200, 200), "acquire")
    equal(g.get("/locks/null/a").json["mode"], "exclusive", "default mode")
    for route, members in (("renew", {"owner_id": "me", "ttl": 600}), ("release", {"owner_id": "me"}), ("break", {})):
        refused = g.post(route, {"lock_id": "null/a", "token": None, **members})
        equal(problem(refused, 400, "bad-request", f"{route} with a null token")["field"], "token", "field")
    equal(g.post("break", {"lock_id": "null/a", "reason": None}).status, 200, "break")


def root_redirects_to_the_ui(g):
    response = g.get("/")
    equal((response.status, urljoin("/prefix/", response.headers["location"])), (302, "/prefix/ui"), "GET /")
    problem(g.get("/", headers={"Host": "gateway.example"}), 403, "forbidden", "GET / where the web UI is unavailable")


def each_name_is_authorized_and_rate_limited(t, c):
    """Every name is authorized and counts against the rate limit."""
    options = gateway_logins.let_in(t, {"ann": "ann"})
    g = Gateway(c, "policy", (*options, "--timeout", "60s", "--rate-owner", "1/h:3")).wait_ready()
    headers = gateway_logins.basic("ann")
    denied = problem(g.post("acquire-all", body(["ann/a", "bob/b"], "x"), headers=headers), 403, "forbidden", "policy")
    check("bob/b" in denied["detail"], f"the error names the lock: {denied}")
    equal(g.get("/locks/ann/a", headers=headers).status, 404, "the permitted lock")
    three = body(["ann/a", "ann/b", "ann/c"], "y")
    equal([g.post("acquire-all", three, headers=headers).status for _ in range(2)], [200, 429], "rate limit")


def shutdown_fails_waiters_with_503(g, h):
    g.acquire("stop/b", "other")
    waiter = send(h, ["stop/a", "stop/b"], "me")
    wait_queued(g, ["stop/b"], 1)
    equal(h.process.end(), 0, "exit status")
    problem(receive(waiter), 503, "stopping", "a waiter at shutdown")
    wait_queued(g, ["stop/b"], 0)


def second_upgrade_is_a_deadlock(g, h):
    for number, sizes in enumerate(((2, 2), (1, 2), (2, 1))):
        name = f"upgrade/{number}"
        first, second = ([f"{name}{owner}", name][-size:] for owner, size in zip("ab", sizes))
        for owner in "ab":
            g.acquire(name, owner, mode="shared")
        waiter = send(g, first, "a")
        wait_for("the first upgrade to wait", SECONDS, lambda: g.get(f"/locks/{name}").json["waiters"])
        problem(take(h, second, "b", wait=600), 409, "deadlock", f"the second upgrade, with sets of {sizes}")
        equal(h.release(name, "b").status, 200, "the release of the shared hold that stayed")
        equal(list(tokens(receive(waiter))), first, "the first upgrade")


def main(t):
    c = t.cluster(3, options=STABLE_LEADER).start()
    c.wait_leader()
    options = (*PATIENT, "--rate-subject", "1000000", "--rate-owner", "1000000")
    g, h = (Gateway(c, name, options).wait_ready() for name in ("1", "2"))
    for test in (all_or_none, already_held, waiter_acquires_nothing_early, repeated, second_upgrade_is_a_deadlock,
                 shutdown_fails_waiters_with_503):
        test(g, h)
    for test in (grant_accounts_for_changes_during_the_wait, unreported_grant_is_undone, invalid,
                 null_means_default_except_for_tokens, root_redirects_to_the_ui):
        test(g)
    check(g.metric('holdfast_gateway_requests_total{call="acquire_all",status="200"}') > 0, "metrics")
    each_name_is_authorized_and_rate_limited(t, c)
    equal(g.process.end(), 0, "exit status")
    retry_returns_the_first_result(c)


if __name__ == "__main__":
    run_case(main)
