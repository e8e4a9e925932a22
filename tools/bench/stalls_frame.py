"""The rows of tools/bench/stalls, and the daemons and the large state that they run on."""
import contextlib
import dataclasses
import functools
import os
import struct
import subprocess
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import harness  # noqa: F401  (It adds the test library to the path.)
import cluster  # type: ignore[import]
import gateway  # type: ignore[import]
import wire as wire_module  # type: ignore[import]

lib: Any = cluster
wire: Any = wire_module

DAY_MS = 86_400_000
FOREVER = 2**64 - 1
HISTORY_MIB = 16

# The names of the large state.  A row must leave them as they are.
HELD = "held"  # HELD/D/N: leases, 1,000 in each directory.
QUEUE = "queue"  # A lease with many waiters.
WIDE = "wide"  # WIDE/N: small files in one directory.
WATCHED = "watched"  # Each watcher subscribes to its own prefix WATCHED/N.
PAST = "past"  # The history has released holds below this directory.


@dataclasses.dataclass(frozen=True)
class Scale:
    holds: int
    waiters: int
    watchers: int
    names: int
    past_holds: int
    clients: int


LARGE = Scale(holds=100_000, waiters=10_000, watchers=5_000, names=10_000, past_holds=10_000, clients=32)
SMALL = Scale(holds=100, waiters=10, watchers=5, names=10, past_holds=10, clients=2)


@dataclasses.dataclass(frozen=True)
class Client:
    """One of the clients that run a row concurrently."""
    site: "Site"
    index: int
    count: int
    name: str  # An unused name in the root directory, for this client and run only.


Call = Callable[[], object]


@dataclasses.dataclass(frozen=True)
class Row:
    """One request with one input.

    `steps` is a generator function, which runs for each client.  It prepares the request, yields a function that sends
    it, and cleans up.  Only the yielded functions are measured, and they run concurrently in threads.  Each must raise
    one of harness.FAILURES unless it gets the expected result.

    `covers` names the operations that the row sends: "fuse:MEMBER" of fuse_lowlevel_ops, "socket:BODY" or "frame:BODY"
    of a ClientFrame for a mount's socket or a node, "command:NAME", "query:WHAT", "admin:WHAT" or "route:METHOD PATH".

    `limit` marks a replicated command that cannot be divided, and names the documented limit that bounds it.  Such a
    row may exceed the target if it causes no election.
    """
    name: str
    covers: tuple[str, ...]
    steps: Callable[[Client], Iterator[Call]]
    limit: str = ""


class Probe:
    """The results of stalls_probe.c for one daemon."""
    FORMAT = struct.Struct("=QQ")

    def __init__(self, library: Path, name: str) -> None:
        self.file = library.with_name(f"{name}.turns")
        self.file.write_bytes(bytes(self.FORMAT.size))
        self.env = {"LD_PRELOAD": str(library), "STALLS_PROBE_FILE": str(self.file)}
        self.n_loops = 0

    def reset(self) -> None:
        self.n_loops = self.FORMAT.unpack(self.file.read_bytes())[1]
        with self.file.open("r+b") as f:
            f.write(bytes(8))

    def longest_ms(self) -> float:
        """Return the longest turn since the reset; infinite if the daemon was replaced before its turn ended."""
        turn_ns, n_loops = self.FORMAT.unpack(self.file.read_bytes())
        lib.check(n_loops > 0, f"cannot measure {self.file.stem}: it must be linked to libuv dynamically")
        return float(turn_ns / 1e6 if n_loops == self.n_loops else "inf")


def pipeline(connection: Any, number: int, bodies: Iterable[bytes], window: int = 512) -> list[Any]:
    """Send ClientFrames with the body `number`, at most `window` at a time, and return the responses in order."""
    responses: list[Any] = []
    requests = list(bodies)
    for at in range(0, len(requests), window):
        ids = range(connection.id + 1, connection.id + 1 + len(requests[at:at + window]))
        frames = [wire.field(1, i) + wire.field(number, body) for i, body in zip(ids, requests[at:at + window])]
        connection.id = ids[-1]
        connection.socket.sendall(b"".join(struct.pack("<I", len(frame)) + frame for frame in frames))
        received: dict[int, Any] = {}
        while len(received) < len(ids):
            frame = connection.receive()
            if wire.one(frame, 1) in ids:
                received[wire.one(frame, 1)] = frame
        responses += [received[i] for i in ids]
    return responses


def commands(connection: Any, op: str, requests: Iterable[tuple[str, dict[str, Any]]], code: int = 0) -> list[Any]:
    """Run a command for each path and fields, and return the decoded Results, which must have `code`."""
    results = []
    for frame in pipeline(connection, 3, (connection.command_body(op, [path], **fields) for path, fields in requests)):
        if 6 in frame:
            raise lib.Failed(f"{op}: {wire.Failure(wire.one(frame, 6))}")
        results.append(wire.decode(wire.one(frame, 3)))
        lib.equal(wire.one(results[-1], 1), code, f"the result code of {op}")
    return results


def lease(owner: str, uid: int = 0) -> dict[str, Any]:
    """Return the fields of an ACQUIRE of an exclusive lease that creates its parents."""
    return {"f2": 1, "f7": owner, "f9": 2, "f13": DAY_MS, "f21": uid, "f23": 0o644}


class Site:
    """A cluster with the large state.  The gateway and the mount start when a row first uses them."""

    def __init__(self, test: Any, scale: Scale, n_nodes: int) -> None:
        self.test = test
        self.scale = scale
        self.probes: dict[str, list[Probe]] = {"node": [], "gateway": [], "mount": []}
        self.library = Path(test.directory, "stalls_probe.so")
        subprocess.run(["cc", "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", self.library,
                        Path(__file__).with_name("stalls_probe.c"), "-luv", "-ldl"], check=True, timeout=120)
        self.cluster = test.cluster(n_nodes, options=["--history-mib", str(HISTORY_MIB)])
        for node in self.cluster.nodes.values():
            node.start(self.probe("node"))
        self.leader = self.cluster.wait_leader()

    def probe(self, daemon: str) -> dict[str, str]:
        """Return the environment that includes a new "node", "gateway" or "mount" in the measurements."""
        self.probes[daemon].append(Probe(self.library, f"{daemon}{len(self.probes[daemon])}"))
        return self.probes[daemon][-1].env

    @functools.cached_property
    def gateway(self) -> Any:
        return gateway.Gateway(self.cluster, options=gateway.PATIENT, env=self.probe("gateway")).wait_ready()

    @functools.cached_property
    def mount(self) -> Any:
        return self.cluster.mount("stalls", env=self.probe("mount"))

    def session(self) -> Any:
        """Return a new connection to the leader, with a session."""
        connection = self.leader.connect()
        connection.open_session(DAY_MS)
        return connection

    def term(self) -> int:
        """Return the term, after moving the leadership back to the node that has the watchers."""
        def lead() -> int:
            leader = self.cluster.wait_leader()
            if leader is not self.leader:
                with contextlib.suppress(wire.Failure), leader.connect() as connection:
                    connection.admin(4, f2=self.leader.id)
            status = self.leader.status(60)
            return int(status["term"]) if status and status["state"] == "leader" else 0
        return int(lib.wait_for(f"node {self.leader.id} to lead", 60, lead))

    @contextlib.contextmanager
    def large_state(self) -> Iterator[None]:
        scale = self.scale
        with contextlib.ExitStack() as stack:
            c = stack.enter_context(self.session())
            past = [os.path.join(PAST, *["p" * 250] * 3, str(i)) for i in range(scale.past_holds)]
            commands(c, "acquire", ((path, lease("past")) for path in past))
            commands(c, "release", ((path, {"f7": "past"}) for path in past))
            commands(c, "acquire", ((f"{HELD}/{i // 1000}/{i}", lease(f"owner-{i}", 2000 + i // 10_000))
                                    for i in range(scale.holds)))
            commands(c, "write", ((f"{WIDE}/{i}", {"f2": 1 | 512, "f18": "text", "f21": 2000, "f23": 0o644})
                                  for i in range(scale.names)))
            commands(c, "acquire", [(QUEUE, lease("holder"))])
            for first in range(0, scale.waiters, 1000):
                with self.session() as waiter:
                    commands(waiter, "acquire", ((QUEUE, {**lease(f"waiter-{i}", 2000), "f14": FOREVER})
                                                 for i in range(first, min(first + 1000, scale.waiters))), code=1)
            for i in range(scale.watchers):
                stack.enter_context(self.leader.connect()).request(5, wire.field(2, f"{WATCHED}/{i}"))
            yield
