"""The kinds of holder and waiter, and the simulated hosts on which they run and fail."""
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path
from typing import NamedTuple, Optional

from client_drivers import LANGUAGES, Driver, Program
from client_scenarios import start_gateway, url_of
from cluster import FAULT, REPORT, Mount, check, unmount

LOCK, SPARE, TREE = "d/x.lock", "d/y.lock", "d/.holdfast"
# The locks that each mode requests.  Every mode conflicts with an exclusive request for LOCK.
MODES = {"exclusive": [LOCK], "shared": [LOCK], "semaphore": [LOCK], "pool": [LOCK, SPARE], "tree": [TREE]}
LONG_S = 3600  # No lease, session or wait of this length expires during the test.
GRACE_S = 1


class Kind(NamedTuple):
    method: str  # A method of locker.py, a command of the CLI, or a client library.
    modes: str
    mount: Optional[str] = None  # The options of its mount, if it has one.
    waits: bool = True
    implicit_directory: bool = False
    lock_delay: bool = False

    @property
    def failures(self):
        return ["killed", "stopped", "partitioned"] + ["frozen-gateway"] * (self.method in ("http", *LANGUAGES))


KINDS = {
    "flock": Kind("flock", "exclusive shared tree", mount=""),
    "flock-files": Kind("flock", "exclusive shared tree", mount="files"),
    "fcntl": Kind("fcntl", "exclusive shared", mount=""),
    "lease": Kind("lease", "exclusive tree", mount="", waits=False),
    "autorenew": Kind("create", "exclusive tree", mount="autorenew", waits=False),
    "mkdir-files": Kind("mkdir", "exclusive", mount="files", waits=False),
    "run": Kind("run", "exclusive shared semaphore pool tree", mount=""),
    "run-by-name": Kind("run", "exclusive shared semaphore pool tree", implicit_directory=True),
    "acquire": Kind("acquire", "exclusive shared semaphore tree"),
    "http": Kind("http", "exclusive shared semaphore pool tree", implicit_directory=True, lock_delay=True),
    **{language: Kind(language, "exclusive shared semaphore tree") for language in LANGUAGES},
}
# `read` has a status above 128 after a timeout, and 1 at the end of the input.
ACQUIRE_SCRIPT = """token=$("$0" acquire "$@") || exit
echo held
while read -rt 1; [ $? -gt 128 ]; do "$0" renew "$1" --token "$token" >/dev/null; done
exec "$0" release "$1" --token "$token" >/dev/null"""
# `marks` tags each connection with its host, and the tags in `cut` lose their packets.  Each SYN clears the tag,
# because a connection that reuses the port of a failed one would inherit it.
FIREWALL = """add table ip hosts {
    map marks { type gid : mark; }
    set cut { type mark; }
    chain out {
        type filter hook output priority 0;
        tcp flags & (syn | ack) == syn ct mark set 0;
        ct mark set meta skgid map @marks;
    }
    chain in { type filter hook input priority 0; ct mark @cut drop; }
}"""
NFT_MUTEX = threading.Lock()  # nft starts again whenever the rules change, so concurrent commands starve each other.


def nft(command):
    with NFT_MUTEX:
        subprocess.run(["nft", command], check=True)


class Host:
    """A group of clients with one TTL that fail together.  Its group ID identifies its packets."""

    group_ids = itertools.count(50000)

    def __init__(self, service, ttl, failure=None):
        self.service, self.ttl, self.failure = service, ttl, failure
        self.gid = next(self.group_ids)
        self.gateway = service.gateway
        self.partitioned = False
        self.mounts, self.daemons, self.clients = {}, [], []
        if failure == "frozen-gateway":
            self.gateway = start_gateway(service.cluster, str(self.gid))
            self.daemons.append(self.gateway.process)
        elif failure == "partitioned":
            nft(f"add element ip hosts marks {{ {self.gid} : {self.gid} }}")

    def argv(self, argv):
        """Return a command that runs `argv` on this host, as the leader of a process group."""
        return ["setsid", "setpriv", f"--regid={self.gid}", "--keep-groups", *argv]

    def mount(self, options):
        if options not in self.mounts:
            cluster = self.service.cluster
            all_options = f"ttl={self.ttl},session_ttl={self.ttl},timeout=60,{options}".rstrip(",")
            self.mounts[options] = Mount(cluster, f"{self.gid}{options}", cluster.nodes.values(), all_options, self)
            self.daemons.append(self.mounts[options].process)
        return self.mounts[options]

    def start(self, kind, mode, root):
        """Start a client that waits for the locks of `mode` below `root`, and prints "held" when it has one."""
        locks = [f"{root}/{name}" for name in MODES[mode]]
        if kind.mount is not None:
            locks = list(map(self.mount(kind.mount).path, locks))
        if kind.method in LANGUAGES:
            job = {"shared": {"shared": True}, "semaphore": {"limit": 1}}.get(mode, {})
            client = Driver(self.argv(self.service.drivers[kind.method]), url_of(self.gateway), locks[0],
                            ttl=self.ttl, wait=LONG_S, **job)
        else:
            env = {"HOLDFAST_CLUSTER": self.service.cluster.addresses()} if kind.mount is None else {}
            client = Program(self.argv(self.command(kind.method, mode, locks)), url_of(self.gateway), root, env)
        self.clients.append(client)
        return client

    def command(self, method, mode, locks):
        holdfast = self.service.test.program("holdfast")
        options = [f"--wait={LONG_S}", "--timeout=60"]
        options += {"shared": ["--shared"], "semaphore": ["--limit=1"], "pool": ["--any"]}.get(mode, [])
        if method == "acquire":
            return ["bash", "-c", ACQUIRE_SCRIPT, holdfast, *locks, f"--ttl={self.ttl}", *options]
        if method == "run":
            options += ["--tree", os.path.dirname(locks[0])] if mode == "tree" else locks
            return [holdfast, "run", "--quiet", f"--ttl={self.ttl - GRACE_S}", f"--grace={GRACE_S}", *options,
                    "--", "sh", "-c", "echo held; exec cat"]
        return [sys.executable, "-IS", str(Path(__file__).with_name("locker.py")), method, mode, str(self.ttl), *locks]

    def fail(self):
        {"killed": self.kill, "stopped": self.stop, "partitioned": self.partition,
         "frozen-gateway": self.gateway.process.stop}[self.failure]()

    def partition(self):
        """Drop the packets of this host's connections in both directions, without an error for the sender."""
        nft(f"add element ip hosts cut {{ {self.gid} }}")
        self.partitioned = True

    def signal_clients(self, number):
        for client in self.clients:
            if client.process.returncode is None:
                with contextlib.suppress(ProcessLookupError, ChildProcessError):
                    os.killpg(client.process.pid, number)
                    # A library's thread can confirm a grant until the thread that receives SIGSTOP has run.
                    if number == signal.SIGSTOP and isinstance(client, Driver):
                        os.waitid(os.P_PID, client.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def stop(self):
        for daemon in self.daemons:
            daemon.stop()
        self.signal_clients(signal.SIGSTOP)

    def kill(self):
        """Stop all processes first, so that none reacts to the death of another by releasing a lock."""
        self.stop()
        self.signal_clients(signal.SIGKILL)
        for daemon in self.daemons:
            if daemon.alive():
                for pid in (*daemon.children(), daemon.pid):
                    os.kill(pid, signal.SIGKILL)
                daemon.wait(60)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        for mount in self.mounts.values():
            unmount(mount.dir, lazily=True)
        for client in self.clients:
            client.process.wait(60)
        self.clients.clear()
        if self.partitioned:
            nft(f"delete element ip hosts cut {{ {self.gid} }}")
        for daemon in self.daemons:
            log = daemon.text()
            check(daemon.expected and not REPORT.search(log) and not FAULT.search(log), f"{daemon.name} crashed")
            self.service.test.processes.remove(daemon)  # A failed test prints the log of every listed process.

    def release(self, client):
        client.process.stdin.close()
        client.expect("exit", skip="released")
        check(client.process.wait() == 0, f"{client.name}: the release failed")
        self.clients.remove(client)
