"""No limit of a gateway refuses a renewal, a release or a poll, and such requests are no way around the limits."""
# seconds: 10
import concurrent.futures
import contextlib
import json
import time

from cluster import check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Gateway, problem, read_answer
from gateway_logins import basic, let_in

SHOP, BILLING = basic("shop"), basic("billing")
WRONG = basic("shop", "an-outdated-password")
ALLOWANCE, PAUSE = 20, 0.1  # Of tools/gateway/http/upkeep.c.
MACHINE = {"client_params": {"group": "web", "id": "me"}}
FLEETLOCK = {**SHOP, "fleet-lock-protocol": "true"}


@contextlib.contextmanager
def limited(t, c, *options):
    g = Gateway(c, "limited", (*let_in(t, {"shop": "/", "billing": "/"}, operators=["shop"]), *LONG_TIMEOUT, *options))
    yield g.wait_ready()
    equal(g.process.end(), 0, "the exit status")


def queue(g, lock_id, wait_id):
    queued = g.acquire(lock_id, wait_id, headers=SHOP, wait_id=wait_id, ticket=1, wait_ttl=600)
    check(queued.json.get("queued"), f"the waiter is not queued: {queued}")


def upkeep_is_served(other, g, name):
    """The locks come from another gateway, as after a failover, so `g` knows nothing about them."""
    token = other.acquire(name, "me", headers=SHOP).json["token"]
    queue(other, name, name)
    equal(other.call("LOCK", "/terraform/state", {"ID": "me"}, SHOP).status, 200, "the Terraform lock")
    equal(other.call("POST", "/fleetlock/v1/pre-reboot", MACHINE, FLEETLOCK).status, 200, "the reboot slot")
    problem(g.acquire(f"{name}-new", "me", headers=SHOP), 429, "rate", f"{name}: an acquire")
    equal(g.renew(name, "me", token=token, headers=SHOP).status, 200, f"{name}: a renewal")
    check(g.post("wait", {"wait_id": name}, headers=SHOP).json.get("generation"), f"{name}: the poll was not served")
    equal(g.release(name, "me", token=token, headers=SHOP).status, 200, f"{name}: a release")
    check(g.call("UNLOCK", "/terraform/state", {"ID": "me"}, SHOP).json.get("released"), f"{name}: Terraform's unlock")
    check(g.call("POST", "/fleetlock/v1/steady-state", MACHINE, FLEETLOCK).json.get("released"), f"{name}: FleetLock")
    equal(g.acquire(f"{name}-billing", "me", headers=BILLING).status, 200, f"{name}: another user's acquire")


def flood(send, n=200):
    """Send requests on 20 connections.  Return their statuses, and how many the allowance covers."""
    def timed(i):
        start = time.monotonic()
        return send(i), time.monotonic() - start

    start = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        results = list(pool.map(timed, range(n)))
    n_allowed = ALLOWANCE * (1 + time.monotonic() - start)
    n_fast = sum(seconds < PAUSE for _, seconds in results)
    check(n_fast <= n_allowed, f"{n_fast} responses had no pause, more than {n_allowed:.0f}")
    return [response.status for response, _ in results], n_allowed


def rate_limits_spare_upkeep(t, c, other):
    for option in "--rate-subject", "--rate-owner":
        with limited(t, c, option, "1/h:1") as g:
            equal(g.acquire(f"first{option}", "me", headers=SHOP).status, 200, "the acquire within the limit")
            upkeep_is_served(other, g, option[2:])


def false_claims_and_loops_are_limited(t, c, other):
    with limited(t, c, "--rate-subject", "1/h:1") as g:
        token = g.acquire("kept", "me", headers=SHOP).json["token"]
        problem(g.renew("lost", "me", headers=SHOP), 409, "not-held", "one renewal of a lost lock")
        claims = [lambda i: g.renew("kept", "me", token=token + 1 + i, headers=SHOP),
                  lambda i: g.renew(f"missing-{i}", "me", headers=SHOP),
                  lambda i: g.release(f"missing-{i}", "me", headers=SHOP),
                  lambda i: g.post("wait", {"wait_id": f"missing-{i}", "wait": 60}, headers=SHOP),
                  lambda i: g.post("renew", b"{", headers=SHOP)]
        statuses, n_allowed = flood(lambda i: claims[i % 5](i))
        check(len(statuses) - statuses.count(429) <= n_allowed, f"too many false claims were served: {statuses}")
        statuses, _ = flood(lambda i: g.renew("kept", "me", token=token, headers=SHOP))
        equal(set(statuses), {200}, "the statuses of a loop of genuine renewals")
        equal(other.call("LOCK", "/terraform/theirs", {"ID": "x"}, BILLING).status, 200, "another user's state")
        problem(g.call("UNLOCK", "/terraform/theirs", b"", SHOP), 429, "rate", "an unlock that needs a break")
        equal(other.get("/locks/terraform/theirs", headers=BILLING).status, 200, "that lock afterwards")


def full_share_spares_upkeep_but_parks_no_poll(t, c, other):
    with limited(t, c, "--connections-max", "16") as g, contextlib.ExitStack() as stack:
        equal(other.acquire("busy", "holder", headers=BILLING).status, 200, "the holder")
        for i in range(8):
            connection = stack.enter_context(contextlib.closing(g.connection()))
            connection.request("POST", "/locks/acquire", json.dumps(
                {"lock_id": "busy", "owner_id": f"waiter-{i}", "ttl": 30, "wait": 600}), SHOP)
        wait_for("the waiters", 60, lambda: g.metric("holdfast_gateway_waiting") == 8)
        upkeep_is_served(other, g, "share")
        queue(other, "busy", "patient")
        poll = g.post("wait", {"wait_id": "patient", "wait": 600}, headers=SHOP, timeout=30)
        check(poll.json.get("generation"), f"the poll beyond the share did not renew its wait lease: {poll}")


def wrong_passwords_spare_upkeep_and_other_users(t, c, other):
    with limited(t, c, "--rate-failed", "1/h:4") as g:
        equal([g.get("/locks/a", headers=WRONG).status for _ in range(6)], [401] * 4 + [429] * 2, "wrong passwords")
        upkeep_is_served(other, g, "login")
        token = other.acquire("guarded", "me", headers=SHOP).json["token"]
        responses = [g.renew("guarded", "me", token=token, headers=WRONG), g.renew("missing", "me", headers=SHOP),
                     g.post("renew", b"{", headers=SHOP)]
        equal({(r.status, r.body, *sorted(r.headers)) for r in responses},
              {(429, responses[0].body, *sorted(responses[0].headers))}, "the responses to wrong and right passwords")


def paused_loops_make_room_for_new_clients(t, c):
    with limited(t, c, "--rate-failed", "1/h:4", "--connections-max", "16") as g, contextlib.ExitStack() as stack:
        equal([g.get("/locks/a", headers=WRONG).status for _ in range(5)][-1], 429, "wrong passwords")
        claim = f"POST /locks/renew HTTP/1.1\r\nHost: localhost\r\nAuthorization: {WRONG['Authorization']}\r\n\r\n"
        g.process.freeze()
        for _ in range(17):
            stack.enter_context(g.socket()).sendall(claim.encode() * 500)  # The pauses add up to 50 s.
        new = stack.enter_context(contextlib.closing(g.connection()))
        new.request("GET", "/locks/free", headers=BILLING)
        g.process.cont()
        problem(read_answer(new.sock, 45), 404, "free", "the new client's request")


def guesses_at_many_names_throttle_the_address(t, c):
    with limited(t, c, "--rate-failed", "1/h:4") as g:
        equal([g.get("/locks/a", headers=basic(f"user-{i}")).status for i in range(5)], [401] * 4 + [429], "guesses")
        problem(g.get("/locks/a", headers=BILLING), 429, "rate", "a right password")


def main(t):
    c = t.cluster(1).start()
    other = Gateway(c, "other", (*let_in(t, {"shop": "/", "billing": "/"}), *LONG_TIMEOUT)).wait_ready()
    rate_limits_spare_upkeep(t, c, other)
    false_claims_and_loops_are_limited(t, c, other)
    full_share_spares_upkeep_but_parks_no_poll(t, c, other)
    wrong_passwords_spare_upkeep_and_other_users(t, c, other)
    paused_loops_make_room_for_new_clients(t, c)
    guesses_at_many_names_throttle_the_address(t, c)


if __name__ == "__main__":
    run_case(main)
