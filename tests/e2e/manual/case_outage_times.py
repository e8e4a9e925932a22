#!/usr/bin/python3
"""Each cell of the table "Outage times" in docs/caveats.md holds.  The figures come from the table's text.

All trials run concurrently.  In an outage trial, three nodes, a gateway and two holders lose all their packets.  The
first holder shows when a renewal is due, and the outage begins just before that of the second.  In a partition trial,
only the holder loses its packets.

A holder survives an outage only if it gets the CPU in time, so the test needs a margin of real time."""
# seconds: 90
# sanitized: no
# quiet: yes
import contextlib
import copy
import itertools
import json
import os
import re
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import NamedTuple, Optional

from client_drivers import LANGUAGES, ROOT, Program, install_drivers
from client_scenarios import START, start_gateway, url_of
from cluster import Mount, check, equal, run_case, unmount, wait_for
from gateway import Gateway
from wire import Failure, decode, one

LEAD_S = 0.3  # How long before a renewal the outage begins.  The outage is longer by this time.
STAGGER_S = 4  # The time between the starts of the two holders.
PROMPT_S = 0.2  # The longest response time with which a query measures an expiry.
QUERY_SHOW, QUERY_SESSIONS = 1, 4
JOB = "echo held; exec sleep 3600"
# Each connection is marked with the group of its processes.  The kernel ends an outage, so that it ends on time.
FIREWALL = """add table ip outages {
    map marks { type gid : mark; }
    set cut { type mark; flags timeout; }
    chain out {
        type filter hook output priority 0;
        tcp flags & (syn | ack) == syn ct mark set 0;
        ct mark set meta skgid map @marks;
    }
    chain in { type filter hook input priority 0; ct mark @cut drop; }
}"""
NFT_MUTEX = threading.RLock()  # Concurrent nft commands starve each other.
now = time.monotonic


class Kind(NamedTuple):
    row: str  # The table's first column, without markup.
    method: str  # "flock", "lease", "run" or a client library.
    mount: Optional[str] = None  # The options of the holder's mount, if it has one.
    options: str = ""  # The options of `holdfast run`.

    def __str__(self):
        command = f"{self.method} {self.options}".strip()
        return command if self.mount is None else f"{command} (mount: {self.mount or 'default'})"


RUN, QUICK = "holdfast run", "run --service, or a mount with session_ttl=10s"
KINDS = (
    Kind("mount", "flock", ""),
    Kind("mount", "lease", "files"),
    Kind(QUICK, "flock", "session_ttl=10s"),
    Kind(QUICK, "lease", "session_ttl=10s,files"),
    *(Kind(row, "run", mount, options) for mount in (None, "") for row, options in ((RUN, ""), (QUICK, "--service"))),
    Kind(QUICK, "run", "", "--ttl 10s --at-least 1s"),
    Kind(RUN, "run", "", "--at-least 1s"),
    # In these trials, the outage begins just before the first renewal after the minimum hold time.
    Kind(QUICK, "run", None, "--ttl 10s --at-least 15s"),
    Kind(RUN, "run", None, "--at-least 50s"),
    *(Kind("client library", language) for language in LANGUAGES),
)


def read_table():
    """Return the cells of each row, by its first column."""
    section = (ROOT / "docs/caveats.md").read_text().split("# Outage times\n\n")[1].split("\n\n")[0]
    rows = [re.sub(r"\]\(.*?\)|[`\[]", "", line).strip("| ").split(" | ") for line in section.splitlines()[2:]]
    return {row[0]: row[1:] for row in rows}


def figure(cell, kind):
    """Return the seconds that a cell states for a kind of holder."""
    match = re.fullmatch(r"(\d+) s(?: \(renewed leases: (\d+) s\))?", cell)
    check(match, f"cannot parse the cell {cell!r}")
    usual, lease = match.groups()
    return int(lease if lease and kind.method == "lease" else usual)


def report(line):
    print(line + "\n", end="", flush=True)  # One write keeps the lines of concurrent trials apart.


def nft(command):
    with NFT_MUTEX:
        subprocess.run(["nft", command], check=True)


def sleep_until(moment):
    time.sleep(max(0, moment - now()))


class Group:
    """Processes that lose their packets together.  Their group ID identifies the packets."""

    ids = itertools.count(50000)
    inside = contextlib.nullcontext

    def __init__(self, t, drivers):
        self.gid, self.drivers, self.holders, self.mount = next(self.ids), drivers, [], None
        self.daemons = []
        self.test = copy.copy(t)  # The copy shares the list of processes.
        self.test.directory = os.path.join(t.directory, str(self.gid))
        os.mkdir(self.test.directory)
        nft(f"add element ip outages marks {{ {self.gid} : {self.gid} }}")

    def argv(self, argv):
        return ["setsid", "setpriv", f"--regid={self.gid}", "--keep-groups", *argv]

    def start_cluster(self):
        with START:
            cluster = self.test.cluster(3)
        for node in cluster.nodes.values():
            node.place = self
        cluster.start().wait_files()
        self.daemons += [node.process for node in cluster.nodes.values()]
        return cluster

    def start_gateway(self, cluster):
        with START:
            gateway = Gateway(cluster, place=self)
        self.daemons.append(gateway.process)
        return gateway.wait_ready()

    def hold(self, kind, cluster, gateway, name):
        """Start a holder, and wait until it has the lock `name`."""
        if kind.mount is not None and not self.mount:
            self.mount = Mount(cluster, str(self.gid), cluster.nodes.values(), kind.mount, self)
        path = self.mount.path(name) if self.mount else name
        if kind.method == "flock":
            argv = ["flock", "-F", path, "sh", "-c", JOB]
        elif kind.method == "lease":
            argv = ["sh", "-ec", f"set -C; echo $$ >{path}; {JOB}"]
        elif kind.method == "run":
            argv = [self.test.program("holdfast"), "run", *kind.options.split(), path, "--", "sh", "-c", JOB]
        else:
            argv = [*self.drivers[kind.method], json.dumps({"name": name, "timeout": 60})]
        env = {} if self.mount else {"HOLDFAST_CLUSTER": cluster.addresses()}
        self.holders.append(Program(self.argv(argv), url_of(gateway) if gateway else "", name, env))
        self.holders[-1].expect("held")
        return self.holders[-1]

    def cut(self, end):
        """Drop the group's packets until the time `end`."""
        with NFT_MUTEX:  # The timeout is computed after the wait for the mutex.
            nft(f"add element ip outages cut {{ {self.gid} timeout {max(1, round((end - now()) * 1000))}ms }}")

    def heal(self):
        element = f"element ip outages cut {{ {self.gid} }}"
        nft(f"add {element}; delete {element}")  # Only an existing element can be deleted.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for holder in self.holders:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(holder.process.pid, signal.SIGKILL)
            holder.process.wait()
        self.heal()  # The mount needs its network to shut down.
        if self.mount:
            unmount(self.mount.dir, lazily=True)
            self.mount.process.expected = True
            self.mount.process.wait(60)
        for daemon in self.daemons:  # Orderly shutdowns at the end of the test would take a minute.
            daemon.kill()


class Hold(NamedTuple):
    token: int
    deadline_ns: int  # In cluster time.  It changes with each renewal.
    expiry: float  # By now().
    ttl: float


def query_hold(client, name):
    began = now()
    holds = decode(one(client.query(QUERY_SHOW, name.encode(), 2), 3, b"")).get(11)
    if not holds:
        return None
    hold = decode(holds[0])
    deadline_ns, remaining_ms, ttl_ms = one(hold, 6), one(hold, 7), one(hold, 8)
    if not ttl_ms:  # The hold expires with its session.
        sessions = map(decode, client.query(QUERY_SESSIONS, timeout=2).get(5, []))
        session = next(s for s in sessions if one(s, 1) == one(hold, 5))
        deadline_ns, remaining_ms, ttl_ms = one(session, 4), one(session, 5), one(session, 3)
    return Hold(one(hold, 1), deadline_ns, began + remaining_ms / 1000, ttl_ms / 1000)


def read_hold(cluster, name):
    """Return the hold of a lock, or None if the lock is free.  A late response would distort the expiry."""
    def attempt():
        with contextlib.suppress(OSError, Failure), cluster.nodes[1].connect(2) as client:
            began, hold = now(), query_hold(client, name)
            return now() - began < PROMPT_S and [hold]
        return None

    return wait_for(f"a prompt response about {name}", 90, attempt, 0.2)[0]


def time_left_at_renewal(cluster, name):
    """Wait for a renewal, and return the time that was left until the expiry just before it."""
    old = read_hold(cluster, name)

    def renewed():
        new = read_hold(cluster, name)
        check(old and new, f"{name} was lost before the outage")
        return new.deadline_ns != old.deadline_ns and new

    new = wait_for(f"a renewal of {name}", 90, renewed, 0.5)
    return new.ttl - (new.deadline_ns - old.deadline_ns) / 1e9


def state_of(holder):
    """Return the holder's state in the words of the table's last column."""
    # `run` outlives its job while it tries to release a lease.
    has_stopped = holder.process.poll() is not None or (JOB in holder.process.args and subprocess.run(
        ["pgrep", "--session", str(holder.process.pid), "--exact", "sleep"], stdout=subprocess.DEVNULL).returncode == 1)
    if has_stopped:
        return "stops before its lock moves"
    return "is notified before its lock moves" if "lost\n" in holder.lines.queue else "keeps working without its lock"


def survive_outage(group, kind, seconds):
    cluster = group.start_cluster()
    gateway = group.start_gateway(cluster) if kind.method in LANGUAGES else None
    names = "first", "second"
    group.hold(kind, cluster, gateway, names[0])
    time.sleep(STAGGER_S)
    group.hold(kind, cluster, gateway, names[1])
    if kind.method in LANGUAGES or "--at-least 1s" in kind.options:  # Their first renewal comes early.
        time_left_at_renewal(cluster, names[0])
    left = time_left_at_renewal(cluster, names[0])

    def cut_before_renewal():
        holds = [read_hold(cluster, name) for name in names]
        check(all(holds), "a lock was lost before the outage")
        due = holds[1].expiry - left
        if not LEAD_S < due - now() < 1.5:
            return None
        sleep_until(due - LEAD_S)
        group.cut(due + seconds)
        if now() < due - LEAD_S / 3:
            return holds, due
        group.heal()  # The renewal may have passed, so wait for the next one.
        time.sleep(1)
        return None

    before, due = wait_for("an outage just before a renewal", 180, cut_before_renewal, 0.4)
    report(f"{kind}: the outage of {seconds} s begins {left:.1f} s before the expiry")
    # A holder that has not renewed its lock gives it up by the old expiry.
    sleep_until(max(due + seconds, before[1].expiry) + 1)
    for name, holder, old in zip(names, group.holders, before):
        check(holder.process.poll() is None and holder.lines.empty(),
              f"the {name} holder did not survive {seconds} s: {list(holder.lines.queue)}")

        def is_renewed(name=name, old=old):
            hold = read_hold(cluster, name)
            equal(hold and hold.token, old.token, f"the token of the {name} holder after {seconds} s")
            return hold.deadline_ns > old.deadline_ns

        wait_for(f"a renewal of {name} after the outage", 90, is_renewed, 0.5)


def lose_lock_in_partition(group, kind, seconds, outcome, cluster, gateway):
    name = f"lock{group.gid}"
    holder = group.hold(kind, cluster, gateway, name)
    time.sleep(1)  # A mount extends a lease when it starts to renew it.
    if "--at-least" in kind.options:  # Until the first renewal, the minimum hold time delays the move.
        time_left_at_renewal(cluster, name)
    # This check covers the worst phase, in which the host fails just after a renewal.
    ttl = read_hold(cluster, name).ttl
    check(0 < ttl <= seconds, f"the lock has a TTL of {ttl} s, but must move within {seconds} s")
    group.cut(now() + 3600)
    equal(gateway.acquire(name, "rival").status, 409, "the status of a rival before the expiry")
    end = now() + seconds
    response = gateway.acquire(name, "rival", wait=seconds + 1, timeout=seconds + 90)
    equal(response.status, 200, f"the status of a rival {now() - end:.1f} s after the stated time")
    equal(state_of(holder), outcome, "the holder's state when its lock has moved")


def main(t):
    t.need_root()
    t.need_fuse()
    t.protects = True
    table = read_table()
    equal(sorted(table), sorted({kind.row for kind in KINDS}), "the rows of the table")
    drivers = install_drivers(t)
    nft(FIREWALL)
    shared = t.cluster(1).start()
    shared.wait_files()
    gateway = start_gateway(shared, "shared")

    def outage(kind):
        with Group(t, drivers) as group:
            survive_outage(group, kind, figure(table[kind.row][0], kind))

    def partition(kind):
        _, moves, outcome = table[kind.row]
        with Group(t, drivers) as group:
            lose_lock_in_partition(group, kind, figure(moves, kind), outcome, shared, gateway)

    with ThreadPoolExecutor(2 * len(KINDS)) as pool:
        trials = {pool.submit(trial, kind): f"{trial.__name__} of {kind}"
                  for kind in KINDS for trial in (outage, partition)}
        began = now()
        for trial in as_completed(trials):
            report(f"{now() - began:.0f} s: {trials[trial]}: {trial.exception() or 'passed'}")
    check(not any(trial.exception() for trial in trials), "some cells of the table do not hold; see above")


if __name__ == "__main__":
    run_case(main)
