"""Warm the loads of libraries.py up, and run their rounds on one network."""
import argparse
import contextlib
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple, Optional

import harness
import jvm_warmup
import slow_network
from libraries_bench import rows
from libraries_bench.rows import HANDOFFS, Load, Program
from libraries_bench.testbed import Testbed
from libraries_bench.worker import Sample

CURATOR = Program("java", "curator", "zookeeper")
WARMUP_TASKS = 500


class Results(NamedTuple):
    """The results of one network."""
    samples: dict[tuple[Load, float], list[Sample]]  # By load and amount.  A load that failed has no entry.
    unsteady: set[Load]  # The loads whose warm-up reached its time limit.
    problems: list[str]


def amounts(options: argparse.Namespace, load: Load) -> Sequence[float]:
    """Return the amounts with which a load is measured: tasks, holds or seconds."""
    if load.workload == "waiters":
        return list(options.tasks)
    return [options.holds if load.workload in HANDOFFS else options.seconds]


class Measurement:
    """Runs one load at a time.  After a load has failed, its program takes no further part."""

    def __init__(self, options: argparse.Namespace, testbed: Testbed, results: Results) -> None:
        self.options = options
        self.testbed = testbed
        self.results = results
        self.warm: set[Load] = set()
        self.failed: set[Program] = set()

    @contextlib.contextmanager
    def recording_failure(self, load: Load) -> Iterator[None]:
        try:
            yield
        except harness.FAILURES as error:
            self.results.problems.append(f"{load}: {error}")
            self.failed.add(load.program)
            self.testbed.stop_worker(load.program)

    def warm_jvms(self, load: Load) -> None:
        if load in self.warm:
            return
        worker, start = self.testbed.worker(load.program), time.monotonic()
        amount = self.options.holds if load.workload in HANDOFFS else min(jvm_warmup.ROUND_S, self.options.max_warmup)
        is_steady = jvm_warmup.until_steady(lambda: worker.run(load.workload, amount).rate,
                                            self.testbed.jvms(load.program), self.options.max_warmup)
        print(f"  {load}: {'steady' if is_steady else 'not steady'} after {time.monotonic() - start:.0f} s",
              file=sys.stderr, flush=True)
        self.warm.add(load)
        if not is_steady:
            self.results.unsteady.add(load)

    def warm_up(self, load: Load) -> None:
        program = load.program
        if program.client == "java" or program.service == "zookeeper":
            # A JIT compiler needs many calls, which 64 threads make much sooner than one thread or one queue.
            self.warm_jvms(Load(CURATOR if program.service == "zookeeper" else program, "threads"))
            self.warm_jvms(load)
        elif load.workload == "waiters":
            self.testbed.worker(program).run(load.workload, WARMUP_TASKS)
        else:
            for _ in range(3 if program.client == "node" else 1):  # Node.js has a JIT compiler too.
                self.testbed.worker(program).run(load.workload, *amounts(self.options, load))

    def run(self, loads: list[Load], rounds: int) -> None:
        """Warm the loads up, and let them take turns in an order that reverses with each round."""
        for load in loads:
            if load.program not in self.failed:
                with self.recording_failure(load):
                    self.warm_up(load)
        samples: dict[tuple[Load, float], list[Sample]] = {
            (load, amount): [] for load in loads for amount in amounts(self.options, load)}
        for i in range(rounds):
            for load, amount in reversed(samples) if i % 2 else samples:
                if load.program not in self.failed:
                    with self.recording_failure(load):
                        samples[load, amount].append(self.testbed.worker(load.program).run(load.workload, amount))
        self.results.samples.update((key, value) for key, value in samples.items() if len(value) == rounds)


def measure(options: argparse.Namespace, network: str, baseline_tree: Optional[Path]) -> Results:
    """Measure the selected tables.  The caller has entered `network`."""
    results = Results({}, set(), [])
    parent = options.dir if network == "loopback" else slow_network.MEMORY
    with harness.workspace(options.build, parent, results.problems) as t, \
            contextlib.closing(Testbed(t, baseline_tree)) as testbed:
        measurement = Measurement(options, testbed, results)
        for table in options.tables:
            if (loads := rows.loads(options, table)) and (table != "waiters" or network == "loopback"):
                print(f"{network}: {table}", file=sys.stderr, flush=True)
                measurement.run(loads, options.task_rounds if table == "waiters" else options.rounds)
    return results
