"""The column of tools/bench/neighbors.py in which both users log in to one gateway with a password."""
import contextlib
import http.client
import socket
import threading
from collections.abc import Callable, Iterator
from typing import Any

import peers_services as services
from neighbors_bench.frame import (BACKLOG, BACKLOG_NAMES, CULPRIT, HEALTHY, HELD, LEAKS_PER_S, N_HELD, TIMEOUT_S,
                                   TTL_S, Bug, Interface, Refused, Steps, User, hold_as_third_user, start_cluster)
from stalls_bench.gateway import encode
from stalls_bench.wire import lib

from gateway import Gateway  # type: ignore[import]
from gateway_logins import PASSWORD, basic, let_in  # type: ignore[import]

REFUSALS = (429, 503)
BUSY = f"{CULPRIT.name}/busy"


def start(test: Any, _endings: services.Endings) -> Any:
    cluster = start_cluster(test)
    # Both users may lock and read every path, like those that `holdfast gateway add-user` creates.
    gateway = Gateway(cluster, options=let_in(test, {HEALTHY.name: "/", CULPRIT.name: "/"}))
    gateway.cluster = cluster
    return gateway.wait_ready()


@contextlib.contextmanager
def refusable() -> Iterator[None]:
    try:
        yield
    except (ConnectionError, TimeoutError) as error:
        raise Refused(error) from error


class Client(threading.local):
    """A user's persistent connection.  Each thread has its own."""

    def __init__(self, gateway: Any, user: User = CULPRIT, password: str = PASSWORD) -> None:
        self.gateway = gateway
        self.connection = gateway.connection(TIMEOUT_S)
        self.headers = basic(user.name, password)

    def call(self, path: str, body: object = None, status: int = 200) -> Any:
        with refusable(), contextlib.ExitStack() as on_error:
            on_error.callback(self.connection.close)  # The next call reconnects.
            response = self.gateway.call("POST" if body else "GET", path, body, self.headers,
                                         connection=self.connection)
            on_error.pop_all()
        if response.status in REFUSALS:
            raise Refused(response)
        lib.equal(response.status, status, f"the status of {path}, with the response {response}")
        return response

    def acquire(self, name: str, owner: str = "holder", status: int = 200) -> None:
        self.call("/locks/acquire", {"lock_id": name, "owner_id": owner, "ttl": TTL_S}, status)


@refusable()
def send(gateway: Any, line: str, body: object = b"") -> socket.socket:
    """Send the culprit's request on a new connection, and return the connection."""
    connection: socket.socket = gateway.socket(TIMEOUT_S)
    connection.sendall(encode(line, body, f"Authorization: {basic(CULPRIT.name)['Authorization']}\r\n"))
    return connection


@refusable()
def get_and_keep(gateway: Any, path: str) -> socket.socket:
    """Read only the head of the response to a GET request, and return the open connection."""
    connection = send(gateway, f"GET {path}")
    response = http.client.HTTPResponse(connection)
    response.begin()
    if response.status in REFUSALS:
        raise Refused(response.status)
    lib.equal(response.status, 200, f"the status of {path}")
    return connection


def cycle(gateway: Any) -> Callable[[], None]:
    def run() -> None:
        client.acquire(name)
        client.call("/locks/release", {"lock_id": name, "owner_id": "holder"})

    client, name = Client(gateway, HEALTHY), f"{HEALTHY.name}/lock"
    return run


def leases(gateway: Any) -> Steps:
    client = Client(gateway)
    yield lambda i: client.acquire(f"{CULPRIT.name}/{i}")


def waiters(gateway: Any) -> Steps:
    leaked = []
    Client(gateway).acquire(BUSY)
    yield lambda i: leaked.append(send(gateway, "POST /locks/acquire",
                                       {"lock_id": BUSY, "owner_id": str(i), "ttl": TTL_S, "wait": TTL_S}))
    # The waiters may have used up the culprit's share of the gateway.
    lib.check(Client(gateway, HEALTHY).call(f"/locks/{BUSY}?details").json["queue"], "the busy lock has no waiters")


def directories(gateway: Any) -> Steps:
    client = Client(gateway)
    yield lambda i: client.acquire(f"{CULPRIT.name}/{i}/a/b/c/lock")


def watches(gateway: Any) -> Steps:
    leaked = []
    yield lambda i: leaked.append(get_and_keep(gateway, f"/locks/{HELD}/{i % N_HELD}/events"))


def connections(gateway: Any) -> Steps:
    leaked = []
    yield lambda _: leaked.append(get_and_keep(gateway, f"/locks/{HELD}/0"))


def retries(gateway: Any) -> Steps:
    client = Client(gateway)
    client.acquire(BUSY)
    yield lambda _: client.acquire(BUSY, "contender", 409)


def query_loop(path: str) -> Bug:
    def steps(gateway: Any) -> Steps:
        client = Client(gateway)
        # Parsing each response would make the culprit slower than the gateway.
        yield lambda _: lib.check(f'"{HELD}/'.encode() in client.call(path).body, f"{path} returns no lock")
    return Bug(steps)


def passwords(gateway: Any) -> Steps:
    client = Client(gateway, password=PASSWORD[::-1])
    yield lambda _: client.acquire(BUSY, status=401)


def reading(gateway: Any) -> Steps:
    readers = []
    yield lambda _: readers.append(get_and_keep(gateway, "/events"))
    lib.check(BACKLOG.encode() in readers[0].recv(65536), "the reader has no unread events")


INTERFACE = Interface("gateway", start, cycle, {
    **{steps.__name__: Bug(steps, LEAKS_PER_S) for steps in (leases, waiters, directories, watches, connections)},
    "retries": Bug(retries), "listings": query_loop(f"/locks?prefix={HELD}&limit={N_HELD}"),
    "history": query_loop(f"/history?path={HELD}&limit={N_HELD}"), "passwords": Bug(passwords),
    "reading": Bug(reading, backlog=lambda gateway: hold_as_third_user(gateway.cluster, BACKLOG_NAMES))})
