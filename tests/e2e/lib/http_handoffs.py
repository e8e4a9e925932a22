"""Hand a lock to a waiter whose poll is open, and read the grant from the poll's response."""
import contextlib
import json
from collections.abc import Callable
from typing import Any

from cluster import equal
from gateway import Answer, Gateway, read_answer
from http_queues import DAY, queued, ticket

Login = dict[str, str]


def poll_during(g: Gateway, wait_id: str, action: Callable[[], object], login: Login | None = None) -> Answer:
    """Return the response to a poll that the cluster has executed before `action` runs."""
    with contextlib.closing(g.connection()) as connection:
        connection.request("POST", "/locks/wait", json.dumps({"wait_id": wait_id, "wait": DAY}), login or {})
        g.wait_input_read()
        equal(g.post("wait", {"wait_id": "barrier"}, headers=login).status, 200, "a command that follows the poll")
        action()
        return read_answer(connection.sock)


def grant_of(poll: Answer) -> dict[str, Any] | None:
    """Return the grant of a poll, which must list the ticket 1."""
    equal((poll.status, sorted(poll.json), poll.json["ready"]), (200, ["cursor", "generation", "ready"], [1]),
          "the poll's response")
    return json.loads(poll.headers["holdfast-grant"]) if "holdfast-grant" in poll.headers else None


def hand_over(g: Gateway, name: str, owner: str = "me", ttl: float = DAY, **members: object) -> Answer:
    """Queue a waiter in the wait lease `name`, release the lock, and return the response to the open poll."""
    equal(g.acquire(name, "holder", limit=members.get("limit")).status, 200, "the holder's acquire")
    queued(g.acquire(name, owner, ttl, **ticket(name), **members))
    return poll_during(g, name, lambda: g.release(name, "holder"))


def release_and_close_ticket(g: Gateway, name: str, token: int) -> None:
    """Release the grant of hand_over(), and check that a late copy of the acquire does not take the lock again."""
    equal(g.release(name, "me", token=token, wait_id=name, ticket=1, request_id=name).status, 200, "the release")
    late = g.acquire(name, "me", DAY, **ticket(name))
    equal((late.status, late.json.get("queued")), (409, None), "a late acquire")
    equal(g.get("/locks/" + name).status, 404, "the lock")
    equal(g.post("wait", {"wait_id": name}).json["generation"], None, "the wait lease")
