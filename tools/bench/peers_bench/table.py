"""The results of tools/bench/peers, and their Markdown tables."""
import statistics
from typing import NamedTuple, Optional, TypedDict

from peers_bench import limits as peers_limits

BEGIN = "<!-- tools/bench/peers writes from here -->"
CLIENT_BEGIN = "<!-- tools/bench/peers --client-failure writes from here -->"
END = "<!-- to here -->"

Figures = dict[str, Optional[float]]  # None: the measurement failed.
Rows = dict[str, list[Figures]]  # By side, for each round.


class Results(TypedDict):
    """Results of all rounds.  A service's entry for a round is empty if the service did not start."""
    date: str
    machine: str
    rounds: int
    seconds: int  # Duration of the measurement of cycles with 64 clients.
    entry_ms: list[float]  # Time to sync an entry to two of three logs.
    versions: dict[str, str]  # By side; "" for Holdfast.
    rows: Rows  # On loopback.
    slow_rows: Rows  # On the 1 ms network.
    client_rows: Rows  # After the failure of a client host.
    round_trip_ms: float  # As measured on the 1 ms network.
    sync_ms: float


class Label(NamedTuple):
    table: str
    polls: bool  # The service has no wait queue.


LABELS = {
    "holdfast-wait": Label("Holdfast, mount, wait directory", False),
    "holdfast-reopen": Label("Holdfast, mount, open, `flock`, close", False),
    "holdfast-excl": Label("Holdfast, mount, `O_EXCL` in one directory", True),
    "holdfast-excl-hosts": Label("Holdfast, `O_EXCL`, one client per host", True),
    "holdfast-excl-dirs": Label("Holdfast, mount, `O_EXCL`, one directory per client", True),
    "holdfast-flock": Label("Holdfast, mount, `flock` on a file kept open", False),
    "holdfast-http": Label("Holdfast, HTTP", False),
    "holdfast-native": Label("Holdfast, native protocol", False),
    "etcd": Label("etcd {}", False),
    "etcd-leader": Label("etcd, all at the leader", False),
    "etcd-shared": Label("etcd, 3 shared connections", False),
    "etcd-shared-leader": Label("etcd, 3 shared, to the leader", False),
    "zookeeper": Label("ZooKeeper {}", False),
    "zookeeper-leader": Label("ZooKeeper, all at the leader", False),
    "redlock": Label("Redlock, Redis {} (not replicated)", True),
    "holdfast-memory": Label("Holdfast, open, `flock`, close, data on tmpfs", False),
    "glusterfs": Label("GlusterFS {}, open, `flock`, close (in memory)", False),
}
SLOW_LABELS = {
    "holdfast-wait": "Holdfast, wait directory",
    "holdfast-reopen": "Holdfast, open, `flock`, close",
    "holdfast-excl": "Holdfast, `O_EXCL` in one directory",
    "holdfast-excl-hosts": "Holdfast, `O_EXCL`, one client per host",
    "holdfast-fleet-reopen": "Holdfast, 8 mounts, open, `flock`, close",
    "holdfast-fleet-excl": "Holdfast, 8 mounts, `O_EXCL` in one directory",
    "holdfast-fleet-excl-dirs": "Holdfast, 8 mounts, `O_EXCL`, one directory per client",
    "holdfast-flock": "Holdfast, file kept open",
    "holdfast-http": "Holdfast, HTTP",
    "holdfast-native": "Holdfast, native",
    "etcd": "etcd",
    "etcd-leader": "etcd, all at the leader",
    "etcd-shared": "etcd, 3 shared connections",
    "etcd-shared-leader": "etcd, 3 shared, to the leader",
    "zookeeper": "ZooKeeper",
    "zookeeper-leader": "ZooKeeper, all at the leader",
    "redlock": "Redlock",
    "glusterfs": "GlusterFS",
}

CLIENT_TTL_S = 10
GRACE_S = 5  # The default of a mount and of `holdfast run`.
DEAD_WAITERS = 7
CLIENT_LABELS = {
    "holdfast-reopen": f"Holdfast, mount, `flock` (includes {GRACE_S} s of grace period)",
    "holdfast-native": f"Holdfast, `holdfast run` (includes {GRACE_S} s of grace period)",
    "holdfast-http": "Holdfast, Python client",
    "etcd": "etcd {}, `etcdctl lock`",
    "zookeeper": "ZooKeeper {}, Kazoo",
}

CYCLES_ONLY = {"holdfast-excl-hosts", "holdfast-excl-dirs", "holdfast-fleet-reopen", "holdfast-fleet-excl",
               "holdfast-fleet-excl-dirs"}
# Holdfast's clients find the leader, so these services get a second row in which all clients connect to the leader.
LEADER_ROWS = {"etcd": "etcd-leader", "etcd-shared": "etcd-shared-leader", "zookeeper": "zookeeper-leader"}
PROCESSES = ("etcd", "etcd-leader")  # The rows of etcd in which each client has its own connection.
# The 64 mounts of this row share the host's cores.  In a real fleet they do not, and the nodes' CPU time is the limit.
ONE_CLIENT_PER_HOST = "holdfast-excl-hosts"
# A single client has its own connection to the leader in each of these rows, so the service's first row is enough.
MANY_CLIENTS_ONLY = {"etcd-shared", *LEADER_ROWS.values()}
WITHOUT_READS = {"holdfast-wait"}  # A wait directory has no report.
ALSO_POLLED = {"etcd", "etcd-leader"}  # Polling can be faster than etcd's lock service.
# A mount fails over in the same way for every kind of lock, so one of its rows is enough.
FAILOVER = {"holdfast-reopen", "holdfast-http", "holdfast-native", "etcd", "zookeeper"}
FAILOVER_FIGURES = ("gap_ms", "silent_gap_ms")
PARTIAL = "†"  # Marks a figure whose measurement failed in some rounds.
LEADERLESS = {"redlock", "glusterfs"}

HEAD = """\
| service | median acquire latency, 1 client | cycles/s, 1 / 64 clients | handoffs/s, 16 clients \
| linearizable reads/s, 64 clients | server CPU per cycle | idle memory | failover, `kill -9` / silent host failure |
|---|--:|--:|--:|--:|--:|--:|--:|
"""
SLOW_HEAD = """\
| service | acquire | cycles/s | handoffs/s | reads/s | CPU per cycle |
|---|--:|--:|--:|--:|--:|
"""


def median(rounds: list[Figures], figure: str) -> Optional[float]:
    """Return the median over the rounds that succeeded, or None if there are none."""
    values = [value for figures in rounds if (value := figures.get(figure)) is not None]
    return statistics.median(values) if values else None


def short_seconds(seconds: int) -> float:
    """Return the duration of all rate measurements other than cycles with 64 clients."""
    return seconds / 2


def expected_figures(side: str, on_loopback: bool) -> set[str]:
    figures = {"cycles_64", "cpu_us"}
    if side not in CYCLES_ONLY:
        figures.add("handovers")
        if side in ALSO_POLLED:
            figures.add("handovers_polled")
        if side not in WITHOUT_READS:
            figures.add("reads_64")
    if side not in CYCLES_ONLY | MANY_CLIENTS_ONLY:
        figures |= {"acquire_ms", "cycles_1"}
        if on_loopback:
            figures |= {"memory_mib", *(FAILOVER_FIGURES if side in FAILOVER else ())}
    return figures


def missing(r: Results) -> list[str]:
    """Return the services for which no round attempted every measurement."""
    def absent(rows: Rows, side: str, on_loopback: bool) -> bool:
        return not any(expected_figures(side, on_loopback) <= set(figures) for figures in rows.get(side, []))

    return [side for side in dict.fromkeys([*LABELS, *SLOW_LABELS])
            if (side in LABELS and absent(r["rows"], side, True))
            or (side in SLOW_LABELS and absent(r["slow_rows"], side, False))]


def missing_clients(r: Results) -> list[str]:
    """Return the services for which no round attempted the failure of a client host."""
    return [side for side in CLIENT_LABELS if not any(r["client_rows"].get(side, []))]


def number(value: Optional[float], unit: str = "") -> str:
    """Format with three significant digits; more would be noise."""
    if value is None:
        return "–"
    text = f"{value:.2f}" if value < 10 else f"{float(f'{value:.3g}'):,.0f}".replace(",", " ")
    return f"{text} {unit}".rstrip()


def cell(rounds: list[Figures], figure: str, unit: str = "") -> str:
    """Format the median of a figure, and show whether its measurement failed."""
    value = median(rounds, figure)
    if value is None:
        return "failed" if any(figure in figures for figures in rounds) else number(None)
    return number(value, unit) + (PARTIAL if any(figures.get(figure) is None for figures in rounds) else "")


def handed_on(rounds: list[Figures], side: str) -> str:
    """Format the handoff rate of the service's queue, followed by that of polling if both were measured."""
    text = cell(rounds, "handovers", "polling" if side in LABELS and LABELS[side].polls else "")
    if any("handovers_polled" in figures for figures in rounds):
        return f"{text}; {cell(rounds, 'handovers_polled')} polling"
    return text


def nodes_cpu(rows: Rows, side: str) -> str:
    """Return the remark for ONE_CLIENT_PER_HOST: the CPU time of its nodes, and the lowest of etcd's.  Otherwise ""."""
    ours = median(rows[side], "node_cpu_us")
    if side != ONE_CLIENT_PER_HOST or ours is None:
        return ""
    etcd = min(filter(None, (median(rows.get(key, []), "node_cpu_us") for key in PROCESSES)), default=None)
    return f" (nodes' CPU per cycle: {number(ours, 'us')}; etcd: {number(etcd, 'us')})"


def common_cells(rows: Rows, side: str, limits: dict[str, float]) -> list[str]:
    """Return the cells that both tables have.  A figure's limit follows it in parentheses."""
    rounds = rows[side]

    def limit(figure: str) -> str:
        return f" ({number(limits[figure])})" if figure in limits and median(rounds, figure) is not None else ""

    def with_limit(figure: str, unit: str = "") -> str:
        return cell(rounds, figure, unit) + limit(figure)

    return [with_limit("acquire_ms", "ms"), f"{with_limit('cycles_1')} / {with_limit('cycles_64')}",
            handed_on(rounds, side) + limit("handovers"), with_limit("reads_64"),
            cell(rounds, "cpu_us", "us") + nodes_cpu(rows, side)]


def failover_cell(rounds: list[Figures], side: str) -> str:
    if side in FAILOVER:
        return " / ".join(cell(rounds, figure, "ms") for figure in FAILOVER_FIGURES)
    return "no leader" if side in LEADERLESS else number(None)


def line(*cells: str) -> str:
    return f"| {' | '.join(cells)} |\n"


def loopback_table(r: Results) -> str:
    text = HEAD
    for side, label in LABELS.items():
        if rounds := r["rows"].get(side):
            text += line(label.table.format(r["versions"].get(side)), *common_cells(r["rows"], side, {}),
                         cell(rounds, "memory_mib", "MiB"), failover_cell(rounds, side))
    entry_ms = statistics.median(r["entry_ms"])
    return text + line("disk baseline", number(entry_ms, "ms"), f"{number(500 / entry_ms)} / –", *["–"] * 5)


def slow_table(r: Results) -> str:
    delays = r["round_trip_ms"], r["sync_ms"]
    rows = [line(label, *common_cells(r["slow_rows"], side, peers_limits.limits(side, *delays)))
            for side, label in SLOW_LABELS.items() if side in r["slow_rows"]]
    return (f"On the 1 ms network (measured: {r['round_trip_ms']:.2f} ms per round trip, {r['sync_ms']:.2f} ms per "
            f"sync), with the theoretical best in parentheses:\n\n{SLOW_HEAD}{''.join(rows)}")


def other_work(r: Results) -> str:
    """Return a warning if unrelated load was significant."""
    percent = median([figures for rounds in r["rows"].values() for figures in rounds], "others_percent") or 0
    return f" **Background load used {percent:.0f} % of the CPU** and skews the results." if percent >= 10 else ""


def conditions(r: Results) -> str:
    rounds = "one round" if r["rounds"] == 1 else f"medians of {r['rounds']} rounds"
    return f"{r['date']}, {r['machine']}; {rounds}"


def with_footnote(text: str) -> str:
    return text + (f"\n{PARTIAL} The measurement failed in some rounds.\n" if PARTIAL in text else "")


def table(r: Results) -> str:
    """Return the table of each network that was measured."""
    parts = [f"{conditions(r)}, {r['seconds']} s for cycles with 64 clients, "
             f"{short_seconds(r['seconds']):g} s for other rates.{other_work(r)}\n"]
    if r["rows"]:
        parts.append(loopback_table(r))
    if r["slow_rows"]:
        parts.append(slow_table(r))
    return with_footnote("\n".join(parts))


def client_table(r: Results) -> str:
    """Return the table of recovery times after the failure of a client host."""
    text = (f"{conditions(r)}; TTL {CLIENT_TTL_S} s, {DEAD_WAITERS} dead waiters.\n\n"
            "| service and client | time until the live waiter has the lock | slowest round |\n|---|--:|--:|\n")
    for side, label in CLIENT_LABELS.items():
        if rounds := r["client_rows"].get(side):
            times = [value for figures in rounds if (value := figures.get("recovery_s")) is not None]
            mark = PARTIAL if len(times) < len(rounds) else ""
            cells = [f"{statistics.median(times):.1f} s{mark}", f"{max(times):.1f} s"] if times else ["failed", "–"]
            text += line(label.format(r["versions"][side]), *cells)
    return with_footnote(text)


def replace(page: str, new: str, marker: str = BEGIN) -> str:
    """Return the page with the table between `marker` and the next END replaced."""
    before, begin, rest = page.partition(marker)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"cannot write the table: the page needs the marker '{marker}', followed by '{END}'")
    return f"{before}{marker}\n\n{new}\n{END}{after}"
