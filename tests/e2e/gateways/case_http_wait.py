#!/usr/bin/python3
"""Waiting over HTTP: wait leases through two gateways, and a plain wait whose host is silent."""
# seconds: 15
import ctypes
import socket
import struct

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway, problem, read_answer, request
from gateway_logins import basic, let_in
from http_queues import DAY, SECONDS, body, n_queued, queued, remaining_s, ticket, wait_queued
from leader import STABLE_LEADER

SO_ATTACH_FILTER = 26


def begin_poll(g, wait_id):
    s = g.socket()
    s.sendall(request("POST", "/locks/wait", {"wait_id": wait_id, "wait": DAY}))
    g.wait_input_read()
    g.acquire("barrier", "me")  # This command follows the poll's, which then has its result.
    return s


def waiter_outlives_its_gateway_and_the_leader(c, g):
    doomed = Gateway(c, "doomed", PATIENT).wait_ready()
    g.acquire("job", "holder")
    generation = queued(doomed.acquire("job", "first", DAY, **ticket("first")))
    queued(g.acquire("job", "second", DAY, **ticket("second")))
    with begin_poll(doomed, "first") as poll:
        equal(doomed.process.end(), 0, "exit status")
        equal(read_answer(poll).json["generation"], generation, "the poll at shutdown")
    with begin_poll(g, "first") as poll:
        c.cli("leader", "transfer")
        g.release("job", "holder")
        news = read_answer(poll).json
    equal((news["generation"], news["ready"]), (generation, [1]), "the poll after the release")
    equal(g.post("wait", {"wait_id": "first"}).json, news, "a poll without the cursor")
    equal(g.post("wait", {"wait_id": "first", "cursor": news["cursor"], "wait": 0.05}).json["ready"], [], "tickets")
    check(remaining_s(c, "job") <= 600, "an unconfirmed grant outlasts its wait lease")
    equal(g.acquire("job", "first", DAY, **ticket("first")).status, 200, "the confirmation")
    check(remaining_s(c, "job") > DAY / 2, "a confirmed grant lacks its whole TTL")


def pools_and_sets_wait_too(g):
    for route in "acquire-any", "acquire-all":
        names = [f"{route}/a", f"{route}/b"]
        for name in names:
            g.acquire(name, "holder")
        for _ in range(2):
            queued(g.post(route, body(names, "me", DAY, **ticket(route))))
        equal([n_queued(g, name) for name in names], [1, 1], "waiters after a retry")
        for name in names:
            g.release(name, "holder")
        equal(g.post("wait", {"wait_id": route}).json["ready"], [1], "tickets")
        grant = g.post(route, body(names, "me", DAY, **ticket(route))).json
        check(grant["expires_in_ms"] > DAY * 500, f"{route} lacks its whole TTL: {grant}")


def release_removes_a_waiter_or_its_grant(g):
    g.acquire("left", "holder")
    for number in 1, 2:
        queued(g.acquire("left", f"o{number}", **ticket("left", number)))
    problem(g.release("left", "o2", wait_id="left", ticket=1), 400, "bad-request", "another owner's ticket")
    problem(g.release("left", "o1", wait_id="left", ticket=1), 404, "not-held", "a waiter's release")
    g.release("left", "holder")
    equal(g.release("left", "o2", wait_id="left", ticket=2).status, 200, "the release of an unconfirmed grant")
    equal(g.get("/locks/left").status, 404, "the lock")
    equal(g.post("wait", {"wait_id": "left", "wait": DAY}).json["generation"], None, "the wait lease")


def incomplete_requests_are_refused(g):
    for members in ({"wait_id": "w"}, {"ticket": 1}, {"wait_ttl": 5}, ticket("w", 0), ticket(""),
                    ticket("w", wait_ttl=0), {**ticket("w"), "wait": 1}):
        problem(g.acquire("invalid", "me", **members), 400, "bad-request", str(members))
    for members in {}, {"wait_id": "w", "cursor": -1}:
        problem(g.post("wait", members), 400, "bad-request", str(members))
    equal(g.get("/locks/invalid").status, 404, "the lock")


def wait_lease_belongs_to_its_subject(t, c):
    g = Gateway(c, "users", (*let_in(t, {"ann": "private", "bob": "private"}), "--timeout", "60s")).wait_ready()
    ann, bob = basic("ann"), basic("bob")
    g.acquire("private", "holder", headers=ann)
    generation = queued(g.acquire("private", "me", headers=ann, **ticket("w")))
    g.release("private", "me", headers=bob, wait_id="w", ticket=1)
    equal([g.post("wait", {"wait_id": "w"}, headers=user).json["generation"] for user in (ann, bob)],
          [generation, None], "each user's wait lease")
    equal(g.post("wait", {"wait_id": "w"}).status, 401, "a poll without credentials")


def plain_wait_ends_only_if_its_host_is_silent(g):
    g.acquire("plain", "holder")
    with g.send_acquire("plain", "live", DAY, wait=600) as live:
        wait_queued(g, ["plain"], 1)
        with g.send_acquire("plain", "silent", DAY, wait=600) as silent:
            wait_queued(g, ["plain"], 2)
            drop_all = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # BPF: return 0.
            silent.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(drop_all)))
            # The kernel measures the silence.  Other connections are dropped after 60 s.
            wait_for("the silent waiter to leave", 45, lambda: n_queued(g, "plain") == 1, pause=0.2)
        g.release("plain", "holder")
        check(read_answer(live).json["expires_in_ms"] > DAY * 500, "a plain wait lacks its whole TTL")


def main(t):
    c = t.cluster(3, options=STABLE_LEADER).start()
    c.wait_leader()
    g = Gateway(c, "1", PATIENT).wait_ready()
    wait_for("feature level 8", SECONDS, lambda: g.post("wait", {"wait_id": "none"}).status == 200)
    waiter_outlives_its_gateway_and_the_leader(c, g)
    for test in (pools_and_sets_wait_too, release_removes_a_waiter_or_its_grant, incomplete_requests_are_refused,
                 plain_wait_ends_only_if_its_host_is_silent):
        test(g)
    wait_lease_belongs_to_its_subject(t, c)
    c.wait_digests_equal()


if __name__ == "__main__":
    run_case(main)
