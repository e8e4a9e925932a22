#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../tests/python" "$0" "$@"'
"""Compare the client libraries of this checkout with bare HTTP loops and with the clients of other lock services.

    tools/bench/libraries.py BUILDDIR [--rows LIST] [--clients LIST] [--networks LIST] [--write]

Rows: `http` and `https` compare one client's cycles with a bare keep-alive loop in the same language.  `etcd3`, `kazoo`
and `redis` compare the blocking Python client with python-etcd3, Kazoo and redis-py, and `curator` compares the Java
client with Curator's InterProcessMutex.  `waiters` starts many asyncio, Node.js or Go tasks that wait for one
semaphore, on loopback.  The client `async` is Python's AsyncClient.  `java64` has 64 threads that share one client and
lock one name each.

Prints Markdown tables of medians; docs/internals/benchmarking.md has the targets.  A whole run takes about 15
minutes and needs root and `tools/deps peers`.  BUILDDIR must contain the built programs.

Exit: 0 done; 1 a measurement failed; 2 usage error.

- Rounds. Each library and baseline is one process from `tools/bench/library_load`, which warms up and then stays
  connected. The processes take turns, in an order that reverses with each round. A ratio is the median of the rounds'
  ratios, so it can differ from the ratio of the two medians.
- Cycles. Each cycle creates a lock object for the same free name, acquires it and releases it. A bare loop uses the
  language's standard HTTP client, encodes and decodes JSON, and checks the status. It has no timeouts, retries or
  renewals. A JVM warms up with 64 threads, so that its JIT compiler sees enough cycles.
- Client CPU is the user and system time of all threads of the process, on the first selected network.
- Waiters. One process with a limit of 1,024 descriptors starts all tasks or goroutines together. Each holds one of ten
  slots for 1 ms. The same client also holds an unrelated lock with a TTL of 3 s; the row fails if that lock is lost or
  any call fails. *Growth* divides the time per task of the largest run by that of the smallest, so 1 is linear.
  Descriptors are counted every 100 ms.
"""
import argparse
import os
import signal
import sys
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import harness
import slow_network
from libraries_bench import measure as libraries_measure, table as libraries_table
from peers_bench import table

PAGE = Path(__file__).resolve().parents[2] / "docs/benchmarks.md"
BEGIN = "<!-- tools/bench/libraries.py writes from here -->"
CHOICES = {"rows": ["http", "https", "etcd3", "kazoo", "redis", "curator", "waiters"],
           "clients": list(libraries_table.CLIENTS), "networks": list(libraries_table.NETWORKS)}


def subset(known: Sequence[str], text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(known):
        raise argparse.ArgumentTypeError(f"unknown name {min(unknown)!r}; choose from {','.join(known)}")
    return [name for name in known if name in text.split(",")]


def counts(text: str) -> list[int]:
    return sorted(set(map(int, text.split(","))))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILDDIR")
    for name, known in CHOICES.items():
        parser.add_argument(f"--{name}", type=partial(subset, known), default=known, metavar="LIST",
                            help=f"select from {','.join(known)}")
    parser.add_argument("--rounds", type=int, default=7, help="set the rounds of cycles (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=0.2,
                        help="set each client's time in a round of cycles (default: %(default)s)")
    parser.add_argument("--java-warmup", type=float, default=20, metavar="SECONDS",
                        help="set each JVM's warm-up time (default: %(default)s)")
    parser.add_argument("--tasks", type=counts, default="200,2000,10000", metavar="LIST",
                        help="set the numbers of waiting tasks (default: %(default)s)")
    parser.add_argument("--task-rounds", type=int, default=3, help="set the rounds of waiters (default: %(default)s)")
    parser.add_argument("--dir", default=".", help="keep the servers' data on this disk (default: %(default)s)")
    parser.add_argument("--write", action="store_true", help="also update docs/benchmarks.md")
    options = parser.parse_args()
    if not all(value > 0 for value in (options.rounds, options.task_rounds, options.seconds, options.java_warmup,
                                       *options.tasks)):
        parser.error("--rounds, --task-rounds, --seconds, --java-warmup and --tasks must be positive")
    if options.write and (min(options.rounds, options.task_rounds) < 3 or
                          any(getattr(options, name) != known for name, known in CHOICES.items())):
        parser.error("--write needs all rows, clients and networks, and at least 3 rounds")
    if not libraries_table.comparisons(options) and not libraries_table.waiting_clients(options):
        parser.error("no selected row applies to the selected clients and networks; see --help")
    return options


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stop the servers on exit.
    os.environ["PATH"] += ":/usr/sbin:/sbin"  # For ip: `su` keeps an ordinary user's PATH.
    results, problems = {}, []
    for network in options.networks if libraries_table.comparisons(options) else ["loopback"]:
        measure = partial(libraries_measure.measure, options, network)
        try:
            results[network], errors = (measure() if network == "loopback" else
                                        slow_network.call(options.build, slow_network.ONE_MS, measure))
        except harness.FAILURES as error:
            results[network], errors = {}, [str(error)]
        problems += [f"{network}: {error}" for error in errors]
    text = f"{time.strftime('%Y-%m-%d')}, {harness.machine()}.\n{libraries_table.tables(options, results)}"
    print(text, end="")
    if options.write and problems:
        problems.append("docs/benchmarks.md was not updated, because a measurement failed")
    elif options.write:
        PAGE.write_text(table.replace(PAGE.read_text("utf-8"), text, BEGIN), "utf-8")
    for problem in problems:
        print(f"# {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
