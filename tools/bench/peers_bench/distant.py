"""Measure everyday commands on a host that is far from the cluster: tools/bench/peers --distant.

`tools/bench/peers BUILDDIR --distant` delays only the packets of the nodes' client ports, so the cluster is in one
region.  All options have their defaults, and `etcdctl` connects to the leader.  Each command runs twice a second, and
its first run is not counted.  Its round trips are the time that it loses against a network without delay, divided by 30
ms.  The first `holdfast run` on a mount, and the first after a failover, need two more.
"""
import contextlib
import fcntl
import os
import shutil
import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import harness
import peers_services as services
import slow_network
from peers_bench import pid_namespace

BEGIN = "<!-- tools/bench/peers --distant writes from here -->"
DISTANCE_MS = 30
PAUSE_S = 0.5  # Longer than the mount caches a directory at this distance.
THREADS, RATE_S = 16, 2

COMMANDS = {
    "`true 9<>DIR/.wait=30s/NAME`": 'true 9<>"$LOCKS/.wait=30s/w"',
    "`flock FILE true`": 'flock "$LOCKS/a" true',
    "`set -C; echo $$ >FILE; rm FILE`": 'set -C; echo $$ >"$LOCKS/b"; rm "$LOCKS/b"',
    "`holdfast run FILE -- true`": '"$HOLDFAST" run "$LOCKS/c" -- true',
    "the same, not as root": 'setpriv --reuid 65534 --regid 65534 --clear-groups "$HOLDFAST" run "$LOCKS/d" -- true',
    "the README's cron line": '"$HOLDFAST" run --wait 0 --quiet --at-least 10m --at-most 50m "$LOCKS/e$$" -- true',
    "`etcdctl lock NAME true`, without TLS": 'etcdctl --endpoints "$ETCD" lock a true',
}


def delay_only(addresses: list[str]) -> None:
    """Deliver all packets immediately, except those to and from these addresses' ports."""
    rules = [f"rule add pref 4 iif lo {side} {address.rpartition(':')[2]} lookup 100"
             for address in addresses for side in ("sport", "dport")]
    subprocess.run(["ip", "-batch", "-"], input="\n".join([*rules, "rule add pref 5 lookup local"]), text=True,
                   check=True, timeout=30)


def elapsed_ms(script: str, env: dict[str, str]) -> float:
    time.sleep(PAUSE_S)
    began = time.perf_counter()
    subprocess.run(["sh", "-ec", script], env=env, check=True, stdout=subprocess.DEVNULL)
    return 1000 * (time.perf_counter() - began)


def cycles_per_s(mount: Any, exist: bool) -> float:
    def cycles(path: str) -> int:
        n = 0
        while time.monotonic() < began + RATE_S:
            fd = os.open(path, os.O_RDONLY | os.O_CREAT)
            fcntl.flock(fd, fcntl.LOCK_EX)
            os.close(fd)
            n += 1
        return n

    paths = [mount.path(f"busy-{exist}-{i}") for i in range(THREADS)]
    if exist:
        subprocess.run(["touch", *paths], check=True, timeout=60)
    began = time.monotonic()
    with ThreadPoolExecutor(THREADS) as pool:
        return sum(pool.map(cycles, paths)) / (time.monotonic() - began)


def measure(parent: str, build: str, rounds: int) -> tuple[dict[str, float], list[float], list[str]]:
    """Return each command's time, the rates on free names and on files, and the daemons' errors."""
    problems: list[str] = []
    with harness.workspace(build, parent, problems) as t, contextlib.ExitStack() as stack:
        endings: services.Endings = []
        cluster, etcd = t.cluster(services.NODES, tls=True).start(), services.etcd(t, "", endings)
        for ending in endings:
            stack.callback(ending)
        leader = etcd.targets[0]
        delay_only([leader, *cluster.addresses().split(",")])
        mount = harness.default_mount(cluster, "a")
        for directory in parent, t.directory:
            os.chmod(directory, 0o755)
        env = dict(os.environ, LOCKS=mount.dir, HOLDFAST=shutil.copy(t.program("holdfast"), t.directory), ETCD=leader)
        times = {title: statistics.median([elapsed_ms(script, env) for _ in range(1 + rounds)][1:])
                 for title, script in COMMANDS.items()}
        rates = [statistics.median(cycles_per_s(mount, exist) for _ in range(rounds)) for exist in (False, True)]
    return times, rates, problems


def measure_isolated(build: str, rounds: int) -> tuple[dict[str, float], list[float], list[str]]:
    return pid_namespace.call_in_directory(measure, slow_network.MEMORY, build, rounds)


def table(build: str, rounds: int, problems: list[str]) -> str:
    if not services.etcd_version() or not shutil.which("etcdctl"):
        problems.append("etcd or etcdctl is not installed; run tools/deps peers")
        return ""
    (near, _, near_errors), (far, rates, far_errors) = (
        slow_network.call(build, slow_network.Delays(ms, 0), measure_isolated, build, rounds)
        for ms in (0, DISTANCE_MS))
    problems += near_errors + far_errors
    rows = [f"| {title} | {(ms - near[title]) / DISTANCE_MS:.0f} | {ms:.0f} ms |\n" for title, ms in far.items()]
    return ("| command | round trips | time |\n|---|--:|--:|\n" + "".join(rows) +
            f"\nIn one directory, {THREADS} threads open, `flock` and close {rates[0]:.0f} free names a second, or "
            f"{rates[1]:.0f} files that exist.\n")
