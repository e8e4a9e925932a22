#!/usr/bin/python3
"""One service's bug harms only that service, `holdfast status` names it, and the runbook cleans up after it.

Each cell of TABLE is one bug of one user, the culprit.  While the bug lasts:
- every holder keeps its lock and can release it, on both hosts, even if it has the culprit's uid or login;
- a new user gets locks on both hosts;
- no node exits or exceeds its memory;
- `holdfast status` names the culprit within a minute, which it did not before.
The test then follows "Clean up after a buggy service" in docs/operations/teams.md.

Nodes have 256 MiB, a small disk and an audit log.  Settings are the defaults, except for long TTLs and timeouts.
Mounts and gateways have few descriptors, so that a leak soon reaches their limits on connections.

Each column is a case with its own cluster.  To run single cells:

    HOLDFAST_TEST_ROWS="leases watches" tests/cases buggy_service-run
"""
# variants: mount run gateway
# seconds: 100
# sanitized: no
import contextlib
import os
import re
import resource
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import bugs_on_mount as mount
import bugs_over_http as http
import bugs_with_cli as cli
import healthy_services as healthy
from cluster import Failed, Mount, check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Gateway
from gateway_logins import let_in
from services import CROWD, DESCRIPTORS, SLOW_DOWN, Service, User
from small_nodes import check_nodes_survive, small_cluster

# The lines of `holdfast status` that name users.
BUSIEST, REFUSED, OPEN, STALLED = "most requests", "most refused", "most open", "do not read"
HOLDS, FILE_BYTES, DIRECTORIES, SESSIONS = QUOTAS = "holds", "file_bytes", "directories", "sessions"
HEALTHY = {"mount": healthy.on_mount, "run": healthy.with_run, "gateway": healthy.over_http}

# A cell has the buggy program and the line of `holdfast status` that must name it, or the reason why it cannot exist.
# A line has the three top users of the last minute.  The loops come first, because a leak sends more requests.
TABLE = {
    "listings": {
        "mount": (mount.listings, BUSIEST),
        "run": (cli.listings, BUSIEST),
        "gateway": (http.listings, BUSIEST)},
    "history": {
        "mount": "no file shows the history",
        "run": (cli.history, BUSIEST),
        "gateway": (http.history, BUSIEST)},
    "retries": {
        "mount": (mount.retries, REFUSED),
        "run": (cli.retries, REFUSED),
        "gateway": (http.retries, REFUSED)},
    "passwords": {
        "mount": "the kernel identifies the user",
        "run": "the kernel identifies the user",
        "gateway": (http.wrong_passwords, REFUSED)},
    "watches": {
        "mount": (mount.watches, OPEN),
        "run": (cli.watches, OPEN),
        "gateway": (http.watches, OPEN)},
    "connections": {
        "mount": "all programs share the mount's connection",
        "run": (cli.connections, OPEN),
        "gateway": (http.connections, OPEN)},
    "stops_reading": {
        "mount": (mount.stops_reading, STALLED),
        "run": (cli.stops_reading, STALLED),
        "gateway": (http.stops_reading, STALLED)},
    "waiters": {
        "mount": (mount.waiters, HOLDS),
        "run": (cli.waiters, OPEN),
        "gateway": (http.waiters, HOLDS)},
    "sessions": {
        "mount": "all programs share the mount's session",
        "run": (cli.sessions, SESSIONS),
        "gateway": (http.sessions, SESSIONS)},
    "directories": {
        "mount": (mount.directories, DIRECTORIES),
        "run": (cli.directories, DIRECTORIES),
        "gateway": (http.directories, DIRECTORIES)},
    "files": {
        "mount": (mount.files, FILE_BYTES),
        "run": "no command creates a small file",
        "gateway": "no HTTP request creates a small file"},
    "leases": {
        "mount": (mount.leases, HOLDS),
        "run": (cli.leases, HOLDS),
        "gateway": (http.leases, HOLDS)},
}
BYSTANDER, FIRST_CULPRIT, FIRST_NEWCOMER = 60000, 60100, 60200


class SmallMount(Mount):
    def argv(self):
        return ["prlimit", f"--nofile={DESCRIPTORS}", *super().argv()]


class SmallGateway(Gateway):
    def start(self):
        self.argv = ["prlimit", f"--nofile={DESCRIPTORS}", *self.argv]
        return super().start()


@dataclass
class Host:
    name: str
    program: str
    mount: Mount
    gateway: Gateway


def start_host(c, name, logins, running):
    options = f"ttl=1d,session_ttl={healthy.RUN_TTL},timeout=60s,tls={c.tls('mount/' + name)}"
    gateway = SmallGateway(c, name, (*logins, *LONG_TIMEOUT, "--tls", c.tls("gateway/" + name)))
    running.callback(gateway.process.close)
    m = running.enter_context(SmallMount(c, name, list(c.nodes.values()), options))
    return Host(name, os.path.join(c.test.directory, "holdfast"), m, gateway.wait_ready())


def create_crowd(user):
    """Hold many locks, for the loops to retry, list and query."""
    connection = user.connect()
    for first in range(0, CROWD, http.PATHS):
        names = [f"crowd/{number}" for number in range(first, first + http.PATHS)]
        user.call(connection, "/locks/acquire-all", {"lock_ids": names, "owner_id": "crowd", "ttl": 86400})


# ---- The rule ----

def is_named(c, name, reason):
    heading = f"quota {reason}:" if reason in QUOTAS else reason
    return any(heading in line and re.search(rf"\b{name}\b", line) for line in c.cli("status").stdout.splitlines())


def wait_until_named(c, name, reason):
    try:
        wait_for(f"status to name {name} under '{reason}'", 60, lambda: is_named(c, name, reason), 0.5)
    except Failed as error:
        raise Failed(f"{error}:\n{c.cli('status').stdout}") from None


def usage(c, name):
    """Return the user's usage and the limit, for each quota."""
    return {quota["name"]: (sum(row["used"] for row in quota["largest"] if row["user"] == name), quota["quota"])
            for quota in c.cli_json("status")["quotas"]}


def grow_leak(c, culprit, name, quota):
    """Let a leak grow beyond a tenth of its quota, which is where `holdfast status` begins to report it."""
    while True:
        leaked = culprit.step()
        wait_for(f"the cluster to count {leaked} {quota}", 120, lambda: usage(c, name)[quota][0] >= leaked, 0.1)
        if leaked > usage(c, name)[quota][1] // 10:
            return leaked


def check_newcomer_gets_locks(hosts, uid):
    for host in hosts:
        for program in HEALTHY.values():
            with Service(program, User(host, uid)) as newcomer:
                newcomer.step()
                newcomer.step(healthy.RELEASE)


# ---- The runbook ----

def remove_login(hosts, user):
    passwords = Path(user.host.gateway.test.directory, "passwords")
    passwords.write_text(re.sub(rf"^{user.login}:.*\n", "", passwords.read_text(), flags=re.M))
    for host in hosts:
        host.gateway.process.signal(signal.SIGHUP)
        same = User(host, user.uid)
        wait_for("the gateway to refuse the login", 60,
                 lambda: same.call(same.connect(), "/locks/crowd/0", status=(200, 401, 429)).status != 200, 0.1)


def clean_up(c, user, name):
    for line in Path(user.host.mount.path(".holdfast", "sessions")).read_text("utf-8").splitlines():
        if line.endswith(f" user={name}"):
            c.cli("break", "--now", "--session", line.split()[0].removeprefix("session="))
    done = c.cli("break", "--now", "--user", name, "--yes", timeout=600, ok=False)
    check(done.returncode in (0, 66), f"break --user: exit status {done.returncode}: {done.stderr}")
    subprocess.run(["find", user.path(), "-mindepth", "1", "-user", str(user.uid), "-delete"], check=True)
    equal(os.listdir(user.path()), [], "the culprit's names after the cleanup")
    equal({quota: used for quota, (used, _) in usage(c, name).items() if used}, {}, "the usage after the cleanup")
    warnings = c.cli("status", "--check", ok=False).stdout  # It also reports the small disk.
    check("quota" not in warnings, f"status --check after the cleanup: {warnings}")


def run_cell(c, hosts, bystanders, row, column):
    program, reason = TABLE[row][column]
    number = list(TABLE).index(row)
    user = User(hosts[0], FIRST_CULPRIT + number)
    name = f"http/{user.login}" if column == "gateway" else f"{user.host.name}:{user.uid}"
    with contextlib.ExitStack() as services:
        copies = [services.enter_context(Service(HEALTHY[column], User(host, user.uid))) for host in hosts]
        for copy in copies:
            copy.step()
        check(not is_named(c, name, reason), f"status names {name} before the bug")
        culprit = services.enter_context(Service(program, user))
        amount = grow_leak(c, culprit, name, reason) if reason in QUOTAS else culprit.step()
        is_loop = reason in (BUSIEST, REFUSED)
        if not is_loop:
            wait_until_named(c, name, reason)
        if row == "connections":  # The holders must reconnect, in competition with the leak.
            c.cli("leader", "transfer")
        check_newcomer_gets_locks(hosts, FIRST_NEWCOMER + number)
        for holder in bystanders:
            holder.step()
        for copy in copies:
            copy.step(healthy.RELEASE)
        if is_loop:  # Users are reported every few seconds.  A full-speed loop would waste that much CPU time.
            culprit.step(SLOW_DOWN)
            wait_until_named(c, name, reason)
        if column == "gateway":
            remove_login(hosts, user)
        else:
            culprit.stop()
        clean_up(c, user, name)
    check_nodes_survive(c)
    for holder in bystanders:
        holder.step()
    return amount


def run_column(t, column, rows):
    logins = let_in(t, {f"service{uid}": "/" for uid in range(BYSTANDER, FIRST_NEWCOMER + len(TABLE))})
    with small_cluster(t) as c, contextlib.ExitStack() as running:
        hosts = [start_host(c, name, logins, running) for name in ("web1", "web2")]
        create_crowd(User(hosts[1], BYSTANDER))
        bystanders = [running.enter_context(Service(program, User(host, BYSTANDER)))
                      for host in hosts for program in HEALTHY.values()]
        for holder in bystanders:
            holder.step()
        for row in rows:
            cell, began = TABLE[row][column], time.monotonic()
            print(f"{column}/{row}: ", end="", flush=True)
            if isinstance(cell, str):
                print(f"cannot exist: {cell}")
                continue
            amount = run_cell(c, hosts, bystanders, row, column)
            print(f"passed with {amount}, in {time.monotonic() - began:.1f} s")
        for holder in bystanders:
            holder.step(healthy.RELEASE)
        check(any(os.path.getsize(node.audit) for node in c.nodes.values()), "no node has written an audit record")


def main(t):
    check(len(t.arguments) == 1 and t.arguments[0] in HEALTHY, f"name one of the columns {', '.join(HEALTHY)}")
    selected = set(os.environ.get("HOLDFAST_TEST_ROWS", "").split() or TABLE)
    check(selected <= set(TABLE), f"HOLDFAST_TEST_ROWS: the rows are {', '.join(TABLE)}")
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    shutil.copy(t.program("holdfast"), t.directory)  # Other users may be unable to reach the build.
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    run_column(t, t.arguments[0], [row for row in TABLE if row in selected])


if __name__ == "__main__":
    run_case(main)
