"""Start the services and the load programs of libraries.py, and run the rounds on one network.

Each program in library_load takes the arguments MODE ADDRESS and reads one number per line: the seconds for which to
cycle, or in the mode `waiters` the number of tasks.  It then prints the cycles, the elapsed seconds and its CPU
seconds.  It keeps running between rounds, so that its connections and compiled code stay warm, and exits on any error.
"""
import argparse
import contextlib
import functools
import os
import select
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import harness
import peers_services as services
import slow_network
from libraries_bench.table import JAVA_THREADS, Load, Sample, Samples, comparisons, waiting_clients

import cluster as lib  # type: ignore[import]  # harness sets the import path.
from gateway import Gateway  # type: ignore[import]
from released import wait_newest_level  # type: ignore[import]

SOURCES = Path(__file__).resolve().parents[1] / "library_load"
DESCRIPTORS = 1024
LIMIT_S = 180
PEERS = {"etcd3": (services.etcd, services.etcd_version), "kazoo": (services.zookeeper, services.zookeeper_version),
         "redis": (services.redlock, services.redis_version)}
JARS = {"Load": ["gson"],
        "CuratorLoad": ["gson", "slf4j-api", "slf4j-nop", "curator-client", "curator-framework", "curator-recipes",
                        "guava", "zookeeper"]}


class Worker:
    """A running load program."""

    def __init__(self, argv: list[str], ca_file: str) -> None:
        env = {name: value for name, value in os.environ.items()
               if not name.startswith("HOLDFAST_") and not name.lower().endswith("_proxy")}  # gRPC would use a proxy.
        env.update(CA_FILE=ca_file, PYTHONPATH=str(SOURCES.parents[1] / "clients/python"))
        # prlimit also sets the hard limit, to which Node.js and Go would raise the soft one.
        self.process = subprocess.Popen(["prlimit", f"--nofile={DESCRIPTORS}", *argv], env=env, bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def run(self, amount: float) -> Sample:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{amount}\n".encode())
        deadline, descriptors, done = time.monotonic() + LIMIT_S, 0, False
        while not done:
            lib.check(time.monotonic() < deadline, f"the round did not finish within {LIMIT_S} s")
            done = bool(select.select([self.process.stdout], [], [], 0.1)[0])
            descriptors = max(descriptors, len(os.listdir(f"/proc/{self.process.pid}/fd")))
        line = self.process.stdout.readline()
        lib.check(line, "the load program exited; see its error above")
        cycles, seconds, cpu_s = map(float, line.split())
        return Sample(cycles, seconds, cpu_s, descriptors)

    def close(self) -> None:
        with self.process:
            self.process.kill()


class Testbed:
    """A Holdfast cluster.  Gateways and other services start when a load first needs them."""

    def __init__(self, t: Any) -> None:
        self.t = t
        self.programs = tempfile.TemporaryDirectory()  # The data can be in /dev/shm, which often has noexec.
        self.endings: services.Endings = []
        self.addresses: dict[str, str] = {}
        self.certificate, self.key = (os.path.join(t.directory, name) for name in ("gateway.crt", "gateway.key"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=gateway", "-addext", f"subjectAltName=IP:{services.HOST}", "-keyout", self.key,
                        "-out", self.certificate], capture_output=True, check=True, timeout=60)
        self.cluster = t.cluster(services.NODES).start()
        wait_newest_level(self.cluster)

    def start_service(self, service: str) -> str:
        if service in PEERS:
            start, version = PEERS[service]
            lib.check(version(), f"the server for {service} is not installed; run tools/deps peers")
            return start(self.t, "", self.endings).targets[0]
        tls = ("--tls-cert", self.certificate, "--tls-key", self.key) if service == "https" else ()
        nodes = ",".join(node.client_address for node in harness.leader_first(self.cluster))
        gateway = Gateway(self.cluster, service, ("--no-auth", *tls), nodes)
        if tls:
            context = ssl.create_default_context(cafile=self.certificate)
            gateway.connection = lambda limit: HTTPSConnection(gateway.host, gateway.port, timeout=limit,
                                                               context=context)
        gateway.wait_ready()
        return f"{service}://{gateway.host}:{gateway.port}"

    @functools.cached_property
    def go_program(self) -> str:
        path = os.path.join(self.programs.name, "load")
        subprocess.run(["go", "build", "-buildvcs=false", "-o", path], cwd=SOURCES, check=True, timeout=300)
        return path

    def java_command(self, load: Load) -> list[str]:
        main = "CuratorLoad" if load.mode == "curator" else "Load"
        jars = [f"/usr/share/java/{name}.jar" for name in JARS[main]]
        for jar in jars:
            lib.check(os.path.exists(jar), f"{jar} is not installed; run tools/deps peers")
        class_path = ":".join([self.programs.name, *jars])
        if not Path(self.programs.name, f"{main}.class").exists():
            subprocess.run(["javac", "-cp", class_path, "-d", self.programs.name, "-sourcepath",
                            ".:../../clients/java/src/main/java", f"{main}.java"], cwd=SOURCES, check=True, timeout=300)
        return ["java", "-cp", class_path, f"-Dthreads={JAVA_THREADS[load.client]}", main]

    def start_worker(self, load: Load) -> Worker:
        service = "kazoo" if load.service == "curator" else load.service  # Both use the same ZooKeeper ensemble.
        if service not in self.addresses:
            self.addresses[service] = self.start_service(service)
        if load.client == "go":
            argv = [self.go_program]
        elif load.client in JAVA_THREADS:
            argv = self.java_command(load)
        elif load.client == "node":
            argv = ["node", str(SOURCES / "load.js")]
        else:
            argv = [sys.executable, str(SOURCES / ("load_async.py" if load.client == "async" else "load.py"))]
        return Worker([*argv, load.mode, self.addresses[service]], self.certificate)

    def close(self) -> None:
        for end in self.endings:
            end()
        self.programs.cleanup()


def warmup(load: Load, java_s: float) -> float:
    """Return the amount of the unmeasured first round.  JVMs and Node.js need time for their JIT compilers."""
    if load.mode == "waiters":
        return 500
    if load.client in JAVA_THREADS:
        return java_s
    return 5 if load.service == "kazoo" else 1.5 if load.client == "node" else 0.2


def run_rounds(testbed: Testbed, loads: list[Load], amounts: Sequence[float], rounds: int, java_warmup_s: float,
               problems: list[str]) -> Samples:
    """Run one load at a time, in alternating order.  A load that fails is added to `problems` and has no samples."""
    samples: Samples = {(load, amount): [] for load in loads for amount in amounts}
    steps = [(load, warmup(load, java_warmup_s)) for load in loads]
    for i in range(rounds):
        steps += reversed(samples) if i % 2 else samples
    workers: dict[Load, Worker] = {}
    failed = set()
    with contextlib.ExitStack() as stack:
        for load, amount in steps:
            if load in failed:
                continue
            try:
                if load in workers:
                    samples[load, amount].append(workers[load].run(amount))
                else:
                    workers[load] = stack.enter_context(contextlib.closing(testbed.start_worker(load)))
                    workers[load].run(amount)
            except harness.FAILURES as error:
                problems.append(f"{' '.join(load)} {amount}: {error}")
                failed.add(load)
                if load in workers:
                    workers[load].close()
    return {key: value for key, value in samples.items() if key[0] not in failed}


def measure(options: argparse.Namespace, network: str) -> tuple[Samples, list[str]]:
    """Return the samples and errors of the selected rows.  The caller has entered `network`."""
    problems: list[str] = []
    samples: Samples = {}
    parent = options.dir if network == "loopback" else slow_network.MEMORY
    cycling = {load for row in comparisons(options) for load in (row.load, row.baseline)}
    with harness.workspace(options.build, parent, problems) as t, contextlib.closing(Testbed(t)) as testbed:
        if cycling:
            print(f"{network}: cycles", file=sys.stderr, flush=True)
            # This order puts each library next to its bare loop.
            loads = sorted(cycling, key=lambda load: (load.service, load.client.replace("async", "python"), load.mode))
            samples |= run_rounds(testbed, loads, [options.seconds], options.rounds, options.java_warmup, problems)
        if network == "loopback" and (loads := waiting_clients(options)):
            print(f"{network}: waiters", file=sys.stderr, flush=True)
            samples |= run_rounds(testbed, loads, options.tasks, options.task_rounds, options.java_warmup, problems)
    return samples, problems
