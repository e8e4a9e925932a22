"""Pass a lock from the owner "rival" to a waiting driver, through a proxy that controls the poll with the grant."""
import json
import threading
import time
from collections.abc import Callable
from typing import Any

from client_drivers import LIMIT_S
from client_scenarios import Trial
from cluster import check, equal
from faulty_proxy import Document, FaultyProxy
from gateway import read_answer, request

TTL = 30  # The default of the clients, and the longest wait lease.
# A client repeats a waiter's request after a second, or after twice the time of its previous request if that is longer.
LATENCY_S = 2

Reply = tuple[int, dict[str, Any]] | None
Forward = Callable[[], Reply]
Fault = Callable[[str, dict[str, Any], Forward], Reply]


class Handoff:
    """The rival releases its lock while the driver's poll is open at the gateway.

    on_grant:  Runs before the proxy passes that poll's response on, and returns false to drop the response.
    fault:     Handles the other requests, given the operation, the body and a function that forwards the request.
    polls:     The number of earlier polls, which `fault` handles.
    latency_s: The delay of the driver's first acquire, which has no ticket."""

    def __init__(self, t: Trial, on_grant: Callable[["Handoff"], bool] = lambda handoff: True,
                 fault: Fault = lambda operation, body, forward: forward(), polls: int = 0, latency_s: float = 0,
                 **job: Any) -> None:
        self.t, self.on_grant, self.fault, self.polls, self.latency_s = t, on_grant, fault, polls, latency_s
        self.names = job.get("names", [t.name])
        self.response: Document  # Of the poll.  on_grant can change its header.
        self.grant: dict[str, Any] = {}  # The header as the gateway sent it.
        self.queued: list[dict[str, Any]] = []  # The acquires with a ticket that preceded the grant.
        self.is_granted = False
        self.responded = threading.Event()
        for name in self.names:
            equal(t.gateway.acquire(name, "rival").status, 200, "status of the rival's acquire")
        self.proxy = FaultyProxy(t.gateway, self.handle)
        self.driver = t.start(self.proxy.url, **{"ttl": TTL, **({} if "waits" in job else {"wait": 7200}), **job})
        check(self.responded.wait(LIMIT_S), "no poll has reported the grant")

    def handle(self, operation: str, n: int, forward: Forward) -> Reply:
        body = self.proxy.bodies(operation)[n - 1]
        if operation.startswith("acquire") and not self.is_granted:
            if "ticket" in body:
                self.queued.append(body)
            else:
                time.sleep(self.latency_s)
        elif operation == "wait" and n == self.polls + 1:
            return self.grant_during(body)
        elif operation == "wait" and n > self.polls:  # After a timeout, the next poll must not take the grant away.
            self.responded.wait(LIMIT_S)
        return self.fault(operation, body, forward)

    def grant_during(self, poll: dict[str, Any]) -> Reply:
        gateway = self.t.gateway
        with gateway.socket() as connection:
            connection.sendall(request("POST", "/locks/wait", {**poll, "wait": TTL}))
            self.t.show()  # During this round trip to the cluster, the gateway reads the poll.
            self.is_granted = True
            for name in self.names:
                gateway.release(name, "rival")
            self.response = Document(read_answer(connection))
        self.grant = json.loads(self.response.grant or "{}")
        is_delivered = self.on_grant(self)
        self.responded.set()
        return (200, self.response) if is_delivered else None

    def is_confirmed(self) -> bool:
        """Return whether an acquire of the driver has succeeded."""
        return any(operation.startswith("acquire") and status == 200 for operation, status in self.proxy.statuses)

    def releases(self) -> list[dict[str, Any]]:
        return self.proxy.bodies("release")

    def check_ticket_is_named(self, release: dict[str, Any]) -> None:
        for field in ("wait_id", "ticket"):
            equal(release.get(field), self.queued[0][field], f"{field} of the release")


def hand_off_in_one_commit(t: Trial, **options: Any) -> Handoff:
    """Return a handoff whose driver holds the lock without a confirmation.

    A client must confirm after a timeout.  A slow first acquire lengthens the timeout of the second."""
    handoff = Handoff(t, latency_s=LATENCY_S, **options)
    handoff.driver.held()
    check(not handoff.is_confirmed(), f"the client repeated its acquire: it sent its ticket {len(handoff.queued)} "
          f"times before the grant {handoff.grant}")
    equal(handoff.driver.token, handoff.grant["token"], "the token")
    return handoff
