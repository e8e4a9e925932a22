#!/usr/bin/python3
"""A loaded cluster of the previous release is upgraded one program at a time, rolled back and upgraded again.

    case_upgrade.py BUILDDIR [OLD [NEW]]

Three nodes and two client hosts start with the programs of commit OLD (default: the previous release).  Each node,
mount, gateway and CLI is then replaced with that of the build (or of commit NEW).  Some locks are held throughout.  The
other clients record their requests and responses, and the history is checked as in tests/chaos: tokens only increase,
and no lock is lost or granted twice.
"""
# seconds: 60
# released: yes
# sanitized: no
import fcntl
import os
import re
import signal
import subprocess
import threading
import time
import urllib.request

import history
import report
import safety
import seed
from cluster import Failed, Process, check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Gateway
from released import programs, release_level, start_node, wait_newest_level, with_programs
from restored import flock, told

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
TTL_MS = 3000
RATE = 10  # Lock attempts per second of each process on a mount.
LOCKS = {"oexcl": 4, "flock": 4, "http": 2}
LOG_BYTES = "4000"  # Small, so that a node needs a snapshot after a brief outage.
PATIENT = ("--timeout", "60s")
FIRST_UID = 30000  # Each worker needs its own uid (tests/linear/worker.c).


class Host:
    """A client host with two mounts, a gateway and a CLI, whose programs can be replaced one at a time."""

    def __init__(self, name, versions):
        self.name = name
        self.versions = versions
        self.directory = os.path.join(versions["old"].test.directory, f"programs-{name}")
        os.mkdir(self.directory)
        for program in "mount.holdfast", "holdfast-gateway", "holdfast":
            self.install(program, "old")
        self.c = with_programs(versions["old"], self.directory)
        options = f"session_ttl=10m,timeout=60s,host={name}"
        self.loaded_mount = self.c.mount(name, options=f"ttl={TTL_MS}ms,{options}")
        self.kept_mount = self.c.mount(f"kept-{name}", options=f"ttl=10m,{options}")
        self.gateway = Gateway(self.c, name, ("--no-auth", *LONG_TIMEOUT)).wait_ready()

    def install(self, program, word):
        path = os.path.join(self.directory, program)
        # If this process wrote the copy, a child of another thread could inherit the descriptor and cause ETXTBSY.
        subprocess.run(["cp", self.versions[word].test.program(program), path + ".new"], check=True)
        os.replace(path + ".new", path)
        return path

    def replace_mounts(self, word):
        path = self.install("mount.holdfast", word)
        for mount in self.loaded_mount, self.kept_mount:
            restarts = int(mount.read(".holdfast/status")["restarts"])
            mount.process.signal(signal.SIGUSR2)
            wait_for(f"{mount.dir} to restart", 60, lambda: int(mount.read(".holdfast/status")["restarts"]) > restarts)
            check(os.path.samefile(f"/proc/{mount.daemon()}/exe", path), f"{mount.dir} runs the replaced program")

    def replace_gateway(self, word):
        self.install("holdfast-gateway", word)
        equal(self.gateway.process.end(), 0, f"exit of the gateway on {self.name} after SIGTERM")
        self.gateway.start().wait_ready()

    def replace_cli(self, word):
        self.install("holdfast", word)


class Load:
    """Clients on each host that lock, renew and release, and write their history."""

    def __init__(self, t, hosts):
        self.directory = os.path.join(t.directory, "history")
        os.mkdir(self.directory)
        self.events = history.Writer(os.path.join(self.directory, "events.hist"), time.monotonic_ns)
        self.hosts = hosts
        self.processes = []
        self.stopping = threading.Event()
        self.error = None
        mounts = [host.loaded_mount for host in hosts]
        for style, n in LOCKS.items():
            for i in range(n):
                os.mkdir(mounts[0].path(f"{style}{i}"))
                os.chmod(mounts[0].path(f"{style}{i}"), 0o777)
        for i, (mount, style) in enumerate((m, s) for m in mounts for s in ("oexcl", "flock", "oexcl", "flock")):
            self.start(t, f"worker{i}", t.program("linear_worker"), mount.dir, style, LOCKS[style], TTL_MS,
                       seed.SEED + i, FIRST_UID + i, self.log(f"worker{i}"), RATE)
        self.start(t, "http", os.path.join(E2E, "..", "linear", "http_client.py"), "--gateways",
                   ",".join(f"127.0.0.1:{host.gateway.port}" for host in hosts), "--name", "h", "--clients", 2,
                   "--locks", ",".join(f"{s}{i}/key" for s, n in LOCKS.items() for i in range(n)), "--ttl", TTL_MS,
                   "--seed", seed.SEED, "--log", self.log("http"))
        self.thread = threading.Thread(target=self.command_lines, daemon=True)
        self.thread.start()

    def log(self, name):
        return os.path.join(self.directory, name + ".hist")

    def start(self, t, name, *argv):
        self.processes.append(Process(t, name, [str(a) for a in argv]))

    def command_lines(self):
        """Act as one owner that alternates between the CLIs of the hosts."""
        writer = history.Writer(self.log("cli"), time.monotonic_ns)
        rng = seed.rng("cli")

        def ask(what, lock, *options, **keys):
            # To the checker, "http" means that the client chooses its owner name and that undelivered grants are
            # released.
            n = writer.invoke("cli", what, lock, by="http", **keys)
            done = rng.choice(self.hosts).c.cli(what, lock, "--owner", "cli", *options, ok=False)
            if done.returncode == 0:
                token = done.stdout.strip() if what == "acquire" else None
                writer.answer("cli", n, "ok", token=token)
            elif done.returncode == 1:
                writer.answer("cli", n, "refused", why="held" if what == "acquire" else "gone")
            else:
                writer.answer("cli", n, "unknown")
            return done.returncode == 0

        try:
            while not self.stopping.wait(0.5):
                lock = f"http{rng.randrange(LOCKS['http'])}/key"
                ttl = {"ttl_ms": TTL_MS}
                if ask("acquire", lock, "--ttl", f"{TTL_MS}ms", **ttl):
                    if rng.random() < 0.5:
                        ask("renew", lock, "--ttl", f"{TTL_MS}ms", **ttl)
                    ask("release", lock)
        except Exception as e:  # pylint: disable=broad-except
            self.error = e

    def wait_for_grants(self):
        """Wait until every locking style is granted a lock again.  Stalled clients would pass the checker."""
        since = time.monotonic_ns()

        def has_grants():
            granted = [op for op in history.read(self.directory).ops
                       if op.kind == "acquire" and op.outcome == "ok" and op.inv > since]
            return {op.by for op in granted} >= set(LOCKS) and any(op.client == "cli" for op in granted)
        wait_for("a grant in every locking style", 120, has_grants, 1)

    def finish(self):
        self.stopping.set()
        for p in self.processes:
            p.signal(15)
        for p in self.processes:
            equal(p.wait(90), 0, f"exit of {p.name}")
        self.thread.join(90)
        check(not self.thread.is_alive(), "a command line still runs")
        check(self.error is None, f"a command line: {self.error}")

    def kill(self):
        """Kill all together, because a process that is blocked behind another's request cannot exit."""
        self.stopping.set()
        for p in self.processes:
            p.expected = True
            p.signal(9)


class Kept:
    """Locks that the old programs of each host acquire, and that are held until the end."""

    def __init__(self, t, versions, hosts):
        self.versions = versions
        self.hosts = hosts
        self.files = {}
        self.jobs = []
        self.stop_file = os.path.join(t.directory, "stop-jobs")
        os.mkdir(hosts[0].kept_mount.path("kept"))
        for host in hosts:
            name, c, mount = host.name, host.c, host.kept_mount
            self.files[f"kept/lease-{name}"] = mount.acquire(f"kept/lease-{name}")
            self.files[f"kept/flock-{name}"] = flock(mount, f"kept/flock-{name}")
            c.cli("acquire", f"kept/cli-{name}", "--ttl", "10m", "--owner", name, *PATIENT)
            c.cli("acquire", "kept/pool", "--limit", 2, "--ttl", "10m", "--owner", name, *PATIENT)
            equal(host.gateway.acquire(f"kept/http-{name}", name).status, 200, "the status of an acquire")
            # The job outlasts its TTL, so it depends on renewals through the replaced mount.
            self.jobs.append(Process(t, f"run-{name}", [
                c.test.program("holdfast"), "run", "--ttl", "30s", *PATIENT, mount.path(f"kept/run-{name}"), "--",
                "sh", "-c", 'echo started; until [ -e "$0" ]; do sleep 1; done', self.stop_file]))
        wait_for("the jobs to start", 60, lambda: all("started" in job.text() for job in self.jobs))
        self.held = self.seen(versions["old"])
        equal(len(self.held), 5 * len(hosts) + 1, f"locks that are held ({self.held})")

    @staticmethod
    def seen(c):
        return {lock["path"]: sorted((h["token"], h["owner"], h["mode"]) for h in lock["holds"])
                for lock in c.cli_json("ls", "kept", *PATIENT)["locks"]}

    def verify(self):
        for word, c in self.versions.items():
            equal(self.seen(c), self.held, f"what is held, by the {word} command line")
            equal(c.cli("acquire", "kept/pool", "--limit", 2, "--owner", "third", *PATIENT, ok=False).returncode, 1,
                  "exit of a third acquire of a semaphore of two")
            equal(c.cli_json("status", ok=False)["digests_differ"], False, f"digests_differ, by the {word} status")
        for name, fd in self.files.items():
            check(not told(fd), f"the holder of {name} was notified of a lost lock")
        for host, rival in zip(self.hosts, reversed(self.hosts)):
            check(rival.kept_mount.try_acquire(f"kept/lease-{host.name}") is None, f"{rival.name} got a held lease")
            equal(rival.gateway.acquire(f"kept/flock-{host.name}", "rival").status, 409, "acquire of a held flock")
        equal([job.name for job in self.jobs if not job.alive()], [], "jobs that have exited")

    def release(self):
        """The new programs release each lock for the holder that acquired it with the old ones."""
        with open(self.stop_file, "w", encoding="utf-8"):
            pass
        for job in self.jobs:
            equal(job.wait(60), 0, f"exit of {job.name}")
        for host in self.hosts:
            fcntl.flock(self.files[f"kept/flock-{host.name}"], fcntl.LOCK_UN)
            os.unlink(host.kept_mount.path(f"kept/lease-{host.name}"))
            for lock in f"kept/cli-{host.name}", "kept/pool":
                host.c.cli("release", lock, "--owner", host.name, *PATIENT)
            equal(host.gateway.release(f"kept/http-{host.name}", host.name).status, 200, "the status of a release")
        wait_for("all kept locks to be free", 60, lambda: not self.seen(self.versions["new"]), 0.1)


class Steps:
    """The operator's upgrade steps."""

    def __init__(self, versions, load, kept):
        self.versions = versions
        self.c = versions["old"]
        self.load = load
        self.kept = kept
        self.word = {number: "old" for number in self.c.nodes}
        self.metrics_address = {n: f"127.0.0.1:{self.c.test.free_port('127.0.0.1')}" for n in self.c.nodes}
        self.wrong = []

    def replace(self, number, word):
        """Stop a node, and start that version in its place."""
        node = self.c.nodes[number]
        text = f"node {number} becomes {word}"
        self.load.events.fault("begin", "replace", text)
        equal(node.process.end(), 0, f"exit of node {number} after SIGTERM")
        # Any remaining node may become the leader, so each must have discarded the entries that this node needs.
        others = [other for other in self.c.nodes.values() if other is not node]
        last = max(other.wait_ready()["last_index"] for other in others)
        wait_for("logs that begin later than the node's", 60,
                 lambda: all(other.wait_ready()["first_index"] > last + 1 for other in others))
        start_node(self.versions[word], node, ["--http", self.metrics_address[number], "--level-wait", "100ms"])
        self.word[number] = word

        def follows():
            status = node.status()
            return status and status["leader_id"] and status["applied_index"] > last
        wait_for(f"node {number} to follow", 60, follows)
        check(self.snapshots_installed(number) > 0, f"{text}, and was sent no snapshot")
        self.load.events.fault("end", "replace", text)
        self.verify(text)

    def snapshots_installed(self, number):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{self.metrics_address[number]}/metrics", timeout=60) as response:
            return int(re.search(rb"^holdfast_node_images_installed_total (\d+)$", response.read(), re.M)[1])

    def lead(self, number):
        """Transfer leadership to a node, using the CLI of that node's version."""
        text = f"node {number} ({self.word[number]}) leads"
        self.load.events.fault("once", "transfer", text)

        def leads():  # On a busy machine the transfer can time out, and the old leader remains.
            done = self.versions[self.word[number]].cli("leader", "transfer", number, ok=False)
            return done.returncode == 0 and self.c.leader() is self.c.nodes[number]
        wait_for(text, 60, leads, 0.1)
        self.verify(text)

    def verify(self, when):
        """Record failures and continue, because later histories help the diagnosis."""
        when += " (nodes: " + ", ".join(f"{n} {word}" for n, word in self.word.items()) + ")"
        try:
            self.c.wait_digests_equal()
            self.kept.verify()
        except Failed as e:
            self.wrong.append(f"{when}: {e}")

    def nodes_to(self, word, order):
        """Replace one node at a time.  Each replaced node leads, followed by a node of the other version."""
        for i, number in enumerate(order):
            self.replace(number, word)
            self.lead(number)
            if i + 1 < len(order):
                self.lead(order[-1])
        self.load.wait_for_grants()

    def hosts_to(self, word, *hosts):
        """Replace one program at a time on each host."""
        for host in hosts:
            for what, replace in (("mounts", host.replace_mounts), ("gateway", host.replace_gateway),
                                  ("CLI", host.replace_cli)):
                text = f"{host.name} gets the {word} {what}"
                self.load.events.fault("begin", "replace", text)
                replace(word)
                self.load.events.fault("end", "replace", text)
                self.verify(text)
        self.load.wait_for_grants()


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3, options=["--snapshot-log-bytes", LOG_BYTES])
    versions = {"old": with_programs(c, programs(*t.arguments[:1]))}
    versions["new"] = with_programs(c, programs(t.arguments[1])) if t.arguments[1:] else c
    for node in c.nodes.values():
        start_node(versions["old"], node)
    c.wait_leader()
    hosts = a, b = [Host(name, versions) for name in "ab"]
    kept = Kept(t, versions, hosts)
    load = Load(t, hosts)
    steps = Steps(versions, load, kept)

    try:
        versions["old"].cli("cluster", "level", "--hold")
        steps.lead(1)
        began = time.monotonic_ns()
        steps.replace(1, "old")  # Baseline: a leader restart without an upgrade.
        usual = time.monotonic_ns()
        steps.nodes_to("new", (3, 2, 1))
        steps.hosts_to("new", a, b)
        steps.nodes_to("old", (2, 1, 3))  # The new clients now work with old nodes.
        steps.hosts_to("old", a, b)
        steps.hosts_to("new", a)  # Clients of both versions now compete.
        steps.nodes_to("new", (1, 3, 2))
        ended = time.monotonic_ns()
        release_level(c)
        wait_newest_level(versions["new"])
        steps.verify("after the hold on the feature level was released")
        steps.replace(1, "new")  # The node installs a snapshot of the newest level.
        steps.lead(1)
        steps.hosts_to("new", b)
        load.finish()
        kept.release()
    except BaseException:
        load.kill()
        print("\n".join(steps.wrong + report.judge(history.read(load.directory))[1][:60]))
        raise

    h = history.read(load.directory)
    lines, wrong = report.judge(h)
    wrong = steps.wrong + wrong
    check(not wrong, "\n".join(wrong[:60]))
    restart_ms, gap_ms = (longest_gap_ms(h, *span) for span in ((began, usual), (usual, ended)))
    print("\n".join(lines[:-2]))
    print(f"longest time without a grant: {gap_ms:.0f} ms; when a leader is restarted without an upgrade: "
          f"{restart_ms:.0f} ms")


def longest_gap_ms(h, begin, end):
    return safety.longest_gap([op for op in h.ops if begin <= op.resp <= end], begin, end)[0] / 1e6


if __name__ == "__main__":
    run_case(main)
