"""The rows of libraries.py, and their Markdown tables."""
import argparse
from collections.abc import Callable
from statistics import median
from typing import NamedTuple

from peers_bench.table import number

CLIENTS = {"python": "Python", "async": "Python, asyncio", "node": "Node.js", "go": "Go", "java": "Java",
           "java64": "Java, 64 threads"}
JAVA_THREADS = {"java": 1, "java64": 64}
NETWORKS = {"loopback": "loopback", "1ms": "1 ms network"}
BARE_LOOPS = {"python": "`http.client`", "node": "`node:http`", "go": "`net/http`",
              **dict.fromkeys(JAVA_THREADS, "`HttpClient`")}


class Load(NamedTuple):
    """One process of library_load."""
    client: str
    mode: str
    service: str


class Sample(NamedTuple):
    cycles: float
    seconds: float
    cpu_s: float
    descriptors: int


class Comparison(NamedTuple):
    label: str
    load: Load
    baseline: Load


# The samples of one network, by load and amount (seconds or tasks).  A load that failed has no entry.
Samples = dict[tuple[Load, float], list[Sample]]


def comparisons(options: argparse.Namespace) -> list[Comparison]:
    rows = []
    for client, title in CLIENTS.items():
        language = "python" if client == "async" else client
        rows += [Comparison(f"{title} / {BARE_LOOPS[language]}, {scheme.upper()}", Load(client, "library", scheme),
                            Load(language, "bare", scheme))
                 for scheme in ("http", "https")]
    python = Load("python", "library", "http")
    rows += [Comparison("Python / python-etcd3", python, Load("python", "etcd3", "etcd3")),
             Comparison("Python / Kazoo", python, Load("python", "kazoo", "kazoo")),
             Comparison("Python / redis-py (one server)", python, Load("python", "redis", "redis"))]
    rows += [Comparison(f"{CLIENTS[client]} / Curator", Load(client, "library", "http"),
                        Load(client, "curator", "curator")) for client in JAVA_THREADS]
    return [row for row in rows if row.load.client in options.clients and row.baseline.service in options.rows]


def waiting_clients(options: argparse.Namespace) -> list[Load]:
    if "waiters" not in options.rows or "loopback" not in options.networks:
        return []
    return [Load(client, "waiters", "http") for client in options.clients if client in ("async", "node", "go")]


def rate(sample: Sample) -> float:
    return sample.cycles / sample.seconds


def cpu_us(sample: Sample) -> float:
    return 1e6 * sample.cpu_s / sample.cycles


def ratio(ours: list[Sample], baseline: list[Sample], metric: Callable[[Sample], float]) -> str:
    """Format the median of the rounds' ratios, which cancels slow changes in the host's speed."""
    value = median(metric(a) / metric(b) for a, b in zip(ours, baseline))
    return f"{value:.2f}"


def markdown(headings: list[str], rows: list[list[str]]) -> str:
    first, *rest = (f"| {' | '.join(cells)} |\n" for cells in (headings, *rows))
    return f"{first}|---|{'--:|' * (len(headings) - 1)}\n{''.join(rest)}"


def cycles_row(row: Comparison, seconds: float, results: list[Samples]) -> list[str]:
    def cell(samples: Samples, metric: Callable[[Sample], float]) -> str:
        ours, baseline = samples.get((row.load, seconds)), samples.get((row.baseline, seconds))
        if not ours or not baseline:
            return "failed"
        pair = " / ".join(number(median(map(metric, side))) for side in (ours, baseline))
        return f"{pair} ({ratio(ours, baseline, metric)})"

    return [row.label, *(cell(samples, rate) for samples in results), cell(results[0], cpu_us)]


def waiters_row(load: Load, tasks: list[int], samples: Samples) -> list[str]:
    runs = [samples.get((load, n), []) for n in tasks]
    if not all(runs):
        return [CLIENTS[load.client], *["failed"] * (len(tasks) + 2)]
    return [CLIENTS[load.client], *(f"{median(sample.seconds for sample in run):.2f} s" for run in runs),
            ratio(runs[0], runs[-1], rate) if len(runs) > 1 else "–",
            str(max(sample.descriptors for run in runs for sample in run))]


def tables(options: argparse.Namespace, results: dict[str, Samples]) -> str:
    text = ""
    if rows := comparisons(options):
        text += f"\nOne client; medians of {options.rounds} rounds of {options.seconds:g} s, and of their ratios:\n\n"
        text += markdown(["library / baseline", *(f"cycles/s, {NETWORKS[name]}" for name in results),
                          "client CPU per cycle, us"],
                         [cycles_row(row, options.seconds, list(results.values())) for row in rows])
    if loads := waiting_clients(options):
        text += f"\nTime until all tasks have used one semaphore; medians of {options.task_rounds} rounds:\n\n"
        text += markdown(["library", *(f"{n:,} tasks".replace(",", " ") for n in options.tasks),
                          "growth of the time per task", "peak descriptors"],
                         [waiters_row(load, options.tasks, results["loopback"]) for load in loads])
    return text
