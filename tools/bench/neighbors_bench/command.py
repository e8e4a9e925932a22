"""The column of tools/bench/neighbors.py in which both users run the `holdfast` command on one mount."""
import os
import shutil
import subprocess
from collections.abc import Callable
from typing import Any

import peers_services as services
from neighbors_bench import mount as mount_column
from neighbors_bench.frame import (BACKLOG, CULPRIT, HEALTHY, HELD, LEAKS_PER_S, N_HELD, TIMEOUT_S, TTL_S, Bug,
                                   Interface, Refused, Steps)
from stalls_bench.socket import Connection
from stalls_bench.wire import lib

# More processes would measure the host's scheduler, and not the service.
PROCESSES, PROCESSES_PER_S = 8, 40
REFUSALS = (1, 69, 75)  # The exit statuses for a limit, a busy cluster and a timeout.
CONFLICT = 42  # The exit status for a busy lock, which by default is that of a timeout.
SUBSCRIBED = b"event=following"


class Site:
    def __init__(self, test: Any, endings: services.Endings) -> None:
        self.mount = mount_column.start(test, endings)
        self.program: str = shutil.copy(test.program("holdfast"), test.directory)  # The build may be private.
        self.leaked: list[subprocess.Popen[bytes]] = []

    def lock(self, *names: object) -> str:
        return str(self.mount.path(CULPRIT.name, *map(str, names)))

    def call(self, *arguments: str, status: int = 0) -> bytes:
        done = subprocess.run([self.program, "--mount", self.mount.dir, *arguments], capture_output=True, check=False)
        check_status(done.returncode, status, done.stderr)
        return done.stdout

    def leak(self, *arguments: str, greeting: bytes = b"") -> None:
        """Start a command that is not expected to exit.  With `greeting`, wait for a first line that contains it."""
        process = subprocess.Popen([self.program, "--mount", self.mount.dir, *arguments], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if greeting and greeting not in (line := next_line(process)):
            check_status(process.wait(TIMEOUT_S), 0, line)
            raise lib.Failed(f"holdfast {arguments[0]} has exited after printing {line!r}")
        self.leaked.append(process)

    def check_leaked(self) -> None:
        exited = [process for process in self.leaked if process.poll() is not None]
        for process in exited:
            lib.check(process.returncode in REFUSALS, f"a leaked process has exited: {process.communicate()[0]!r}")
        lib.check(len(exited) < len(self.leaked), "all leaked processes have exited")


def check_status(status: int, expected: int, output: bytes) -> None:
    if status in REFUSALS:
        raise Refused(output)
    lib.equal(status, expected, f"the exit status of holdfast, with the message {output!r}")


def next_line(process: "subprocess.Popen[bytes]") -> bytes:
    assert process.stdout
    return process.stdout.readline()


def cycle(site: Site) -> Callable[[], object]:
    return lambda: site.call("run", site.mount.path(HEALTHY.name, "lock"), "--", "true")


def leases(site: Site) -> Steps:
    yield lambda i: site.call("run", "--at-least", str(TTL_S), site.lock(i), "--", "true")
    lib.check(os.listdir(site.lock()), "no lease has outlived its command")


def waiters(site: Site) -> Steps:
    path = mount_column.hold_busy_lock(site.mount)
    yield lambda _: site.leak("run", path, "--", "true")
    site.check_leaked()
    mount_column.check_waiters(site.mount)


def directories(site: Site) -> Steps:
    yield lambda i: site.call("acquire", "--ttl", str(TTL_S), site.lock(i, "a", "b", "c", "lock"))


def sessions(site: Site) -> Steps:
    yield lambda i: site.leak("run", site.lock(i), "--", "sh", "-c", "echo locked; exec cat", greeting=b"locked\n")
    site.check_leaked()


def watches(site: Site) -> Steps:
    yield lambda i: site.leak("events", f"{HELD}/{i % N_HELD}", greeting=SUBSCRIBED)
    site.check_leaked()


def connections(site: Site) -> Steps:
    def step(_: int) -> None:
        try:
            leaked.append(Connection())
        except (ConnectionError, BlockingIOError, lib.Failed) as error:
            raise Refused(error) from error

    leaked: list[Connection] = []
    os.chdir(site.mount.dir)
    yield step


def retries(site: Site) -> Steps:
    path = mount_column.hold_busy_lock(site.mount)
    yield lambda _: site.call("run", "--wait", "0", "-E", str(CONFLICT), path, "--", "true", status=CONFLICT)


def query_loop(command: str) -> Bug:
    def steps(site: Site) -> Steps:
        yield lambda _: lib.check(site.call(command, HELD).count(b"\n") >= N_HELD, f"holdfast {command} omits locks")
    return Bug(steps, clients=PROCESSES)


def reading(site: Site) -> Steps:
    yield lambda _: site.leak("events", greeting=SUBSCRIBED)
    site.check_leaked()
    lib.check(BACKLOG.encode() in next_line(site.leaked[0]), "the reader has no unread events")


INTERFACE = Interface("`holdfast run`", Site, cycle, {
    **{steps.__name__: Bug(steps, PROCESSES_PER_S, PROCESSES)
       for steps in (leases, waiters, directories, sessions, watches)},
    "connections": Bug(connections, LEAKS_PER_S), "retries": Bug(retries, clients=PROCESSES),
    "listings": query_loop("ls"), "history": query_loop("history"),
    "reading": Bug(reading, clients=PROCESSES, backlog=lambda site: mount_column.backlog(site.mount))}, time_factor=2)
