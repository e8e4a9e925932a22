"""Format the results of tools/bench/neighbors.py as Markdown."""
import math
from typing import Optional

from neighbors_bench.frame import BUGS, Interface
from neighbors_bench.measure import Cell

TARGET = 5  # The largest ratio to the P99 alone.

Column = dict[str, Optional[Cell]]  # By bug.  None is a failed measurement.


def percentile(times_ms: list[float], percent: int) -> float:
    """Return the nearest rank, so the P99 of fewer than 100 samples is their maximum."""
    return sorted(times_ms)[math.ceil(len(times_ms) * percent / 100) - 1]


def milliseconds(time_ms: float) -> str:
    return f"{time_ms:.{1 if time_ms < 100 else 0}f} ms"


def times_alone(column: Column) -> list[float]:
    return [time_ms for cell in column.values() if cell for time_ms in cell.alone.times_ms]


def alone_text(column: Column) -> str:
    times_ms = times_alone(column)
    if not times_ms:
        return "failed" if column else "–"
    return f"{milliseconds(percentile(times_ms, 99))} ({len(times_ms)})"


def cell_text(column: Column, bug: str) -> str:
    if bug not in column:
        return "–"
    cell = column[bug]
    if cell is None:
        return "failed"
    cycles = cell.with_bug
    p99_ms = percentile(cycles.times_ms, 99)
    ratio = p99_ms / percentile(times_alone(column), 99)
    text = f"{milliseconds(p99_ms)}, {ratio:.1f}×" + (f", {cycles.n_refused} refused" if cycles.n_refused else "")
    return (f"**{text}** ✗" if ratio > TARGET or cycles.n_refused else text) + f" ({len(cycles.times_ms)})"


def details(cell: Cell) -> str:
    median, p99, longest = (milliseconds(percentile(cell.with_bug.times_ms, percent)) for percent in (50, 99, 100))
    return (f"median {median}, P99 {p99}, maximum {longest}; "
            f"the culprit had {cell.n_served} steps served and {cell.n_refused} refused")


def table(bugs: list[str], columns: list[tuple[Interface, Column]]) -> str:
    rows = [["the other user", *(interface.title for interface, _ in columns)],
            ["is absent", *(alone_text(column) for _, column in columns)],
            *([BUGS[bug], *(cell_text(column, bug) for _, column in columns)] for bug in bugs)]
    lines = [f"| {' | '.join(row)} |" for row in rows]
    return "\n".join([lines[0], "|---|" + "--:|" * len(columns), *lines[1:]])
