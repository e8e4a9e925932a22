"""The rows of tools/bench/stalls for the replicated commands that a client can send to a node.

A client may send many commands without waiting, so most rows send a burst.
"""
import contextlib
import struct
from collections.abc import Callable, Iterator
from typing import Any

from stalls_bench.frame import HELD, LARGE, QUEUE, WIDE, Call, Client, Row, batches, long_path, session, shared
from stalls_bench.wire import DAY_MS, FOREVER, acquire, command, execute, flags, hold_all, lib, pack, wire

ROWS: list[Row] = []
BURST = 32
ROOT_ID = 1
SESSION_HOLDS = 262_144  # The limit for one session: the quotas of two users.
SESSION_LIMIT = "`quota session_holds`"
HOLDER: dict[str, Any] = {"owner": "o" * 128, "note": "n" * 256, "user": "u" * 32, "program": "p" * 32}
GROUPS = struct.pack("<1025I", *range(1025))
Steps = Callable[[Client, Any], Iterator[Call]]


def row(name: str, ops: str, limit: str = "") -> Callable[[Steps], None]:
    """Add a row whose steps get a connection with a session, which is closed afterwards."""
    def add(function: Steps) -> None:
        def steps(client: Client) -> Iterator[Call]:
            with session(client) as connection:
                yield from function(client, connection)
        ROWS.append(Row(f"node: {name}", ("frame:command", *(f"command:{op}" for op in ops.split())), steps, limit))
    return add


def repeat(name: str, op: str, body: bytes, *codes: str, count: int = BURST) -> None:
    """Add a row for a command that leaves nothing behind."""
    @row(f"{op} {name}".strip(), op)
    def _(client: Client, c: Any) -> Iterator[Call]:
        yield lambda: execute(c, [body] * client.site.scale.of(count), *codes)


def share(client: Client, total: int) -> range:
    """Return the client's part of a number of objects."""
    return range(client.index, client.site.scale.of(total), client.count)


def long_paths(client: Client, count: int = BURST) -> list[str]:
    return [long_path(client.name, i) for i in range(client.site.scale.of(count))]


def write(path: str, size: int = 0) -> bytes:
    return command("write", path, flags=flags("parents", "make"), note=b"\n" * size, perm=0o644)


def fill_session(client: Client, c: Any, total: int) -> None:
    paths = [f"{client.name}/{i}" for i in share(client, total)]
    for user in range(2):
        hold_all(c, paths[user::2], uid=3000 + user)


TOO_LONG = long_path("long", 0) + "x"
repeat("", "session-keepalive", command("session-keepalive"), count=1000)
repeat("beyond the longest host", "session-open", command("session-open", ttl_ms=DAY_MS, host="h" * 65), "invalid")
repeat("of the contended lock", "confirm-stop", command("confirm-stop", QUEUE, owner="o"), "not_held", count=500)
repeat("of a held tree", "acquire", acquire(f"{HELD}/.holdfast"), "conflict", count=500)
repeat("of the contended lock", "acquire", acquire(QUEUE, mode=1), "conflict", count=500)
repeat("of any of 64 held locks", "acquire",
       acquire(*[f"{HELD}/0/{i}" for i in range(64)], flags=flags("any")), "conflict", count=100)
repeat("with 32,000 absent owners", "acquire", acquire(QUEUE, absent_owners=b"x\0" * 32000), "conflict", count=4)
repeat("beyond 16 KiB", "write", write("long", 16385), "limit")
repeat("of a directory with holds", "rename", command("rename", HELD, "moved", flags=flags("file")), "conflict")
repeat("of a full directory", "rmdir", command("rmdir", WIDE), "not_empty", count=500)
for other in ("acquire", "renew", "release", "convert", "note", "break", "mkdir", "rmdir", "setattr", "remove"):
    repeat("beyond the longest path", other, command(other, TOO_LONG, owner="o", mode=2, token=int(other == "break")),
           "invalid")


@row("session-open and session-close", "session-open session-close")
def _(client: Client, c: Any) -> Iterator[Call]:
    def cycle() -> None:
        opened = execute(c, [command("session-open", ttl_ms=DAY_MS, host="h" * 64)] * BURST)
        own = c.session_id
        for result in opened:
            c.session_id = wire.one(result, 3)
            execute(c, [command("session-close")])
        c.session_id = own
    yield cycle


@row("session-close with 262,144 holds in all", "session-close", SESSION_LIMIT)
def _(client: Client, c: Any) -> Iterator[Call]:
    fill_session(client, c, SESSION_HOLDS)
    yield lambda: execute(c, [command("session-close")])


@row("break of sessions with 100,000 holds in all", "break", SESSION_LIMIT)
def _(client: Client, c: Any) -> Iterator[Call]:
    with session(client) as victim:
        fill_session(client, victim, 100_000)
        yield lambda: execute(c, [command("break", target_session=victim.session_id)])
        execute(c, (command("confirm-stop", f"{client.name}/{i}", owner="owner") for i in share(client, 100_000)))


@row("expiry and resume of sessions with 100,000 holds in all", "session-keepalive", SESSION_LIMIT)
def _(client: Client, c: Any) -> Iterator[Call]:
    def lapse() -> None:
        # A session's TTL is fixed, so this session is filled within the measurement.
        ttl_ms = client.site.scale.of(5000)
        c.session_id = wire.one(execute(c, [command("session-open", ttl_ms=ttl_ms, host="bench")])[0], 3)
        execute(c, bodies, *codes, window=32)
        lib.wait_for("the session to expire", 60, lambda: not c.tokens(paths[0]), 0.1)
        execute(c, [keepalive], *codes)

    paths = [f"{client.name}/{i}" for i in share(client, 100_000)]
    keepalive = command("session-keepalive")
    bodies = [body for some in batches(paths) for body in (keepalive, acquire(*some))]
    codes = ["ok"] if client.site.scale is LARGE else ["ok", "no_session"]  # A tiny TTL can end the session early.
    execute(c, [command("session-close")])
    yield lapse


@row("acquire of 16 longest paths", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    bodies = [acquire(*some, credentials=GROUPS, **HOLDER) for some in batches(long_paths(client, 16 * 16))]
    yield lambda: execute(c, bodies)


@row("acquire of 16 paths with 15 new parents each", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    paths = [f"{client.name}-{i}{'/d' * 15}" for i in range(client.site.scale.of(128))]
    yield lambda: execute(c, [acquire(*some) for some in batches(paths)])


@row("acquire of any of 63 longest paths", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    bodies = [acquire(*long_paths(client, 63), flags=flags("any", "parents"), owner=str(i)) for i in range(4)]
    yield lambda: execute(c, bodies)


@row("acquire and cancel in the queue", "acquire cancel")
def _(client: Client, c: Any) -> Iterator[Call]:
    def cycle() -> None:
        first = c.seq + 1
        execute(c, (acquire(QUEUE, owner=f"{client.name}-{i}", wait_ms=FOREVER, agent=i + 1) for i in range(100)),
                "queued")
        execute(c, (command("cancel", cancel_seq=seq) for seq in range(first, c.seq + 1)), "ok", "not_found")
    yield cycle


@shared
def readers(client: Client) -> Iterator[None]:
    with session(client) as c:
        execute(c, (acquire("readers", owner=str(i), mode=1, agent=i + 1) for i in range(client.site.scale.of(10_000))))
        yield


@row("acquire with a deadlock search of 10,000 holds", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    with readers(client):
        execute(c, [acquire(client.name, agent=1)])
        yield lambda: execute(c, (acquire("readers", owner=f"{client.name}-{i}", wait_ms=FOREVER, agent=1)
                                  for i in range(BURST)), "queued")
        execute(c, [command("session-close")])


@row("acquire and release among 10,000 shared holds", "acquire release")
def _(client: Client, c: Any) -> Iterator[Call]:
    def cycle() -> None:
        execute(c, (acquire("readers", owner=owner, mode=1) for owner in owners))
        execute(c, (command("release", "readers", owner=owner) for owner in owners))

    owners = [f"{client.name}-{i}" for i in range(100)]
    with readers(client):
        yield cycle


@row("acquire that waits for a tree", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    yield lambda: execute(c, (acquire(f"{HELD}/.holdfast", owner=f"{client.name}-{i}", wait_ms=FOREVER, agent=i + 1)
                              for i in range(8)), "queued")


@row("release of 10,000 ranges in all", "release", SESSION_LIMIT)
def _(client: Client, c: Any) -> Iterator[Call]:
    execute(c, (acquire(client.name, kind=5, start=2 * i, end_inverted=FOREVER - 2 * i) for i in share(client, 10_000)))
    yield lambda: execute(c, [command("release", client.name, owner="owner", kind=5)])


@row("release to 10,000 shared waiters in all", "release", "waiters per cluster")
def _(client: Client, c: Any) -> Iterator[Call]:
    execute(c, [acquire(client.name)])
    execute(c, (acquire(client.name, owner=str(i), mode=1, wait_ms=FOREVER) for i in share(client, 10_000)), "queued")
    yield lambda: execute(c, [command("release", client.name, owner="owner")])


@row("expiry of 20,000 leases in all", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    def expire() -> None:
        execute(c, (acquire(*some, ttl_ms=100) for some in batches(paths)))
        lib.wait_for("the leases to expire", 60, lambda: not c.tokens(paths[-1]))

    paths = [f"{client.name}/{i}" for i in share(client, 20_000)]
    yield expire


@row("renew, note, convert, break and release", "renew note convert break release")
def _(client: Client, c: Any) -> Iterator[Call]:
    def change() -> None:
        execute(c, (command("renew", path, ttl_ms=DAY_MS, **HOLDER) for path in paths))
        execute(c, (command("note", path, **HOLDER) for path in paths))
        execute(c, (command("note", path, **{**HOLDER, "note": "n" * 257}) for path in paths), "invalid")
        held = execute(c, (command("convert", path, mode=1, **HOLDER) for path in paths))
        execute(c, (command("break", path, token=wire.one(r, 4), flags=flags("now"), **HOLDER)
                    for path, r in list(zip(paths, held))[::2]))
        execute(c, (command("release", path, **HOLDER) for path in paths[1::2]))

    paths = long_paths(client)
    execute(c, (acquire(path, ttl_ms=DAY_MS, **HOLDER) for path in paths))
    yield change


@row("mkdir, setattr and rmdir", "mkdir setattr rmdir")
def _(client: Client, c: Any) -> Iterator[Call]:
    def cycle() -> None:
        for op in ("mkdir", "setattr", "rmdir"):
            execute(c, (command(op, path, flags=flags("parents"), perm=0o755) for path in long_paths(client)))
    yield cycle


@row("write of 16 KiB and remove", "write remove")
def _(client: Client, c: Any) -> Iterator[Call]:
    def cycle() -> None:
        execute(c, (write(path, 16384) for path in long_paths(client)))
        execute(c, (command("remove", path) for path in long_paths(client)))
    yield cycle


@row("link up to 257 names, and write to them", "link write")
def _(client: Client, c: Any) -> Iterator[Call]:
    def link() -> None:
        bodies = [command("link", paths[0], path, flags=flags("file"), parent_id=ROOT_ID, parent2_id=ROOT_ID)
                  for path in paths[1:]]
        execute(c, bodies[:255])
        execute(c, bodies[255:], "limit")
        execute(c, [write(paths[0], 1)] * BURST)

    paths = [f"{client.name}-{i}" for i in range(257)]
    execute(c, [write(paths[0])])
    yield link
    execute(c, (command("remove", path) for path in paths[:256]))


def rename_row(n_leases: int, *codes: str) -> None:
    @row(f"rename of a directory with {n_leases} leases", "rename")
    def _(client: Client, c: Any) -> Iterator[Call]:
        names = [client.name, f"{client.name}-new"]
        held = execute(c, (acquire(f"{client.name}/{i}", kind=1, ttl_ms=DAY_MS) for i in range(n_leases)))
        there_and_back = [command("rename", *pair, flags=flags("file")) for pair in (names, names[::-1])]
        # A rename that the node rejects as busy makes the next one miss its source.
        yield lambda: execute(c, there_and_back * 4, *codes)
        execute(c, (command("release", f"{client.name}/0", token=wire.one(r, 4), flags=flags("anywhere"))
                    for r in held))


rename_row(1024, "ok", "not_found")
rename_row(1025, "limit", "not_found")


@row("wait with 10,000 tickets in all", "wait")
def _(client: Client, c: Any) -> Iterator[Call]:
    tickets = [{"owner": f"{client.name}-{i}", "wait_id": client.name, "ticket": i + 1} for i in share(client, 10_000)]
    execute(c, (acquire(QUEUE, ttl_ms=DAY_MS, wait_ttl_ms=DAY_MS, **t) for t in tickets), "waiting")
    yield lambda: execute(c, [command("wait", wait_id=client.name)] * BURST)
    execute(c, (command("cancel", QUEUE, **ticket) for ticket in tickets))


@shared
def watchers(client: Client) -> Iterator[list[Any]]:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(client.site.leader.connect()) for _ in range(client.site.scale.watchers)]
        for connection in connections:
            connection.request(5, pack("Subscribe", prefixes="popular"))
        yield connections


@row("acquire that 5,000 clients watch", "acquire")
def _(client: Client, c: Any) -> Iterator[Call]:
    def notify() -> None:
        execute(c, [acquire(f"popular/{client.name}")])
        for connection in connections[client.index::client.count]:
            lib.check(5 in connection.receive(), "a watcher received no event")

    with watchers(client) as connections:
        yield notify
