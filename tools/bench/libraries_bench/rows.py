"""The loads of libraries.py, and the rows that compare them."""
import argparse
import re
from typing import NamedTuple, Optional

CLIENTS = {"python": "Python", "async": "Python, asyncio", "node": "Node.js", "go": "Go", "java": "Java"}
NETWORKS = {"loopback": "loopback", "1ms": "1 ms network"}
TABLES = ["cycles", "java", "handoffs", "waiters"]
BARE_LOOPS = {"python": "`http.client`", "node": "`node:http`", "go": "`net/http`", "java": "`HttpClient`"}
PEER_SERVICES = {"etcd3": "etcd", "kazoo": "zookeeper", "redis": "redis", "curator": "zookeeper"}
CONTENDERS = 16  # The programs in library_load have the same constant.
HANDOFFS = ("handoffs", "handoffs-unshared")


class Program(NamedTuple):
    """One process of library_load."""
    client: str
    mode: str  # "library", "bare" or a key of PEER_SERVICES.
    service: str
    is_baseline: bool = False  # Uses the library that --baseline selects.


class Load(NamedTuple):
    program: Program
    workload: str

    def __str__(self) -> str:
        client, mode, service, is_baseline = self.program
        return f"{'baseline ' * is_baseline}{client} {mode} {service} {self.workload}"


class Row(NamedTuple):
    label: str
    load: Load
    other: Optional[Load] = None


def library(client: str, workload: str, scheme: str = "http") -> Load:
    return Load(Program(client, "library", scheme), workload)


def against_peer(label: str, client: str, peer: str, workload: str) -> Row:
    return Row(label, library(client, workload), Load(Program(client, peer, PEER_SERVICES[peer]), workload))


def against_bare_loops(title: str, client: str, workload: str) -> list[Row]:
    language = "python" if client == "async" else client
    return [Row(f"{title} / {BARE_LOOPS[language]}, {scheme.upper()}", library(client, workload, scheme),
                Load(Program(language, "bare", scheme), workload)) for scheme in ("http", "https")]


ROWS = {
    "cycles": [
        *(row for client, title in CLIENTS.items() if client != "java"
          for row in against_bare_loops(title, client, "cycles")),
        against_peer("Python / python-etcd3", "python", "etcd3", "cycles"),
        against_peer("Python / Kazoo", "python", "kazoo", "cycles"),
        against_peer("Python / redis-py (one server)", "python", "redis", "cycles")],
    "java": [
        *against_bare_loops("Java", "java", "cycles"),
        *against_bare_loops("Java, 64 threads", "java", "threads"),
        against_peer("Java / Curator", "java", "curator", "cycles"),
        against_peer("Java, 64 threads / Curator", "java", "curator", "threads")],
    "handoffs": [
        against_peer("Python / Kazoo", "python", "kazoo", "handoffs"),
        against_peer("Python / Kazoo, a client per thread", "python", "kazoo", "handoffs-unshared"),
        *(Row(CLIENTS[client], library(client, "handoffs")) for client in ("async", "node", "go")),
        against_peer("Java / Curator", "java", "curator", "handoffs"),
        against_peer("Java / Curator, a client per thread", "java", "curator", "handoffs-unshared")],
    "waiters": [Row(CLIENTS[client], library(client, "waiters")) for client in ("async", "node", "go")],
}


def selected(options: argparse.Namespace, table: str) -> list[Row]:
    """Return the selected rows of a table.  Handoffs are also measured if their peer is not selected."""
    if table not in options.tables or (table == "waiters" and "loopback" not in options.networks):
        return []
    rows = []
    for row in ROWS[table]:
        if row.load.program.client not in options.clients:
            continue
        if not row.other or {row.other.program.mode, row.other.program.service}.intersection(options.against):
            rows.append(row)
        elif table == "handoffs":
            rows.append(Row(re.sub(r" / \w+", "", row.label), row.load))
    return rows


def against_baseline(options: argparse.Namespace, table: str) -> list[Row]:
    """Return the rows that compare the table's libraries with those of --baseline, over HTTP with one client."""
    titles = {"cycles": "cycles", "threads": "cycles of 64 threads", "handoffs": "handoffs"}
    loads = dict.fromkeys(row.load for row in selected(options, table) if options.baseline)
    return [Row(f"{CLIENTS[load.program.client]}, {titles[load.workload]}", load,
                load._replace(program=load.program._replace(is_baseline=True)))
            for load in loads if load.workload in titles and load.program.service == "http"]


def loads(options: argparse.Namespace, table: str) -> list[Load]:
    """Return the loads of a table, in an order that keeps the two sides of a ratio close in time."""
    found = {load for row in selected(options, table) + against_baseline(options, table)
             for load in (row.load, row.other) if load}
    return sorted(found, key=lambda load: (load.program.client.replace("async", "python"), load.workload,
                                           load.program.service == "https", load.program))
