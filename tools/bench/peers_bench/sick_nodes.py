"""Measure how Holdfast and etcd serve while nodes are slow or half working: tools/bench/peers --sick-nodes.

`tools/bench/peers BUILDDIR --sick-nodes` runs each node in its own network namespace, with default timeouts and its
data in memory.  `bench-delay --syncs` slows its syncs.  For 20 s, a client requests a new lock every 50 ms over HTTP,
without waiting for earlier requests: from a gateway, or with a transaction on etcd's nodes in turn.  The gap is the
longest time between two grants.  After a leader's failure, only later requests count.  The routes between the nodes use
CUBIC, unless a service selects another algorithm.  Meanwhile `holdfast run` or `etcdctl lock` holds a lock with its
default TTL of 10 s.  Holdfast's lock counts as lost when the client gives it up, and etcd's only when a node has
deleted it.

Three rounds run at once.  Use `--rounds 9`, because single gaps at 20 % loss differ tenfold: lost ACKs inflate TCP's
estimate of the round trip, and with it the retransmission timer (`ss -ti`).  If both of the leader's links stall, an
election follows.  A restart on slow disks waits for up to two pending syncs, then for the candidate's vote, a voter's
vote and the first entry.
"""
import base64
import contextlib
import functools
import http.client
import itertools
import json
import os
import random
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import harness
import peers_services as services
import silent_failure
import slow_network
from peers_bench import pid_namespace
from peers_bench.client_failure import JOB, has_lock, kill_all

import cluster as lib  # type: ignore[import]  # harness sets the import path.
from gateway import Gateway  # type: ignore[import]

BEGIN = "<!-- tools/bench/peers --sick-nodes writes from here -->"
WINDOW_S = 20
PARALLEL_ROUNDS = 3  # A round mostly waits, and uses about a fifth of a core.
PROBE_S = 0.05
SIGNAL_S = 0.02  # A leader still accepts requests until it has handled its SIGTERM.
VALUE_BYTES, N_VALUES = 16000, 300


def shell(text: str) -> None:
    subprocess.run(["sh", "-ec", text], check=True, timeout=30)


class Host:
    """A network namespace on the bridge "lan", with a disk of adjustable speed."""
    inside = contextlib.nullcontext

    def __init__(self, t: Any, number: int) -> None:
        self.address, self.link = f"10.98.0.{number}", f"to{number}"
        self.data, self.delay = Path(t.directory, f"data{number}"), Path(t.directory, f"delay{number}")
        self.program = slow_network.program(t.build)
        pid = lib.Process(t, f"host{number}", ["unshare", "--net", "sleep", "3600"]).pid
        lib.wait_for("a network namespace", 30, lambda: Path(f"/proc/{pid}/comm").read_text() == "sleep\n")
        self.enter = f"nsenter --net=/proc/{pid}/ns/net"
        shell(f"ip link add {self.link} up master lan type veth peer name eth0 netns {pid}; {self.enter} sh -ec "
              f"'ip link set lo up; ip link set eth0 up; ip address add {self.address}/24 dev eth0; "
              "ip route replace 10.98.0.0/24 dev eth0 congctl cubic'")  # The default of most distributions.

    def argv(self, argv: list[str]) -> list[str]:
        return [*self.enter.split(), self.program, "--syncs", str(self.delay), *argv]

    def set_sync_ms(self, ms: int) -> None:
        self.delay.write_text(str(1000 * ms))

    def received_mb(self) -> float:
        (link,) = json.loads(services.output("ip", "-json", "-statistics", "link", "show", self.link))
        return float(link["stats64"]["tx"]["bytes"]) / 1e6


def post(address: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
    """Return the body of a successful response, or else an empty dictionary."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=5)) as c, \
            contextlib.suppress(OSError, http.client.HTTPException):
        c.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        if (response := c.getresponse()).status == 200:
            return dict(json.load(response))
    return {}


class Holdfast:
    def __init__(self, t: Any, hosts: list[Host]) -> None:
        self.hosts = hosts
        self.cluster = c = t.cluster(0, options=["--insecure"])
        self.nodes = [c.add_node(i, host.address, (7000, 7100)) for i, host in enumerate(hosts, 1)]
        self.processes = [self.start(i) for i in range(len(hosts))]
        c.wait_leader()
        self.gateway, self.mount = Gateway(c).wait_ready(), harness.default_mount(c, "a")
        self.holder = lib.Process(t, "holder", [t.program("holdfast"), "run", "--cluster", c.addresses(), "job", "--",
                                                *JOB])

    def start(self, i: int) -> Any:
        self.nodes[i].place = self.hosts[i]
        return self.nodes[i].start().process

    def leader(self) -> int:
        return int(self.cluster.wait_leader().id) - 1

    def applied(self, i: int) -> int:
        return int((self.nodes[i].status() or {}).get("applied_index", 0))

    def acquire(self, number: int) -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException):
            return bool(self.gateway.acquire(f"probe{number}", "probe", timeout=5).status == 200)
        return False

    def store(self, _leader: int, value: bytes) -> None:
        Path(self.mount.path("state")).write_bytes(value)

    def has_lost_lock(self) -> bool:
        return "lock lost" in self.holder.text()


class Etcd:
    def __init__(self, t: Any, hosts: list[Host]) -> None:
        lib.check(services.etcd_version() and shutil.which("etcdctl"),
                  "etcd or etcdctl is not installed; run tools/deps peers")
        self.test, self.hosts = t, hosts
        self.clients = [f"{host.address}:2379" for host in hosts]
        self.processes = [self.start(i) for i in range(len(hosts))]
        self.leader()
        self.holder = lib.Process(t, "holder", ["etcdctl", "--endpoints", ",".join(self.clients), "lock", "job", "--",
                                                *JOB])

    def start(self, i: int) -> Any:
        peers, client = [f"http://{host.address}:2380" for host in self.hosts], f"http://{self.clients[i]}"
        return lib.Process(self.test, f"etcd{i}", [
            services.etcd_program(), "--name", f"n{i}", "--data-dir", str(self.hosts[i].data), "--log-level", "error",
            "--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peers[i],
            "--initial-advertise-peer-urls", peers[i],
            "--initial-cluster", ",".join(f"n{k}={peer}" for k, peer in enumerate(peers))], place=self.hosts[i])

    def leader(self) -> int:
        found = lib.wait_for("a leader", 60, lambda: next(filter(services.etcd_leads, self.clients), None), 0.1)
        return self.clients.index(found)

    def applied(self, i: int) -> int:
        return int(post(self.clients[i], "/v3/maintenance/status", {}).get("raftAppliedIndex", 0))

    def acquire(self, number: int) -> bool:
        key = base64.b64encode(b"probe%d" % number).decode()
        body = {"compare": [{"key": key, "target": "CREATE", "createRevision": 0}],
                "success": [{"requestPut": {"key": key}}]}
        return any(post(self.clients[(number + i) % len(self.clients)], "/v3/kv/txn", body) for i in range(2))

    def store(self, leader: int, value: bytes) -> None:
        body = {"key": base64.b64encode(b"state").decode(), "value": base64.b64encode(value).decode()}
        lib.check(post(self.clients[leader], "/v3/kv/put", body), "etcd has refused a write")

    def has_lost_lock(self) -> bool:
        first, end = (base64.b64encode(key).decode() for key in (b"job/", b"job0"))
        responses = (post(client, "/v3/kv/range", {"key": first, "range_end": end, "serializable": True})
                     for client in self.clients)
        return any(response and "kvs" not in response for response in responses)


Service = Holdfast | Etcd
CatchUp = tuple[float, float] | None  # Seconds and megabytes.


class Fault(NamedTuple):
    failed_at: float | None = None  # When the leader was stopped.
    catch_up: CatchUp = None


def restart_on_slow_disks(s: Service, leader: int) -> Fault:
    for host in s.hosts:
        host.set_sync_ms(300)
    time.sleep(random.uniform(2, 2.3))
    failed_at = time.monotonic()
    s.processes[leader].end()
    s.start(leader)
    return Fault(failed_at)


def failover_with_a_slow_follower(s: Service, leader: int) -> Fault:
    s.hosts[(leader + 1) % 3].set_sync_ms(600)
    time.sleep(random.uniform(2, 2.6))
    s.processes[leader].kill()
    return Fault(time.monotonic())


def hung_leader(s: Service, leader: int) -> None:
    s.hosts[leader].set_sync_ms(3600 * 1000)


def reverted_follower(s: Service, leader: int) -> None:
    i = (leader + 1) % 3
    data = s.hosts[i].data
    s.processes[i].kill()
    shutil.copytree(data, f"{data}.old", ignore=shutil.ignore_patterns("*.sock"))
    process = s.start(i)
    time.sleep(3)
    process.kill()
    shutil.rmtree(data)
    os.rename(f"{data}.old", data)
    s.start(i).expected = True  # etcd exits.


def catch_up(s: Service, leader: int) -> Fault:
    i = (leader + 1) % 3
    s.processes[i].kill()
    for _ in range(N_VALUES):
        s.store(leader, os.urandom(VALUE_BYTES))
    shell(f"tc qdisc add dev {s.hosts[i].link} root tbf rate 10mbit burst 70k latency 50ms")
    began, before_mb = time.monotonic(), s.hosts[i].received_mb()
    s.start(i)
    lib.wait_for("the follower to catch up", 120, lambda: 0 < s.applied(leader) <= s.applied(i) + 4, 0.2)
    return Fault(catch_up=(time.monotonic() - began, s.hosts[i].received_mb() - before_mb))


def packet_loss(percent: int, s: Service, _leader: int) -> None:
    for host in s.hosts:
        shell(f"{host.enter} nft 'add table ip t; add chain ip t c {{ type filter hook input priority 0; }}; "
              f"add rule ip t c iif eth0 ip saddr 10.98.0.1-10.98.0.3 numgen random mod 100 < {percent} drop'")


FAULTS: dict[str, Callable[[Service, int], Fault | None]] = {
    "syncs take 300 ms, and the leader restarts": restart_on_slow_disks,
    "a follower's syncs take 600 ms, and the leader dies": failover_with_a_slow_follower,
    "the leader's disk hangs": hung_leader,
    "a follower returns with an older disk": reverted_follower,
    "4.8 MB to catch up at 10 Mbit/s": catch_up,
    "5 % packet loss between all nodes": functools.partial(packet_loss, 5),
    "20 % packet loss between all nodes": functools.partial(packet_loss, 20),
}


class Result(NamedTuple):
    gap_s: float
    has_lost_lock: bool
    catch_up: CatchUp


def observe(s: Service, fault: str) -> Result:
    def attempt(number: int) -> None:
        sent = time.monotonic()
        if s.acquire(number):
            grants.append((sent, time.monotonic()))

    def probe() -> None:
        for number in itertools.takewhile(lambda _: not over.wait(PROBE_S), range(10000)):
            threading.Thread(target=attempt, args=(number,), daemon=True).start()

    lib.wait_for("the holder", 60, lambda: has_lock(s.holder))
    grants: list[tuple[float, float]] = []
    leader, over, began = s.leader(), threading.Event(), time.monotonic()
    threading.Thread(target=probe, daemon=True).start()
    try:
        failed_at, caught_up = FAULTS[fault](s, leader) or Fault()
        time.sleep(max(0, began + WINDOW_S - time.monotonic()))
    finally:
        over.set()
    # A late response to an earlier request would split the gap of a failover.
    since = failed_at or began
    times = sorted([since, *(granted for sent, granted in grants if sent > since + SIGNAL_S), time.monotonic()])
    return Result(max(b - a for a, b in itertools.pairwise(times)), s.has_lost_lock(), caught_up)


def measure(service: type[Service], fault: str, build: str, parent: str, problems: list[str]) -> list[Result]:
    """Return the result of one run on a new cluster, or none after a failure."""
    try:
        with silent_failure.private_network(), harness.workspace(build, parent, problems) as t:
            shell("ip link add lan up type bridge; ip address add 10.98.0.100/24 dev lan")
            try:
                return [observe(service(t, [Host(t, i + 1) for i in range(services.NODES)]), fault)]
            finally:
                kill_all(t.processes)
    except harness.FAILURES as e:
        problems.append(f"{service.__name__}, {fault}: {e}")
        return []


def measure_round(parent: str, fault: str, build: str) -> tuple[list[Result], list[Result], list[str]]:
    problems: list[str] = []
    return measure(Holdfast, fault, build, parent, problems), measure(Etcd, fault, build, parent, problems), problems


def measure_isolated(fault: str, build: str) -> tuple[list[Result], list[Result], list[str]]:
    return pid_namespace.call_in_directory(measure_round, slow_network.MEMORY, fault, build)


def cells(results: list[Result]) -> str:
    if not results:
        return "failed | failed"
    text = f"{statistics.median(r.gap_s for r in results):.2f} s"
    if caught_up := [r.catch_up for r in results if r.catch_up]:
        text += " (done in {:.0f} s with {:.1f} MB)".format(*map(statistics.median, zip(*caught_up)))
    return f"{text} | {sum(r.has_lost_lock for r in results)} of {len(results)}"


def table(build: str, rounds: int, problems: list[str]) -> str:
    lines = [f"| fault | Holdfast: gap | locks lost | etcd {services.etcd_version()}: gap | locks lost |",
             "|---|--:|--:|--:|--:|"]
    for fault in FAULTS:
        ours: list[Result] = []
        theirs: list[Result] = []
        with ThreadPoolExecutor(PARALLEL_ROUNDS) as pool:
            for holdfast, etcd, failures in pool.map(measure_isolated, [fault] * rounds, [build] * rounds):
                ours += holdfast
                theirs += etcd
                problems += failures
        lines.append(f"| {fault} | {cells(ours)} | {cells(theirs)} |")
    return "\n".join(lines) + "\n"
