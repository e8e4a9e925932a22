"""The teams of the soak test, set up as in docs/operations/teams.md, and one buggy service that shares their cluster.

Each team has a cluster user, a Unix group and a directory, and one process for each mount and gateway that it may use.
The processes run for the whole test, so that a daemon cannot free a leak when its client exits."""
import contextlib
import json
import os
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster import Process, Test, check, equal
from gateway import Gateway
from gateway_logins import basic
from jobs import public_copy
from network import Host
from node_policies import policy_for
from rig import MOUNTS, Rig
from team_outcomes import Record, check_buggy, check_exclusion, check_healthy

TEAMS = {"pay": 2001, "shop": 2002, "search": 2003}  # The number is both the uid and the gid.
BUGGY, BUGGY_UID = "reports", 2004
BUGGY_MOUNT = "a"
DENIED_TEAM, DENIED_MOUNT = "pay", "c"

# The limits are low, so that the leaks reach them before memory is first compared.
QUOTAS = {"holds": 300, "sessions": 200}
GATEWAY_CONNECTIONS = 128
LEAKS_PER_S = 40
NAMES_PER_S_MIN = 6

# `holdfast run` is rare because it starts processes, which costs more CPU time than all other forms together.
MOUNT_FORMS = ("run", *("lease", "flock", "lease", "wait_directory", "batch") * 8)
GATEWAY_FORMS = ("lease", "subdirectory", "job", "batch")
MOUNT_LEAKS = ("leak_lease", "leak_flock")
GATEWAY_LEAKS = ("leak_wait", "leak_lease", "leak_watch", "leak_connection")


def node_options(test: Test) -> list[str]:
    """Write the nodes' policy, and return the options that apply it and the quotas."""
    policy = policy_for(["/"], "mount/*", "gateway/*", "client/native")
    policy["roles"]["web"] = {"deny": [{"verbs": ["read", "acquire"], "paths": ["/" + DENIED_TEAM]}]}
    policy["bindings"].append({"certificate": f"mount/host-{DENIED_MOUNT}", "roles": ["web"]})
    path = Path(test.directory, "policy.json")
    path.write_text(json.dumps(policy))
    return ["--policy", str(path), *(word for name, n in QUOTAS.items() for word in ("--quota", f"{name}={n}"))]


@dataclass
class Client:
    name: str
    team: str
    forms: tuple[str, ...]
    argv: list[str]
    host: Host
    log: Path
    process: Process | None = None

    def records(self) -> list[Record]:
        return [Record(*json.loads(line)) for line in self.log.read_text().splitlines()]


class Teams:
    def __init__(self, rig: Rig, names_per_s: float) -> None:
        """Set the teams up.  Each mount and each of their two gateways gets `names_per_s` new names a second."""
        self.rig = rig
        self.uids = {**TEAMS, BUGGY: BUGGY_UID}
        self.clients: list[Client] = []
        self.began = self.ended = 0.0
        for team in self.uids:
            self.add_team(team)
        for number in (1, 2):
            options = ("--timeout", "3s", "--tls", rig.c.tls(f"gateway/teams{number}"),
                       "--connections-max", str(GATEWAY_CONNECTIONS))
            gateway = Gateway(rig.c, f"-teams{number}", options, place=rig.host["web"], port=8090 + number)
            rig.login_gateways.append(gateway.wait_ready())
        self.check_confinement()
        self.fill_caches()
        self.add_clients(names_per_s)

    def login_file(self, team: str) -> Path:
        return Path(self.rig.t.directory, team + ".login")

    def add_team(self, team: str) -> None:
        self.login_file(team).write_text(self.rig.c.cli("user", "add", team, "--path", team).stdout)
        directory = self.rig.c.mounts[MOUNTS[0]].path(team)
        os.chown(directory, 0, self.uids[team])
        os.chmod(directory, 0o2770)

    def check_confinement(self) -> None:
        """Check that the login, the directory and the policy each refuse an outsider."""
        lock = f"{DENIED_TEAM}/invoices"
        login = basic(*self.login_file(BUGGY).read_text().strip().split(":"))
        for gateway in self.rig.login_gateways:
            equal(gateway.acquire(lock, BUGGY, headers=login).status, 403, f"the status of {lock} for another login")
        for mount, uid in (BUGGY_MOUNT, BUGGY_UID), (DENIED_MOUNT, TEAMS[DENIED_TEAM]):
            done = subprocess.run(["flock", self.rig.c.mounts[mount].path(lock), "true"], user=uid, group=uid,
                                  extra_groups=[], env={"LC_ALL": "C", "PATH": os.defpath}, capture_output=True,
                                  text=True, timeout=60, check=False)
            check("Permission denied" in done.stderr, f"mount {mount} did not deny uid {uid} the lock {lock}: {done}")

    def fill_caches(self) -> None:
        program = str(Path(__file__).with_name("fill_caches.py"))
        fillers = [Process(self.rig.t, f"fill-{mount}", [program, self.rig.c.mounts[mount].dir, "shop"])
                   for mount in MOUNTS]
        for process in fillers:
            equal(process.wait(900), 0, f"the exit status of {process.name}")

    def add_clients(self, names_per_s: float) -> None:
        def add(team: str, target: str, host: str, forms: tuple[str, ...], rate: float, options: list[str]) -> None:
            name = f"team-{team}-{target}"
            log = Path(self.rig.t.directory, name + ".calls")
            log.touch()
            argv = [str(Path(__file__).with_name("team_client.py")), "--team", team, "--uid", str(self.uids[team]),
                    "--forms", ",".join(forms), "--rate", str(rate), "--log", str(log), *options]
            self.clients.append(Client(name, team, forms, argv, self.rig.host[host], log))

        program = public_copy(self.rig.t, self.rig.t.program("holdfast"), "holdfast")
        for mount in MOUNTS:
            options = ["--mount", self.rig.c.mounts[mount].dir, "--program", program]
            admitted = [team for team in TEAMS if (team, mount) != (DENIED_TEAM, DENIED_MOUNT)]
            for team in admitted:
                add(team, f"mount-{mount}", f"mount-{mount}", MOUNT_FORMS, names_per_s / len(admitted), options)
            if mount == BUGGY_MOUNT:
                add(BUGGY, f"mount-{mount}", f"mount-{mount}", MOUNT_LEAKS, LEAKS_PER_S, options)
        for number, gateway in enumerate(self.rig.login_gateways, 1):
            for team in self.uids:
                forms, rate = (GATEWAY_LEAKS, LEAKS_PER_S) if team == BUGGY else \
                    (GATEWAY_FORMS, names_per_s / len(TEAMS))
                add(team, f"gateway{number}", "web", forms, rate,
                    ["--gateway", f"{gateway.host}:{gateway.port}", "--login", str(self.login_file(team))])

    def start(self) -> None:
        self.began = time.monotonic()
        self.tend()

    def tend(self) -> None:
        """Start each client, and restart one that its mount has terminated for losing a lock."""
        for client in self.clients:
            if (process := client.process) and not process.alive():
                process.expected = True
                status = process.popen.returncode
                check(status in (-signal.SIGTERM, -signal.SIGKILL) and self.rig.has_lost_a_lock(process),
                      f"{client.name} exited with status {status} without losing a lock: {process.last_text()[-800:]}")
                client.process = None
            client.process = client.process or Process(self.rig.t, client.name, client.argv, place=client.host)

    def processes(self) -> list[Process]:
        return [client.process for client in self.clients if client.process]

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Stop the clients, so that all nodes can reach the same log index."""
        for process in self.processes():
            process.stop()
        try:
            yield
        finally:
            for process in self.processes():
                process.cont()

    def stop(self) -> None:
        self.ended = time.monotonic()
        for process in self.processes():
            process.cont()
            process.end()

    def check_quota(self) -> list[str]:
        """Check that `holdfast status` shows the buggy service's users near their quota of holds, and not above it."""
        holds = next(quota for quota in self.rig.c.cli_json("status")["quotas"] if quota["name"] == "holds")
        used = {row["user"]: row["used"] for row in holds["largest"]}
        return [f"{user} has {used.get(user, 0)} holds, but its leak should keep it at the quota of {QUOTAS['holds']}"
                for user in (f"host-{BUGGY_MOUNT}:{BUGGY_UID}", f"http/{BUGGY}")
                if not QUOTAS["holds"] // 2 <= used.get(user, 0) <= QUOTAS["holds"]]

    def report(self) -> tuple[list[str], list[str]]:
        """Return a summary of each client's calls, and the problems.  Call this after stop()."""
        lines, problems = [], []
        for client in self.clients:
            records = client.records()
            counts = Counter(record.outcome for record in records)
            lines.append(f"{client.name}: " + ", ".join(f"{n} {outcome}" for outcome, n in counts.most_common(4)))
            checker = check_buggy if client.team == BUGGY else check_healthy
            problems += [f"{client.name}: {text}" for text in checker(records, client.forms, self.began, self.ended)]
        for team in TEAMS:
            records = [record for client in self.clients if client.team == team for record in client.records()]
            problems += [f"team {team}: {text}" for text in check_exclusion(records)]
        return lines, problems
