"""The Markdown tables of libraries.py."""
import argparse
from collections.abc import Callable
from statistics import median
from typing import Optional

from libraries_bench import rows
from libraries_bench.measure import Results, amounts
from libraries_bench.rows import CONTENDERS, NETWORKS, Load, Row
from libraries_bench.worker import Sample
from peers_bench.table import number

UNSTEADY = "‡"
Metric = Callable[[Sample], float]


def rate(sample: Sample) -> float:
    return sample.rate


def cpu_us(sample: Sample) -> float:
    return 1e6 * sample.cpu_s / sample.operations


def ratio(ours: list[Sample], others: list[Sample], metric: Metric) -> str:
    """Format the median of the rounds' ratios, which cancels slow changes in the host's speed."""
    value = median(metric(a) / metric(b) for a, b in zip(ours, others))
    return f"{value:.2f}"


def markdown(headings: list[str], lines: list[list[str]]) -> str:
    first, *rest = (f"| {' | '.join(cells)} |\n" for cells in (headings, *lines))
    text = f"{first}|---|{'--:|' * (len(headings) - 1)}\n{''.join(rest)}"
    return text + (f"\n{UNSTEADY} The JVMs were not steady when their warm-up ended.\n" if UNSTEADY in text else "")


def cell(options: argparse.Namespace, row: Row, results: Results, metric: Metric) -> str:
    loads = [load for load in (row.load, row.other) if load]
    sides = [results.samples.get((load, amounts(options, load)[0]), []) for load in loads]
    if not all(sides):
        return "failed"
    text = " / ".join(number(median(map(metric, side))) + UNSTEADY * (load in results.unsteady)
                      for load, side in zip(loads, sides))
    return f"{text} ({ratio(sides[0], sides[1], metric)})" if row.other else text


def rates_table(options: argparse.Namespace, selected: list[Row], results: dict[str, Results], heading: str,
                unit: str, cpu_heading: Optional[str] = None) -> str:
    """Return a table with a rate for each network, and optionally with the CPU time on the first network."""
    columns: dict[str, tuple[Results, Metric]] = {
        f"{unit}, {NETWORKS[network]}": (results[network], rate) for network in results}
    if cpu_heading:
        columns[cpu_heading] = next(iter(results.values())), cpu_us
    return markdown([heading, *columns],
                    [[row.label, *(cell(options, row, *column) for column in columns.values())] for row in selected])


def waiters_cells(load: Load, tasks: list[int], results: Results) -> list[str]:
    runs = [results.samples.get((load, n), []) for n in tasks]
    if not all(runs):
        return ["failed"] * (len(tasks) + 2)
    return [*(f"{median(sample.seconds for sample in run):.2f} s" for run in runs),
            ratio(runs[0], runs[-1], rate) if len(runs) > 1 else "–",
            str(max(sample.descriptors for run in runs for sample in run))]


def table(options: argparse.Namespace, name: str, results: dict[str, Results], conditions: str) -> str:
    """Return one of rows.TABLES.  Each has its own date and host, because it can be measured alone."""
    selected = rows.selected(options, name)
    if name == "waiters":
        return f"{conditions}; medians of {options.task_rounds} rounds.\n\n" + markdown(
            ["library", *(f"{n:,} tasks".replace(",", " ") for n in options.tasks), "growth of the time per task",
             "peak descriptors"],
            [[row.label, *waiters_cells(row.load, options.tasks, results["loopback"])] for row in selected])
    if name == "handoffs":
        return (f"{conditions}; medians of {options.rounds} rounds of {options.holds - CONTENDERS} holds.\n\n"
                + rates_table(options, selected, results, "library / peer", "handoffs/s"))
    return (f"{conditions}; medians of {options.rounds} rounds of {options.seconds:g} s.\n\n"
            + rates_table(options, selected, results, "library / baseline", "cycles/s", "client CPU per cycle, us"))


def baseline_table(options: argparse.Namespace, results: dict[str, Results]) -> str:
    selected = [row for name in options.tables for row in rows.against_baseline(options, name)]
    return rates_table(options, selected, results, f"this checkout / {options.baseline}", "per second")
