"""Run the table of dead holders and waiters.

Each cell has its own directory and its own failed host, because the eviction of a session by one cell would hide the
faults that other cells look for.  Deadlines are read from the cluster, so a slow machine only prolongs a cell."""
import contextlib
import itertools
import os
import random
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import inotify
import telemetry
from client_drivers import LANGUAGES, install_drivers
from client_scenarios import start_gateway
from cluster import Failed, check, equal, wait_for
from dead_clients.hosts import FIREWALL, KINDS, LOCK, LONG_S, MODES, SPARE, TREE, Host, nft
from dead_clients.probes import MOUNT_TAKES, NAME_TAKES, OK, read_all, take
from gateway import Events
from wire import decode, one

TTL_S = 6
WAIT_TTL_MAX_S = 30  # A waiter for a longer lease must still show within this time that it is alive.
LIMIT_S = 90
POLL_S = 0.5
N_DEAD_WAITERS = 3
CELLS_MAX = 96  # Most cells wait for a deadline.  Each has an inotify instance, and Linux allows 128 by default.
BUSY_CELLS_MAX = 4  # Few cells use the CPU at a time, so that live clients renew in time.
FAILURES_MAX = 40
OBSERVERS = {"default": "", "files": "files"}
QUERY_SHOW, QUERY_SESSIONS = 1, 4


class Service:
    """The cluster and the healthy clients, which all cells share."""

    def __init__(self, test):
        self.test = test
        nft(FIREWALL)
        self.drivers = install_drivers(test)
        self.metrics_port = test.free_port("127.0.0.1")
        self.cluster = test.cluster(1, options=("--http", f"127.0.0.1:{self.metrics_port}")).start()
        self.cluster.wait_files()
        self.gateway = start_gateway(self.cluster, "shared")
        self.healthy = Host(self, LONG_S)
        for options in {kind.mount for kind in KINDS.values()} - {None}:
            self.healthy.mount(options)
        observer = Host(self, LONG_S)
        self.observers = {name: observer.mount(options) for name, options in OBSERVERS.items()}
        self.watching_mount = observer.mount("dirwatch")
        self.cpu = threading.Semaphore(BUSY_CELLS_MAX)
        self.reading_cells, self.successful_takes = {}, set()
        self.connection, self.connection_mutex = self.cluster.nodes[1].connect(), threading.Lock()

    def make_directories(self, root, kind):
        os.makedirs(self.observers["default"].path(root if kind.implicit_directory else f"{root}/d"))

    def query(self, what, path=""):
        with self.connection_mutex:
            return self.connection.query(what, path.encode())

    def cluster_time(self):
        return one(self.query(QUERY_SHOW, "unused"), 2) / 1e9

    def locks(self, root):
        return [decode(one(self.query(QUERY_SHOW, f"{root}/{name}"), 3)) for name in (LOCK, SPARE, TREE)]

    def n_waiters(self, root):
        return sum(one(lock, 10) for lock in self.locks(root))

    def holds(self, root):
        """Return the holds below `root` that are within their deadline."""
        holds = [decode(hold) for lock in self.locks(root) for hold in lock.get(11, [])]
        return [Hold(token=one(hold, 1), lease_deadline=one(hold, 6) / 1e9 if not one(hold, 22) else 0)
                for hold in holds if not one(hold, 21)]


class Hold(NamedTuple):
    token: int
    lease_deadline: float  # In seconds of cluster time; 0 for the hold of a session.


class DeadHolder(NamedTuple):
    """After its deadline, a dead holder's lock behaves like a twin lock whose holder has released it."""
    kind: str
    mode: str
    failure: str
    take: str
    observer: str

    def run(self, service, root, stack):
        kind, dead, twin = KINDS[self.kind], f"{root}/dead", f"{root}/twin"
        held = MODES[self.mode][0]
        with service.cpu:
            service.make_directories(twin, kind)
            holder = service.healthy.start(kind, self.mode, twin)
            holder.expect("held")
            service.healthy.release(holder)

            service.make_directories(dead, kind)
            events = stack.enter_context(contextlib.closing(Events(service.gateway, f"/locks/{dead}/events")))
            events.until("state")  # A grant before this event gets no event of its own.
            watcher = stack.enter_context(inotify.Inotify())
            host = stack.enter_context(Host(service, TTL_S, self.failure))
            host.start(kind, self.mode, dead).expect("held")
            events.until("granted")
            watcher.watch(service.watching_mount.path(f"{dead}/{held}"), inotify.DELETE_SELF)
            equal(service.gateway.acquire(f"{dead}/{LOCK}", "rival").status, 409, "status while the holder is alive")
            host.fail()

        wait_for("the holder's deadline", LIMIT_S, lambda: not service.holds(dead), POLL_S)
        if kind.lock_delay:
            events.until("ended")
            events.until("delay_over")
        # Reads do not depend on the take, so only the first cell of each failed holder performs them.
        if service.reading_cells.setdefault((self.kind, self.mode, self.failure), self) is self:
            with service.cpu:
                got, expected = (read_all(service, name, list(dict.fromkeys([LOCK, held]))) for name in (dead, twin))
            wrong = [f"{read}: {got[read]}, not {expected[read]}" for read in got if got[read] != expected[read]]
            check(not wrong, "; ".join(wrong))
        if not kind.lock_delay:
            events.until("ended")
        if not os.path.lexists(service.observers["default"].path(f"{twin}/{held}")):
            watcher.wait(inotify.DELETE_SELF)
        with service.cpu:
            got, expected = (take(service, name, self.take, self.observer) for name in (dead, twin))
        equal(got, expected, f"result of {self.take} and the remaining names")
        if got[0] == OK:
            service.successful_takes.add(self.take)


class DeadWaiters(NamedTuple):
    """Dead waiters expire together, and a grant does not extend their life."""
    kind: str
    mode: str
    failure: str
    release: str  # Whether the lock becomes free before or after the waiters' deadline.
    ttl: str  # Whether the waiters request a short or a long lease.

    def run(self, service, root, stack):
        kind = KINDS[self.kind]
        n_dead = N_DEAD_WAITERS * len(MODES[self.mode])
        ttl = LONG_S if self.ttl == "long" else TTL_S

        def wait_for_waiters(n, pause):
            wait_for(f"a queue of {n}", LIMIT_S, lambda: service.n_waiters(root) == n, pause)

        def release():
            for name in (LOCK, SPARE):
                equal(service.gateway.release(f"{root}/{name}", "first").status, 200, "status of the release")

        with service.cpu:
            service.make_directories(root, kind)
            for name in (LOCK, SPARE):
                equal(service.gateway.acquire(f"{root}/{name}", "first", LONG_S).status, 200, "status of the acquire")
            host = stack.enter_context(Host(service, ttl, self.failure))
            for _ in range(N_DEAD_WAITERS):
                host.start(kind, self.mode, root)
            wait_for_waiters(n_dead, 0.05)
            live = service.healthy.start(kind, "exclusive", root)
            stack.callback(live.process.kill)
            wait_for_waiters(n_dead + 1, 0.05)
            host.fail()
            failed_at = service.cluster_time()
        if self.release == "late":
            wait_for_waiters(1, POLL_S)
        check(live.lines.empty(), "the live waiter stopped waiting while the lock was held")
        release()

        seen = set()

        def live_waiter_has_finished():
            seen.update(service.holds(root))
            return not live.lines.empty()

        wait_for("the grant to the live waiter", LIMIT_S, live_waiter_has_finished, POLL_S)
        live.expect("held")
        token = service.gateway.get(f"/locks/{root}/{LOCK}").json["version"]
        service.healthy.release(live)
        # The second TTL allows for a renewal that was in flight.  Consecutive full leases would take three.
        for hold in seen:
            check(hold.token == token or hold.lease_deadline - failed_at < 2 * min(ttl, WAIT_TTL_MAX_S),
                  f"a dead waiter's lease lasts until {hold.lease_deadline - failed_at:.1f} s after the failure")
        wait_for("all dead waiters to expire", LIMIT_S,
                 lambda: not service.n_waiters(root) and not service.holds(root), POLL_S)


def tables():
    """Return all cells for waiters, and all cells for holders."""
    clients = [(name, mode, failure) for name, kind in KINDS.items()
               for mode in kind.modes.split() for failure in kind.failures]
    takes = [*itertools.product(MOUNT_TAKES, OBSERVERS), *((way, "name") for way in NAME_TAKES)]
    waiters = [DeadWaiters(name, mode, failure, release, ttl)
               for name, mode, failure in clients for release in ("early", "late") for ttl in ("short", "long")
               if KINDS[name].waits and (ttl == "short" or name in ("acquire", *LANGUAGES))]
    return waiters, [DeadHolder(*client, *way) for client in clients for way in takes]


def pairwise(cells):
    """Select cells greedily until they contain every combination of values of any two columns."""
    combinations = {cell: set(itertools.combinations(enumerate(cell), 2)) for cell in random.sample(cells, len(cells))}
    # The most common failure meets every take, which also gives each take a cell in which it succeeds.
    selected = [cell for cell in cells
                if cell.kind in ("flock", "flock-files") and (cell.mode, cell.failure) == ("exclusive", "killed")]
    covered = set().union(*(combinations[cell] for cell in selected))
    for gain in range(len(combinations[cells[0]]), 0, -1):
        for cell, own in combinations.items():
            if len(own - covered) >= gain:
                covered |= own
                selected.append(cell)
    return selected


def name_of(cell):
    return ".".join((type(cell).__name__, *cell))


def check_metrics_count_only_listed_locks(service):
    def agree():
        locks = service.cluster.cli_json("ls")["locks"]
        metrics = telemetry.metrics(service.metrics_port)
        return ([metrics[f"holdfast_node_{name}"].total() for name in ("locks", "holds", "waiters")]
                == [len(locks), sum(lock["n_holds"] for lock in locks), 0])

    # A keepalive that a partition has delayed can resume a session for one more TTL.
    wait_for("the metrics to count only the listed locks", LIMIT_S, agree, POLL_S)


def run_matrix(test):
    """Run a pairwise selection, or all cells whose names match the test's argument."""
    test.need_root()
    test.need_fuse()
    if test.arguments:
        cells = [cell for table in tables() for cell in table if re.search(test.arguments[0], name_of(cell))]
        check(cells, f"no cell matches {test.arguments[0]}")
    else:
        cells = [cell for table in tables() for cell in pairwise(table)]
    service = Service(test)
    failed = []

    def run_cell(cell):
        if len(failed) >= FAILURES_MAX:
            return
        try:
            with contextlib.ExitStack() as stack:
                cell.run(service, name_of(cell), stack)
        except (Failed, AssertionError, OSError) as error:
            failed.append(cell)
            print(f"{name_of(cell)}: {error}\n", end="", flush=True)

    with ThreadPoolExecutor(CELLS_MAX) as pool:
        list(pool.map(run_cell, cells))
    check(not failed, f"at least {len(failed)} of {len(cells)} cells failed")
    check_metrics_count_only_listed_locks(service)
    if not test.arguments:  # A take that always fails would equal its twin and prove nothing.
        equal({*MOUNT_TAKES, *NAME_TAKES} - service.successful_takes, set(), "ways of taking that never succeeded")
    print(f"{len(cells)} cells")
