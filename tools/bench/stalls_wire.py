"""Build the native protocol's messages by field name, and send them in bursts, for tools/bench/stalls."""
import functools
import re
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import harness  # noqa: F401  (It adds the test library to the path.)
import cluster  # type: ignore[import]
import wire as wire_module  # type: ignore[import]

lib: Any = cluster
wire: Any = wire_module

SOURCES = Path(__file__).resolve().parents[2] / "raftstore"
DAY_MS = 86_400_000
FOREVER = 2**64 - 1
BUSY_ROUNDS_MAX = 1000


@functools.cache
def numbers(message: str) -> dict[str, int]:
    """Return the numbers of the fields and enum values of a message in holdfast.proto."""
    text = (SOURCES / "wire/holdfast.proto").read_text("utf-8").split(f"\nmessage {message} {{")[1].split("\n}")[0]
    return {name: int(number) for name, number in re.findall(r"(\w+) = (\d+);", text)}


@functools.cache
def constant(name: str) -> int:
    """Return the value of LOCK_`name` in protocol.h."""
    text = (SOURCES / "base/protocol.h").read_text("utf-8")
    return int(re.findall(rf"\bLOCK_{name.upper().replace('-', '_')}(?: = | +UINT32_C\(| +)(\d+)", text)[0])


def flags(*names: str) -> int:
    return sum(constant(f"f_{name}") for name in names)


def pack(message: str, **fields: Any) -> bytes:
    """Encode a message.  A list is a repeated field."""
    return b"".join(wire.field(numbers(message)[name], item) for name, value in fields.items()
                    for item in (value if isinstance(value, list) else [value]))


def command(op: str, *paths: str, **fields: Any) -> bytes:
    """Encode a Command without its session and sequence number, which execute() adds."""
    return pack("Command", op=constant(f"op_{op}"), paths=list(paths), **fields)


def acquire(*paths: str, **fields: Any) -> bytes:
    """Encode an ACQUIRE that creates its parents; by default of an exclusive session hold."""
    return command("acquire", *paths, **{"flags": flags("parents"), "owner": "owner", "mode": 2, "perm": 0o644, **fields})


def query(what: str, **fields: Any) -> bytes:
    return pack("Query", what=numbers("Query")[what], **fields)


def pipeline(connection: Any, number: int, bodies: Iterable[bytes], window: int = 512, extra: bytes = b"") -> list[Any]:
    """Send ClientFrames with the body `number`, and then `extra`, `window` at a time, and return the responses."""
    responses: list[Any] = []
    requests = list(bodies)
    for at in range(0, len(requests), window):
        ids = range(connection.id + 1, connection.id + 1 + len(requests[at:at + window]))
        frames = [wire.field(1, i) + wire.field(number, body) + extra for i, body in zip(ids, requests[at:at + window])]
        connection.id = ids[-1]
        connection.socket.sendall(b"".join(struct.pack("<I", len(frame)) + frame for frame in frames))
        received: dict[int, Any] = {}
        while len(received) < len(ids):
            frame = connection.receive()
            if wire.one(frame, 1) in ids:
                received[wire.one(frame, 1)] = frame
        responses += [received[i] for i in ids]
    return responses


def failure(frame: Any) -> str:
    """Return the name of a response's failure code, or "" if it is not a Failure."""
    return str(wire.Failure(wire.one(frame, 6)).code) if 6 in frame else ""


def execute(connection: Any, commands: Iterable[bytes], *codes: str) -> list[Any]:
    """Send commands in the connection's session without waiting for each, and return their decoded Results.

    Each result must be one of `codes`, by default "ok".  Commands that the node rejects as busy are sent again.
    """
    bodies = list(commands)
    results: dict[int, Any] = {}
    for _ in range(BUSY_ROUNDS_MAX):
        pending = [i for i in range(len(bodies)) if i not in results]
        if not pending:
            return [results[i] for i in range(len(bodies))]
        session, first = wire.field(3, connection.session_id), connection.seq + 1
        connection.seq += len(pending)
        frames = pipeline(connection, 3, (bodies[i] + session + wire.field(4, seq) + wire.field(5, seq - 1)
                                          for seq, i in enumerate(pending, first)))
        for i, frame in zip(pending, frames):
            if failure(frame) != "BUSY":
                lib.equal(failure(frame), "", f"the failure of command {bodies[i][1]}")
                results[i] = wire.decode(wire.one(frame, 3))
                code = wire.one(results[i], 1)
                lib.check(code in map(constant, codes or ["ok"]), f"command {bodies[i][1]} has the result {code}")
    raise lib.Failed(f"the node was still busy after {BUSY_ROUNDS_MAX} attempts")
