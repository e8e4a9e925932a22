#!/usr/bin/python3
"""Measure the cost of fencing in PostgreSQL by alternating between identical tables with and without the triggers.

    tools/bench/fencing.py [--seconds N] [--rounds N] [--dir DIR] [--fsync]

Prints a Markdown table: median times without and with the triggers, and the median difference per round.
DIR holds the server's data (default: the current directory); commits wait for the disk only with --fsync.
Needs root, PostgreSQL and its pgbench, but no cluster: the token is a number.
"""
import argparse
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "tests", "e2e", "lib"))
import cluster as lib  # type: ignore[import]  # noqa: E402
import postgres  # type: ignore[import]  # noqa: E402

ROWS = 100_000
TABLES = ("plain", "fenced")
TOKEN = {"PGOPTIONS": "-c holdfast.token_job=1797637602779192"}

Server = Any  # Defined in postgres.py.


def find(pattern: str, text: str) -> float:
    found = re.search(pattern, text)
    if not found:
        raise lib.Failed(f"no '{pattern}' in: {text}")
    return float(found[1])


def set_up(server: Server, directory: str) -> None:
    server.install()
    with open(os.path.join(directory, "rows"), "w", encoding="ascii") as f:
        f.writelines(f"{i}\t0\n" for i in range(1, ROWS + 1))
    for table in TABLES:
        server.psql(f"CREATE TABLE {table} (id integer PRIMARY KEY, n bigint) WITH (fillfactor = 50)")
        with open(os.path.join(directory, table), "w", encoding="ascii") as f:
            f.write(f"\\set id random(1, {ROWS})\nUPDATE {table} SET n = n + 1 WHERE id = :id;\n")
    server.psql("SELECT holdfast.fence('fenced', 'job')")


def updates(server: Server, directory: str, clients: int, seconds: int) -> Callable[[str], float]:
    def measure(table: str) -> float:
        """Return the latency of a transaction in milliseconds."""
        argv = ["pgbench", "-n", "-M", "prepared", "-c", str(clients), "-T", str(seconds),
                "-f", os.path.join(directory, table)]
        done = subprocess.run(argv, env=server.env(**TOKEN), capture_output=True, text=True, check=False,
                              timeout=seconds + postgres.PATIENCE_S)
        return find(r"latency average = ([\d.]+) ms", done.stdout + done.stderr)
    return measure


def copy(server: Server, directory: str) -> Callable[[str], float]:
    def measure(table: str) -> float:
        """Return the duration in milliseconds, excluding connection setup."""
        server.psql(f"TRUNCATE {table}", **TOKEN)
        text = server.psql("-c", "\\timing on", "-c", f"\\copy {table} FROM '{directory}/rows'", **TOKEN)
        return find(r"Time: ([\d.]+) ms", text)
    return measure


def row(what: str, measure: Callable[[str], float], rounds: int) -> None:
    took: dict[str, list[float]] = {table: [] for table in TABLES}
    for i in range(rounds):
        for table in TABLES if i % 2 == 0 else reversed(TABLES):  # ABBA order cancels out drift.
            took[table].append(measure(table))
    plain, fenced = (statistics.median(took[table]) for table in TABLES)
    more = statistics.median(b - a for a, b in zip(*took.values()))
    print(f"| {what} | {plain:.3f} | {fenced:.3f} | {more:+.3f} | {100 * more / plain:+.1f} |", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=int, default=5, help="for the updates of each table in each round")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--dir", default=".")
    parser.add_argument("--fsync", action="store_true")
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="holdfast-fencing-", dir=os.path.abspath(options.dir))
    test = lib.Test(".", directory, [])
    try:
        with postgres.Server(test, "autovacuum=off", f"fsync={'on' if options.fsync else 'off'}") as server:
            set_up(server, directory)
            print("| what | without, ms | with the triggers, ms | more | % |\n|---|--:|--:|--:|--:|")
            row(f"`COPY` of {ROWS} rows", copy(server, directory), options.rounds)
            for clients in (1, 8):
                row(f"`UPDATE` of a row and its commit, {clients} client{'s' if clients > 1 else ''}",
                    updates(server, directory, clients, options.seconds), options.rounds)
    except (lib.Failed, lib.Skip) as e:
        print(f"tools/bench/fencing.py: {e}", file=sys.stderr)
        return 1
    finally:
        test.finish()
        shutil.rmtree(directory, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
