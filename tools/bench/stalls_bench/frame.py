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

from stalls_bench.wire import (DAY_MS, FOREVER, acquire, command, constant, execute, flags, hold_all, lib, numbered,
                               numbers, pack, pipeline, wire)
import gateway as gateway_module  # type: ignore[import]

gateway: Any = gateway_module
__all__ = ["DAY_MS", "lib", "pipeline", "wire"]  # Exported from stalls_wire, alongside the names below.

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

    def of(self, count: int) -> int:
        """Return a row's number of objects or requests at this scale."""
        return count if self is LARGE else min(count, 20)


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
    of a ClientFrame for a mount's socket or a node, "command:NAME", "query:WHAT", "admin:WHAT" or "route:ENDPOINT".

    `limit` marks a replicated command that cannot be divided, and names the documented limit that bounds it.  Such a
    row may exceed the target if it causes no election.
    """
    name: str
    covers: tuple[str, ...]
    steps: Callable[[Client], Iterator[Call]]
    limit: str = ""


class Probe:
    """The results of probe.c for one daemon."""
    FORMAT = struct.Struct("=QQQ")

    def __init__(self, library: Path, name: str) -> None:
        self.file = library.with_name(f"{name}.turns")
        self.file.write_bytes(bytes(self.FORMAT.size))
        self.env = {"LD_PRELOAD": str(library), "STALLS_PROBE_FILE": str(self.file)}
        self.n_loops = 0

    def reset(self) -> None:
        self.n_loops = self.FORMAT.unpack(self.file.read_bytes())[1]
        with self.file.open("r+b") as f:
            f.write(bytes(8))

    def n_turns(self) -> int:
        return int(self.FORMAT.unpack(self.file.read_bytes())[2])

    def longest_ms(self) -> float:
        """Return the longest turn since the reset; infinite if the daemon was replaced before its turn ended."""
        turn_ns, n_loops, _ = self.FORMAT.unpack(self.file.read_bytes())
        lib.check(n_loops > 0, f"cannot measure {self.file.stem}: it must be linked to libuv dynamically")
        return float(turn_ns / 1e6 if n_loops == self.n_loops else "inf")


def batches(paths: list[str]) -> list[list[str]]:
    """Divide paths into the largest groups that one ACQUIRE takes."""
    return [paths[at:at + 16] for at in range(0, len(paths), 16)]


def lease(owner: str, uid: int = 0) -> dict[str, Any]:
    """Return the numbered fields of an ACQUIRE of an exclusive lease that creates its parents."""
    return numbered("Command", flags=flags("parents"), owner=owner, mode=constant("exclusive"), ttl_ms=DAY_MS, uid=uid,
                    perm=0o644)


def commands(connection: Any, op: str, requests: Iterable[tuple[str, dict[str, Any]]]) -> list[Any]:
    """Run execute() with a command for each path and its fields, which are numbered as in the test library."""
    return execute(connection, (command(op, path) + b"".join(wire.field(int(f[1:]), v) for f, v in fields.items())
                                for path, fields in requests))


def long_path(directory: str, number: int) -> str:
    """Return a path below `directory` that has the most bytes and components."""
    parent = directory + f"/{'x' * 60}" * 14
    return f"{parent}/{number:0{1022 - len(parent)}}"


@contextlib.contextmanager
def session(client: Client) -> Iterator[Any]:
    """Yield a connection to the leader with a session, and close the session with its holds and waiters."""
    with client.site.session() as connection:
        try:
            yield connection
        finally:
            execute(connection, [command("session-close")], "ok", "no_session")


def shared(setup: Callable[[Client], Iterator[Any]]) -> Callable[[Client], contextlib.AbstractContextManager[Any]]:
    """Make a context manager of a generator that runs only for a row's first client.  All clients get its value."""
    value = None

    @contextlib.contextmanager
    def enter(client: Client) -> Iterator[Any]:
        nonlocal value
        with contextlib.ExitStack() as stack:
            if client.index == 0:
                value = stack.enter_context(contextlib.contextmanager(setup)(client))
            yield value
    return enter


class Site:
    """A cluster with the large state.  The gateway and the mount start when a row first uses them."""

    def __init__(self, test: Any, scale: Scale, n_nodes: int) -> None:
        self.test = test
        self.scale = scale
        self.probes: dict[str, list[Probe]] = {"node": [], "gateway": [], "mount": []}
        self.library = Path(test.directory, "stalls_probe.so")
        subprocess.run(["cc", "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", self.library,
                        Path(__file__).with_name("probe.c"), "-luv", "-ldl"], check=True, timeout=120)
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
        connection.regain_leadership = self.term
        opened = execute(connection, [command("session-open", ttl_ms=DAY_MS, host="bench")])
        connection.session_id = wire.one(opened[0], 3)
        return connection

    def term(self) -> int:
        """Return the term, after moving the leadership back to the node that has the watchers."""
        def lead() -> int:
            leader = self.cluster.wait_leader()
            if leader is not self.leader:
                with contextlib.suppress(wire.Failure), leader.connect() as connection:
                    connection.admin(numbers("Admin")["TRANSFER"], **numbered("Admin", node_id=self.leader.id))
            status = self.leader.status(60)
            return int(status["term"]) if status and status["state"] == "leader" else 0
        return int(lib.wait_for(f"node {self.leader.id} to lead", 60, lead))

    def fill_history(self) -> None:
        """Record jobs, which have their own share of the history, so that the rows' holds cannot evict them all."""
        past = [os.path.join(PAST, *["p" * 250] * 3, str(i)) for i in range(min(self.scale.past_holds, 200))]
        for _ in range(self.scale.past_holds // len(past)):
            with self.session() as former:
                hold_all(former, past, job=1)
                execute(former, [command("session-close")])
        with self.leader.connect() as connection:
            page = wire.decode(wire.one(connection.query(numbers("Query")["HISTORY"], PAST), 12))
        lib.check(len(page.get(1, [])) >= min(len(past), 100), "the history has not kept the released holds")

    @contextlib.contextmanager
    def large_state(self, with_watchers: bool) -> Iterator[None]:
        scale = self.scale
        with contextlib.ExitStack() as stack:
            c = stack.enter_context(self.session())
            self.fill_history()
            held = [f"{HELD}/{i // 1000}/{i}" for i in range(scale.holds)]
            hold_all(c, held, owner="holder", ttl_ms=DAY_MS, uid=2000)
            execute(c, (command("write", f"{WIDE}/{i}", flags=flags("parents", "make"), note="text", perm=0o644)
                        for i in range(scale.names)))
            execute(c, [acquire(QUEUE, owner="holder", ttl_ms=DAY_MS)])
            execute(c, (acquire(QUEUE, owner=f"waiter-{i}", ttl_ms=DAY_MS, wait_ms=FOREVER, uid=2000)
                        for i in range(scale.waiters)), "queued")
            for i in range(scale.watchers if with_watchers else 0):
                stack.enter_context(self.leader.connect()).request(5, pack("Subscribe", prefixes=f"{WATCHED}/{i}"))
            yield
