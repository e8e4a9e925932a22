"""The rows of tools/bench/stalls for a node's queries and other requests.  commands.py has its commands.

A client may send many requests without waiting, so each row sends a burst.
"""
import contextlib
import json
import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any

from stalls_bench.frame import HELD, PAST, QUEUE, WATCHED, WIDE, Call, Client, Row, long_path, session, shared
from stalls_bench.wire import acquire, execute, failure, hold_all, lib, numbers, pack, pipeline, query, wire

FRAME_BYTES = 65536
HELLO_BYTES = 4096
CROWD = "crowd"
Setup = Callable[[Client], contextlib.AbstractContextManager[Any]]


def burst(name: str, covers: str, body: str, request: bytes | Callable[[Any], bytes], count: int, fails: str = "",
          setup: Setup = lambda _: contextlib.nullcontext(), extra: bytes = b"") -> Row:
    """Return a row that sends `count` copies of a request, which may depend on the value of `setup`."""
    def steps(client: Client) -> Iterator[Call]:
        def send() -> None:
            for frame in pipeline(connection, numbers("ClientFrame")[body], [message] * n, n, extra):
                lib.check(failure(frame) in (fails.split() or [""]), f"the response is {failure(frame) or 'OK'}")
                if 4 in frame and len(wire.one(frame, 4)) < 100:
                    lib.equal(wire.one(wire.decode(wire.one(frame, 4)), 9), 0, "the query's result code")

        n = client.site.scale.of(count)
        with setup(client) as value, client.site.leader.connect() as connection:
            message = request if isinstance(request, bytes) else request(value)
            yield send
    return Row(f"node: {name}", (f"frame:{body}", *covers.split()), steps)


def read(name: str, what: str, count: int, setup: Setup = lambda _: contextlib.nullcontext(), fails: str = "",
         **fields: Any) -> Row:
    """Return a row for a query.  The value of `setup` has further fields."""
    return burst(f"{what} {name}".strip(), f"query:{what}", "query", lambda more: query(what, **fields, **(more or {})),
                 count, fails, setup)


def raw(name: str, covers: str, frame: bytes, is_first: bool, response: int) -> Row:
    """Return a row that sends one frame, and expects a NodeFrame with the body `response`, or 0 for a disconnect."""
    def steps(client: Client) -> Iterator[Call]:
        def send() -> None:
            try:
                connection.send(frame)
                lib.check(response in connection.receive(), f"the response has no body {response}")
            except ConnectionError:
                lib.equal(0, response, "the body of the response")

        leader = client.site.leader
        with leader.connect() as connection:
            if is_first:
                connection.close()
                connection.socket = socket.create_connection((leader.host, leader.client_port), 60)
            yield send
    return Row(f"node: {name}", (covers,), steps)


def padded(frame: bytes, size: int) -> bytes:
    """Fill a frame with unknown fields, each of which the parser stores."""
    rest = size - len(frame)
    return frame + b"\x78\x01" * (rest // 2 - rest % 2) + b"\x78\x81\x01" * (rest % 2)


@shared
def crowded_locks(client: Client) -> Iterator[None]:
    """Create locks with more holders than a response lists, and with the longest owners and notes."""
    with session(client) as c:
        execute(c, (acquire(*[f"{CROWD}/{k}" for k in range(16)], owner=f"{i:0128}", mode=1, note="\x01" * 256,
                            user="u" * 32, program="p" * 32) for i in range(client.site.scale.of(1025))), window=32)
        yield


@shared
def semaphore(client: Client) -> Iterator[None]:
    with session(client) as c:
        execute(c, (acquire(CROWD, owner=str(i), limit=65535) for i in range(client.site.scale.of(65535))))
        yield


@shared
def long_names(client: Client) -> Iterator[None]:
    with session(client) as c:
        paths = [long_path(CROWD, i) for i in range(client.site.scale.of(1025))]
        hold_all(c, paths, owner="o" * 128, note="\x01" * 256)
        yield


@shared
def full_session(client: Client) -> Iterator[dict[str, int]]:
    """Yield the fields of a query for the last page of a session that has a user's quota of holds."""
    with session(client) as c:
        paths = [f"{CROWD}/{i}" for i in range(client.site.scale.of(131072))]
        last = hold_all(c, paths)[-1]
        yield {"session_id": c.session_id, "token": wire.one(last, 4)}


@shared
def many_sessions(client: Client) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in range(client.site.scale.of(1025)):
            stack.enter_context(session(client))
        yield


@contextlib.contextmanager
def held_token(client: Client) -> Iterator[dict[str, int]]:
    with client.site.leader.connect() as connection:
        yield {"token": connection.tokens(QUEUE)[0]}


@shared
def recent_events(client: Client) -> Iterator[int]:
    """Fill the buffer of events, and yield the log index from which a subscriber can replay them."""
    with session(client) as c:
        paths = [f"{CROWD}/{i}" for i in range(client.site.scale.of(60000))]
        yield wire.one(hold_all(c, paths)[0], 10)


@shared
def many_users(client: Client) -> Iterator[None]:
    """Add as many users as the cluster allows, with paths of nearly 2 KiB.  They stay for the remaining rows."""
    requests = (json.dumps({"action": "add", "name": f"user/u{i}", "key": f"{i:064}",
                            "paths": [f"{k:0120}" for k in range(16)]}) for i in range(client.site.scale.of(1000)))
    bodies = [pack("Admin", what=numbers("Admin")["IDENTITIES"], request=text) for text in requests]
    with client.site.leader.connect() as connection:
        for frame in pipeline(connection, numbers("ClientFrame")["admin"], bodies, 1):
            lib.equal(failure(frame), "", "the failure of a user's addition")
    yield


def reconnect(client: Client) -> Iterator[Call]:
    def connect() -> None:
        for _ in range(client.site.scale.of(100)):
            stack.enter_context(client.site.leader.connect()).socket.setsockopt(
                socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        stack.close()

    with contextlib.ExitStack() as stack:
        yield connect


def admin(what: str, pattern: str, text: str) -> Row:
    return burst(f"{what} with {pattern}", f"admin:{what}", "admin",
                 pack("Admin", what=numbers("Admin")[what], request=text), 8,
                 "REFUSED BAD_REQUEST BUSY")


HELLO = pack("ClientFrame", hello=pack("ClientHello", version=1, version_min=1, agent="a" * 2000, host="h" * 64,
                                       level=wire.LEVEL))
PING = pack("ClientFrame", id=1, ping=b"")
GROUPS = struct.pack("<1026I", *range(1000, 2026))
PREFIXES = [f"{WATCHED}/{i:0240}" for i in range(257)]

ROWS = [
    raw("hello of 4 KiB", "frame:hello", padded(HELLO, HELLO_BYTES), True, 2),
    raw("hello beyond 4 KiB", "frame:hello", padded(HELLO, HELLO_BYTES + 1), True, 0),
    raw("ping of 64 KiB, unknown fields", "frame:ping", padded(PING, FRAME_BYTES), False, 7),
    raw("ping of 64 KiB, repeated body", "frame:ping", PING + pack("ClientFrame", ping=b"") * 32766, False, 7),
    raw("frame beyond 64 KiB", "frame:ping", padded(PING, FRAME_BYTES + 1), False, 0),
    Row("node: connect 100 times and disconnect", ("frame:hello",), reconnect),
    burst("ping", "", "ping", b"", 4000),
    burst("malformed command", "", "command", b"\xff", 4000, "BAD_REQUEST"),
    burst("acquire of 17 paths", "command:acquire", "command", acquire(*[long_path(HELD, i) for i in range(17)]), 32,
          "BAD_REQUEST"),
    read("", "STATUS", 1000),
    read("", "MEMBERS", 1000),
    read("", "COUNTS", 1000),
    read("", "TOKEN", 1000, held_token),
    read("of 1024 sessions", "SESSIONS", 32, many_sessions),
    read("of 131,072 holds, last page", "SESSION", 4, full_session),
    read("of the longest path", "SHOW", 500, path=long_path(HELD, 0)),
    read("beyond the longest path", "SHOW", 500, fails="BAD_REQUEST", path=long_path(HELD, 0) + "x"),
    read("of the queue", "SHOW", 32, path=QUEUE),
    read("of one owner in the queue", "SHOW", 16, path=QUEUE, own=True, owner="other"),
    read("of one owner among 65,535", "SHOW", 4, semaphore, path=CROWD, own=True, owner="other"),
    read("of a tree lock", "SHOW", 100, path=f"{HELD}/.holdfast"),
    read("of a tree of shared locks", "SHOW", 4, crowded_locks, path=f"{CROWD}/.holdfast"),
    read("of the wide directory", "LIST", 32, path=WIDE, with_text=True, public_only=True),
    read("of the longest response", "LIST", 2, crowded_locks, path=CROWD, public_only=True),
    read("of all locks", "LIST_PREFIX", 32, path=HELD),
    read("of the longest paths", "LIST_PREFIX", 4, long_names, path=CROWD, public_only=True),
    burst("LIST_PREFIX that the client confirms", "", "query", query("LIST_PREFIX", path=HELD), 32,
          extra=pack("ClientFrame", read_mode=numbers("ClientFrame")["UNCONFIRMED"])),
    read("of all holds", "HISTORY", 2),
    read("of one record", "HISTORY", 2, limit=1),
    read("of past holds, 1025 groups", "HISTORY", 2, path=PAST, credentials=GROUPS),
    read("beyond 1025 groups", "HISTORY", 2, fails="BAD_REQUEST", credentials=GROUPS + bytes(4)),
    read("summary", "HISTORY", 1, summary=True),
    read("of 1000 users", "USERS", 1, many_users),
    read("among 1024 sessions", "HOSTS", 32, many_sessions),
    read("", "HOST_HOLDS", 32),
    burst("subscribe to 256 prefixes", "", "subscribe", pack("Subscribe", prefixes=PREFIXES[:256]), 8),
    burst("subscribe to 257 prefixes", "", "subscribe", pack("Subscribe", prefixes=PREFIXES), 8, "BAD_REQUEST"),
    burst("subscribe and replay no event of 60,000", "", "subscribe",
          lambda index: pack("Subscribe", prefixes=PREFIXES[:256], from_index=index), 2, setup=recent_events),
    burst("subscribe and replay 60,000 events", "", "subscribe",
          lambda index: pack("Subscribe", prefixes=CROWD, from_index=index), 1, setup=recent_events),
    *(admin(what, pattern, text) for what in ("CERTIFICATES", "IDENTITIES")
      for pattern, text in (("1024 values", str(["x" * 59] * 1023).replace("'", '"')),
                            ("64 KiB of objects", f"[{'{},' * 21800}0]"), ("deep nesting", "[" * 65000))),
]
