"""The rows of tools/bench/stalls for the routes of a gateway."""
import contextlib
import json
from collections.abc import Callable, Iterator
from typing import Any

from stalls_bench.frame import HELD, PAST, QUEUE, WIDE, Call, Client, Row, gateway, long_path, session, shared
from stalls_bench.node import CROWD, Setup, crowded_locks, long_names
from stalls_bench.wire import acquire, execute, lib

BODY_BYTES = 65536
OWNER = "o" * 1024
POSTS = {"acquire": "POST /locks/acquire", "acquire_any": "POST /locks/acquire-any",
         "acquire_all": "POST /locks/acquire-all", "release": "POST /locks/release", "renew": "POST /locks/renew",
         "wait": "POST /locks/wait", "break": "POST /locks/break", "pre_reboot": "POST /fleetlock/v1/pre-reboot",
         "steady_state": "POST /fleetlock/v1/steady-state", "terraform_lock": "LOCK /terraform/state",
         "terraform_unlock": "UNLOCK /terraform/state"}


def encode(line: str, body: object = b"", headers: str = "") -> bytes:
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    return (f"{line} HTTP/1.1\r\nHost: localhost\r\nfleet-lock-protocol: true\r\n{headers}"
            f"Content-Length: {len(data)}\r\n\r\n").encode() + data


def exchange(connection: Any, request: bytes, *statuses: int) -> None:
    connection.sendall(request)
    response = gateway.read_answer(connection)
    lib.check(response is not None and response.status in statuses, f"{request[:40]!r} has the response {response}")


def row(name: str, routes: str, requests: Callable[[Client], list[tuple[bytes, int]]],
        setup: Setup = lambda _: contextlib.nullcontext()) -> Row:
    """Return a row that sends requests in order, and expects a status for each."""
    def steps(client: Client) -> Iterator[Call]:
        def send() -> None:
            for request, status in pairs:
                exchange(connection, request, status)

        pairs = requests(client)
        with setup(client), client.site.gateway.socket() as connection:
            yield send
    return Row(f"gateway: {name}", tuple(f"route:{route}" for route in routes.split()), steps)


def fixed(name: str, route: str, request: bytes, status: int, count: int = 1,
          setup: Setup = lambda _: contextlib.nullcontext()) -> Row:
    return row(name, route, lambda _: [(request, status)] * count, setup)


def get(route: str, target: str, status: int = 200, name: str = "",
        setup: Setup = lambda _: contextlib.nullcontext()) -> Row:
    return fixed(f"GET {name or target}", route, encode(f"GET {target}"), status, 2, setup)


def post(route: str, status: int = 200, **members: object) -> tuple[bytes, int]:
    """Return a request that white space pads to the largest body, and its status."""
    return encode(POSTS[route], json.dumps(members).encode().ljust(BODY_BYTES, b"\n")), status


def lease_cycle(client: Client) -> list[tuple[bytes, int]]:
    lock: dict[str, Any] = {"lock_id": long_path(client.name, 0), "owner_id": OWNER}
    return [post("acquire", **lock, ttl=600, note="\x01" * 256), post("renew", **lock, ttl=600, note="n" * 256),
            post("release", **lock), post("acquire", **lock, ttl=600),
            post("break", lock_id=lock["lock_id"], free="now")]


def several(route: str, count: int, status: int) -> Row:
    def requests(client: Client) -> list[tuple[bytes, int]]:
        # 64 names of 1023 bytes would not fit into a body.
        names = [long_path(client.name, 0)[:1000] + str(i) for i in range(count)]
        return [post(route, status, lock_ids=names, owner_id="o", ttl=5)]
    return row(f"{route} of {count} long names", route, requests)


def wait_in_queue(client: Client) -> list[tuple[bytes, int]]:
    ticket: dict[str, Any] = {"lock_id": QUEUE, "owner_id": client.name, "wait_id": client.name, "ticket": 1}
    return [post("acquire", 409, **ticket, ttl=600, wait_ttl=600), post("wait", wait_id=client.name),
            post("release", 404, **ticket)]


def reboot(client: Client) -> list[tuple[bytes, int]]:
    machine = {"id": OWNER, "group": client.name}
    return [post(route, client_params=machine, more=["x" * 56] * 1000) for route in ("pre_reboot", "steady_state")]


def terraform(client: Client) -> list[tuple[bytes, int]]:
    info = {"ID": "i" * 64, "Info": "\x01" * 10000}
    return [(encode(f"{method} /terraform/{client.name}", info), 200) for method in ("LOCK", "UNLOCK")]


def break_holders(client: Client) -> Iterator[Call]:
    def send() -> None:
        with g.socket() as connection:  # An unused connection would time out during the other clients' setup.
            exchange(connection, *post("break", lock_id=client.name, free="now"))

    g = client.site.gateway
    with session(client) as c:
        execute(c, (acquire(client.name, owner=f"{i:0128}", mode=1, note="\x01" * 256)
                    for i in range(client.site.scale.of(1025))))
        yield send


def read_until(connection: Any, marker: bytes) -> None:
    received = b""
    while marker not in received:
        part = connection.recv(1 << 16)
        lib.check(part, f"the event stream ended before {marker!r}")
        received = received[-len(marker):] + part


def open_stream(connection: Any, target: str) -> None:
    connection.sendall(encode(f"GET {target}"))
    read_until(connection, b"event: state")


def stream(target: str) -> Row:
    def steps(client: Client) -> Iterator[Call]:
        with client.site.gateway.socket() as connection:
            yield lambda: open_stream(connection, target)
    return Row(f"gateway: GET {target}", ("route:events",), steps)


def wait_streams_closed(g: Any) -> None:
    """Wait until the gateway has only the connections of this query and of a few idle clients."""
    lib.wait_for("the gateway to close the streams", 60, lambda: g.metric("holdfast_gateway_connections") < 10, 0.1)


@shared
def streams(client: Client) -> Iterator[list[Any]]:
    with contextlib.ExitStack() as stack:
        connections = []
        for _ in range(client.site.scale.watchers):
            connections.append(stack.enter_context(client.site.gateway.socket()))
            open_stream(connections[-1], "/locks/popular/events")
        yield connections
    wait_streams_closed(client.site.gateway)


def watched_acquire(client: Client) -> Iterator[Call]:
    def notify() -> None:
        execute(c, [acquire(f"popular/{client.name}")])
        for connection in connections[client.index::client.count]:
            read_until(connection, f'popular/{client.name}"'.encode())

    with session(client) as c, streams(client) as connections:
        yield notify


def disconnect(client: Client) -> Iterator[Call]:
    def close() -> None:
        for connection in connections[client.index::client.count]:
            connection.close()
        if client.index == 0:
            wait_streams_closed(client.site.gateway)

    with streams(client) as connections:
        yield close


def filled(begin: str, item: str, end: str) -> bytes:
    return (begin + item * ((BODY_BYTES - len(begin + end)) // len(item)) + end).encode()


OBJECTS = filled("[", "{},", "0]")
PATTERNS = {"1024 values": ("{" + ",".join(f'"{i:054}":0.1' for i in range(1023)) + "}").encode(),
            "numbers": filled("[", "0.1,", "0]"), "escapes": filled('["', "\\u00e9", '"]'),
            "nesting": filled("", "[", ""), "line ends": filled("", "\r\n", ""),
            "members": ("{" + ",".join(f'"{i}":0' for i in range(7400)) + "}").encode()}

ROWS = [
    *(fixed(f"{line}, 64 KiB of objects", route, encode(line, OBJECTS), 400) for route, line in POSTS.items()),
    *(fixed(f"{line}, beyond 64 KiB", route, encode(line, bytes(BODY_BYTES + 1)), 413)
      for route, line in POSTS.items()),
    *(fixed(f"{POSTS['acquire']}, 64 KiB of {name}", "acquire", encode(POSTS["acquire"], body), 400)
      for name, body in PATTERNS.items()),
    fixed("64 KiB in chunks of one byte", "acquire",
          f"{POSTS['acquire']} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
          + b"1\r\n \r\n" * BODY_BYTES + b"0\r\n\r\n", 400),
    fixed("300 headers", "health", encode("GET /healthz", headers="a: b\r\n" * 300), 200),
    fixed("a header of 24 kB", "health", encode("GET /healthz", headers=f"a: {'b' * 24000}\r\n"), 200),
    fixed("a header beyond 24 kB", "health", encode("GET /healthz", headers=f"a: {'b' * 29000}\r\n"), 400),
    fixed("OPTIONS", "preflight", encode("OPTIONS /locks", headers="Origin: http://localhost\r\n"
                                         "Access-Control-Request-Method: GET\r\n"), 405),
    row("acquire, renew, release and break", "acquire renew release break", lease_cycle),
    several("acquire_all", 16, 200),
    several("acquire_all", 17, 400),
    several("acquire_any", 64, 200),
    row("wait in the queue", "wait", wait_in_queue),
    row("FleetLock with the largest body", "pre_reboot steady_state", reboot),
    row("Terraform with the largest body", "terraform_lock terraform_unlock", terraform),
    Row("gateway: break of 1025 holders", ("route:break",), break_holders),
    get("other", "/" + "x" * 20000, 404, "an unknown path"),
    get("show", "/locks/" + long_path(HELD, 0).replace("x", "%78"), 404, "the longest name"),
    get("show", "/locks/" + long_path(HELD, 0) + "x", 400, "beyond the longest name"),
    get("show", f"/locks/{QUEUE}?details"),
    get("show", f"/locks/{CROWD}/0?details", name="a lock with 1025 holders", setup=crowded_locks),
    get("list", f"/locks?prefix={HELD}&limit=1000"),
    get("list", "/locks?limit=1001", 400),
    get("list", f"/locks?prefix={WIDE}&limit=1000&files"),
    get("list", f"/locks?prefix={WIDE}"),
    get("list", f"/locks?prefix={CROWD}&limit=1000", name="/locks with the longest names", setup=long_names),
    get("list", f"/locks?prefix={CROWD}", name="/locks with 1025 holders each", setup=crowded_locks),
    get("history", "/history?limit=1"),
    get("history", "/history?limit=1000"),
    get("history", f"/history?path={PAST}&limit=1000"),
    get("history", "/history?limit=1001", 400),
    stream("/events"),
    stream(f"/locks/{QUEUE}/events"),
    Row("gateway: an event for 5,000 streams", ("route:events",), watched_acquire),
    Row("gateway: 5,000 streams disconnect", ("route:events",), disconnect),
    get("health", "/healthz"),
    get("ready", "/readyz"),
    get("metrics", "/metrics"),
    get("openapi", "/openapi.json"),
    get("ui", "/ui/timeline.js"),
]
