"""Count the round trips and syncs that a shell command waits for, for targets.py.

Each command is timed on three networks: without delays, with slow round trips, and with slow syncs.  The extra time
divided by the delay is the count.  The delay is long enough to dominate the noise of starting a process.
"""
import argparse
import concurrent.futures
import os
import subprocess
import time
from typing import Any, NamedTuple

import harness
import slow_network

DELAY_MS = 30
NETWORKS = [slow_network.Delays(0, 0), slow_network.Delays(DELAY_MS, 0), slow_network.Delays(0, DELAY_MS)]
SAMPLES = 3

# The election timeout grows with the delay.  A long session TTL keeps keepalives out of the samples.
NODE_OPTIONS = ["--election-timeout-ms", "1500"]
MOUNT_OPTIONS = "session_ttl=600s"


class Command(NamedTuple):
    title: str
    script: str  # $1 is the mount point, and $2 the holdfast program.


COMMANDS = {
    "trips-flock": Command("`flock FILE true`", 'flock "$1/a" true'),
    "trips-new": Command("`flock FILE true`, a new name each time", 'flock "$1/a.$$" true'),
    "trips-deep": Command("`flock DIR/DIR/FILE true`", 'flock "$1/one/two/b" true'),
    "trips-excl": Command("`set -C; echo $$ >FILE; rm FILE`", 'set -C; echo $$ >"$1/c"; rm "$1/c"'),
    "trips-run": Command("`holdfast run FILE -- true`", '"$2" run "$1/d" -- true'),
}

Times = dict[tuple[str, bool], float]  # Shortest time in ms, by command and whether the mount was idle.


def elapsed_ms(t: Any, name: str, mount: Any) -> float:
    start = time.perf_counter()
    # No timeout: subprocess would poll for the exit, which distorts the time.  The mount has its own timeout.
    subprocess.run(["bash", "-ec", COMMANDS[name].script, "bash", mount.dir, t.program("holdfast")], check=True)
    return 1000 * (time.perf_counter() - start)


def time_commands(build: str, names: list[str], options: argparse.Namespace) -> tuple[Times, list[str]]:
    """Time the commands on the caller's network.  Return the times and any errors of the daemons."""
    problems: list[str] = []
    samples: dict[tuple[str, bool], list[float]] = {(name, idle): [] for name in names for idle in (False, True)}
    with harness.workspace(build, slow_network.MEMORY, problems) as t:
        cluster = t.cluster(3, options=NODE_OPTIONS).start()
        nodes = [node.id for node in harness.leader_first(cluster)]
        # Each command has its own mount, so one idle period serves all commands.
        mounts = {name: cluster.mount(name, nodes, f"{MOUNT_OPTIONS},{options.options}".rstrip(",")) for name in names}
        os.makedirs(mounts[names[0]].path("one/two"))
        for name, mount in mounts.items():
            elapsed_ms(t, name, mount)  # The first use also opens the session.
        for _ in range(SAMPLES):
            time.sleep(options.idle)
            for name, mount in mounts.items():
                for idle in (True, False, False):  # A mount refreshes a directory from its second use on.
                    samples[name, idle].append(elapsed_ms(t, name, mount))
                    time.sleep(options.pause)
    return {key: min(times) for key, times in samples.items()}, problems


def counts(times: list[Times], key: tuple[str, bool]) -> str:
    """Format the round trips and syncs, given the times on each of NETWORKS."""
    return " / ".join(f"{max(0.0, slow[key] - times[0][key]) / DELAY_MS:.1f}" for slow in times[1:])


def compare(options: argparse.Namespace) -> list[str]:
    """Print the table.  Return any errors."""
    names = [name for name in options.rows if name in COMMANDS]
    problems: list[str] = []

    def times_on(build: str, delays: slow_network.Delays) -> Times:
        times, errors = slow_network.call(options.build, delays, time_commands, build, names, options)
        problems.extend(errors)
        return times

    # The clusters mostly wait, so all of them can run at once.
    with concurrent.futures.ThreadPoolExecutor(2 * len(NETWORKS)) as pool:
        calls = [[pool.submit(times_on, build, delays) for delays in NETWORKS]
                 for build in (options.baseline, options.build)]
    old, new = ([call.result() for call in of_build] for of_build in calls)
    print("\n| round trips / syncs, including TCP handshakes | after a pause of | baseline | build |\n"
          "|---|--:|--:|--:|")
    for name in names:
        for idle, pause in ((False, options.pause), (True, options.idle)):
            print(f"| {COMMANDS[name].title} | {pause:g} s | {counts(old, (name, idle))} |"
                  f" {counts(new, (name, idle))} |")
    return problems
