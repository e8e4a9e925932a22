"""Build the native protocol's messages by field name, and send them in bursts, for tools/bench/stalls."""
import functools
import re
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import cluster  # type: ignore[import]
import wire as wire_module  # type: ignore[import]

lib: Any = cluster
wire: Any = wire_module

SOURCES = Path(__file__).resolve().parents[3] / "raftstore"
DAY_MS = 86_400_000
FOREVER = 2**64 - 1
ATTEMPTS_MAX = 1000
ELECTIONS_MAX = 10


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


def numbered(message: str, **fields: Any) -> dict[str, Any]:
    """Return named fields as the arguments f1, f2 and so on that the tests' wire.Client takes."""
    return {f"f{numbers(message)[name]}": value for name, value in fields.items()}


def command(op: str, *paths: str, **fields: Any) -> bytes:
    """Encode a Command without its session and sequence number, which execute() adds."""
    return pack("Command", op=constant(f"op_{op}"), paths=list(paths), **fields)


def acquire(*paths: str, **fields: Any) -> bytes:
    """Encode an ACQUIRE that creates its parents; by default of an exclusive session hold."""
    defaults = {"flags": flags("parents"), "owner": "owner", "mode": 2, "perm": 0o644}
    return command("acquire", *paths, **{**defaults, **fields})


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


def execute(connection: Any, commands: Iterable[bytes], *codes: str, window: int = 512) -> list[Any]:
    """Send commands in the session of a connection from Site.session(), and return their decoded Results.

    Each result must be one of `codes`, by default "ok".  Commands are retried if the node is busy or has lost its
    leadership, so they may be reordered.
    """
    bodies = list(commands)
    results = []
    terms = set()
    for at in range(0, len(bodies), window):
        acknowledged = connection.seq
        session = pack("Command", session_id=connection.session_id, ack_seq=acknowledged)
        pending = dict(enumerate(bodies[at:at + window], acknowledged + 1))
        connection.seq += len(pending)
        done = {}
        for _ in range(ATTEMPTS_MAX):
            frames = pipeline(connection, 3, (body + session + wire.field(4, seq) for seq, body in pending.items()))
            for seq, frame in zip(list(pending), frames):
                if failure(frame) not in ("BUSY", "NOT_LEADER", "UNKNOWN"):
                    op = pending.pop(seq)[1]
                    lib.equal(failure(frame), "", f"the failure of command {op}")
                    done[seq] = wire.decode(wire.one(frame, 3))
                    code = wire.one(done[seq], 1)
                    lib.check(code in map(constant, codes or ["ok"]), f"command {op} has the result {code}")
            if not pending:
                break
            terms.add(connection.regain_leadership())
            lib.check(len(terms) <= ELECTIONS_MAX, f"the commands were interrupted by {ELECTIONS_MAX} elections")
        lib.check(not pending, f"the node still rejects a command after {ATTEMPTS_MAX} attempts")
        results += [done[seq] for seq in sorted(done)]
    return results


def hold_all(connection: Any, paths: list[str], **fields: Any) -> list[Any]:
    """Acquire many paths with few commands, in bursts that are too small to stall a node, and return the Results."""
    return execute(connection, (acquire(*paths[at:at + 16], **fields) for at in range(0, len(paths), 16)), window=32)
