"""The rows of tools/bench/stalls for the requests that an ordinary user sends to a mount's Unix socket."""
import os
import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any

from stalls_bench.frame import DAY_MS, PAST, QUEUE, WIDE, Call, Row, lib, pipeline, wire
from stalls_bench.mount import CROWDED, LIMIT_S, LONG, NOTE_MAX, Steps, User, longest_path, user_row

HELLO_MAX, FRAME_MAX, PATHS_MAX, POOL_MAX, PREFIXES_MAX, AWAITED_MAX = 4096, 65536, 16, 64, 256, 64
FILL = FRAME_MAX - 64  # Leaves room for a frame's other fields.
HELLO, COMMAND, QUERY, SUBSCRIBE, PING, ADMIN = range(2, 8)  # The bodies of a ClientFrame.
RESULT, REPLY, FAILURE, PONG, SUBSCRIBED = 3, 4, 6, 7, 10  # The bodies of a NodeFrame.
PARENTS, ANY = 1, 32768  # Flags of ACQUIRE.
OPS = {"session-open": 1, "session-keepalive": 2, "session-close": 3, "acquire": 4, "cancel": 5, "renew": 6,
       "release": 7, "convert": 8, "note": 9}
STATUS, SHOW, LIST, LIST_PREFIX, SESSIONS, SESSION, MEMBERS, COUNTS, TOKEN, HISTORY = range(10)
field = wire.field


class Connection(wire.Client):  # type: ignore[misc]
    """A connection to the socket of the mount at the working directory."""

    def __init__(self, hello_size: int = 0) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(os.getxattr(".", "user.holdfast.socket"))
        self.socket.settimeout(LIMIT_S)
        self.buffer = self.extra = b""
        self.id = self.session_id = self.seq = 0
        hello = field(1, 1) + field(2, 1) + field(5, wire.LEVEL)
        hello += field(7, os.getxattr(".", "user.holdfast.socket_key"))
        self.send(field(HELLO, hello + field(3, "a" * max(1, hello_size - len(hello) - 6))))
        lib.check(HELLO in self.receive(), "the mount rejects the hello")

    def body(self, op: str, paths: list[str], fields: bytes = b"") -> bytes:
        self.seq += 1
        head = field(1, OPS[op]) + field(3, self.session_id) + field(4, self.seq) + field(5, self.seq - 1)
        encoded = {path: field(6, path) for path in set(paths)}
        return bytes(head + b"".join(map(encoded.__getitem__, paths)) + fields)

    def run(self, op: str, paths: list[str], fields: bytes = b"", code: int = 0) -> Any:
        result = wire.decode(wire.one(self.request(COMMAND, self.body(op, paths, fields)), RESULT))
        lib.equal(wire.one(result, 1), code, f"the result code of {op}")
        return result


def session() -> Connection:
    c = Connection()
    c.open_session(LIMIT_S * 1000)
    return c


def is_closed(function: Callable[[], object]) -> None:
    try:
        function()
    except ConnectionError:
        return
    raise lib.Failed("the mount has not closed the connection")


def hellos(u: User) -> Iterator[Call]:
    def call() -> None:
        Connection(HELLO_MAX).close()
        is_closed(lambda: Connection(HELLO_MAX + 1))
    yield call


def connections(u: User) -> Iterator[Call]:
    yield lambda: [Connection() for _ in u.share(u.client.site.scale.waiters // 10)]


def invalid_ping(extra: bytes) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        c = Connection()
        c.extra = extra
        yield lambda: is_closed(lambda: c.request(PING, b""))
    return steps


def requests(number: int, body: bytes, response: int, count: int = 1) -> Steps:
    """Send a request `count` times without waiting, and expect responses with the body `response`."""
    def steps(u: User) -> Iterator[Call]:
        c = Connection()
        frame = field(1, 1) + field(number, body)
        data = (struct.pack("<I", len(frame)) + frame) * count

        def call() -> None:
            c.socket.sendall(data)
            for _ in range(count):
                received = c.receive()
                lib.check(response in received, f"unexpected response: {str(received)[:200]}")
        yield call
    return steps


def query(what: int, path: str = "", count: int = 1, response: int = REPLY) -> Steps:
    return requests(QUERY, field(1, what) + field(2, path) + field(4, 1024), response, count)


def root_queries(u: User) -> Iterator[Call]:
    """The root needs no permission lookup, so the mount handles each of these requests as it reads it."""
    c = Connection()

    def call() -> None:
        responses = pipeline(c, QUERY, [field(1, SHOW)] * 4000, window=4000)
        lib.check(sum(REPLY in frame for frame in responses) >= AWAITED_MAX, "too few queries have succeeded")
    yield call


def lifecycle(u: User) -> Iterator[Call]:
    c = Connection()
    path = [longest_path(u.own)]
    owner = field(7, u.own.ljust(128, "o"))

    def call() -> None:
        c.open_session(LIMIT_S * 1000)
        c.run("session-keepalive", [])
        token = wire.one(c.run("acquire", path, field(2, PARENTS) + owner + field(9, 2) + field(13, DAY_MS)), 4)
        lib.check(3 in wire.decode(wire.one(c.request(QUERY, field(1, TOKEN) + field(6, token)), REPLY)), "no hold")
        c.run("renew", path, owner + field(13, DAY_MS))
        c.run("note", path, owner + field(18, "n" * NOTE_MAX))
        c.run("convert", path, owner + field(9, 1))
        c.run("release", path, owner)
        c.run("cancel", [], field(17, 1), code=12)
        c.run("session-close", [])
    yield call


def join_queue(u: User) -> Iterator[Call]:
    c = session()
    owner = f"bench:{os.getuid()}:{u.client.index:016x}"  # The mount does not look up an owner of this form.

    def call() -> None:
        c.run("acquire", [QUEUE], field(7, owner) + field(9, 2) + field(14, DAY_MS), code=1)
        c.run("session-close", [])
    yield call


def deep_paths(u: User, n_paths: int) -> list[str]:
    """Return paths that have as many different ancestors as possible, and together almost fill a frame."""
    return [longest_path(f"{u.own}{i:02}")[:1010] for i in range(n_paths)]


def acquire_paths(n_paths: int, flags: int) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        c = session()

        def call() -> None:
            c.run("acquire", deep_paths(u, n_paths), field(2, PARENTS | flags) + field(7, "owner") + field(9, 2))
            c.run("session-close", [])
        yield call
    return steps


def rejected(op: str, paths: Callable[[User], list[str]], fields: bytes) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        c = session()
        bodies = [c.body(op, paths(u), fields)] * 3
        yield lambda: lib.check(all(FAILURE in frame for frame in pipeline(c, COMMAND, bodies)), "not rejected")
    return steps


def row(name: str, covers: str, steps: Steps) -> Row:
    return user_row(f"socket: {name}", (f"socket:{body}" for body in covers.split()), steps)


EXCLUSIVE = field(7, "owner") + field(9, 2)
DEEPEST = "a/" * (FILL // 2 - 32) + "a"

ROWS = [
    row("hello of 4,096 and 4,097 bytes", "hello", hellos),
    row("1,000 connections", "hello", connections),
    row("frame beyond 64 KiB", "ping", invalid_ping(field(PING, bytes(FRAME_MAX)))),
    row("4,000 pings", "ping", requests(PING, b"", PONG, 4000)),
    row("pings with 64 KiB of unknown fields", "ping", requests(PING, field(1, 1) * (FILL // 2), PONG, 3)),
    row("frame with 32,000 bodies", "query", invalid_ping(field(QUERY, b"") * (FILL // 2))),
    row("admin request of 64 KiB", "admin", requests(ADMIN, field(5, bytes(FILL)), FAILURE)),
    row("every command on the longest path", "command query", lifecycle),
    row("wait behind 10,000 waiters", "command", join_queue),
    row("acquire 16 deep paths", "command", acquire_paths(PATHS_MAX, 0)),
    row("acquire any of 64 deep paths", "command", acquire_paths(POOL_MAX, ANY)),
    row("acquire 17 paths", "command", rejected("acquire", lambda u: deep_paths(u, PATHS_MAX + 1), EXCLUSIVE)),
    row("acquire 32,000 empty paths", "command", rejected("acquire", lambda _: [""] * (FILL // 2 - 32), EXCLUSIVE)),
    row("acquire a path of 32,000 components", "command", rejected("acquire", lambda _: [DEEPEST], EXCLUSIVE)),
    row("acquire 64 paths for an owner of 60 KiB", "command",
        rejected("acquire", lambda _: [f"p{i}" for i in range(POOL_MAX)], field(2, ANY) + field(7, "o" * 61440))),
    row("64 queries of the status", "query", query(STATUS, count=AWAITED_MAX)),
    row("64 queries of the members", "query", query(MEMBERS, count=AWAITED_MAX)),
    row("64 queries of the counts", "query", query(COUNTS, count=AWAITED_MAX)),
    row("list 1,024 sessions", "query", query(SESSIONS)),
    row("query one session", "query", query(SESSION, response=FAILURE)),
    row("list a prefix", "query", query(LIST_PREFIX, response=FAILURE)),
    row("4,000 queries of the root", "query", root_queries),
    row("show a lock with 10,000 waiters", "query", query(SHOW, QUEUE, 4)),
    row("show a lock with 1,024 holders", "query", query(SHOW, CROWDED, 4)),
    row("show a path of 32,000 components", "query", query(SHOW, DEEPEST, response=FAILURE)),
    row("list 1,024 of 10,000 names", "query", query(LIST, WIDE, 4)),
    row("list 1,024 long paths", "query", query(LIST, LONG, 4)),
    row("query the history", "query", query(HISTORY, PAST)),
    row("subscribe to 256 prefixes", "subscribe",
        requests(SUBSCRIBE, b"".join(field(2, f"{i:0250}") for i in range(PREFIXES_MAX)), SUBSCRIBED)),
    row("subscribe to 32,000 prefixes", "subscribe", requests(SUBSCRIBE, field(2, "") * (FILL // 2), FAILURE, 3)),
]
