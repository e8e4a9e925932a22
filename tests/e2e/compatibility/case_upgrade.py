#!/usr/bin/python3
"""A cluster is upgraded one node at a time, rolled back and upgraded again, under load from programs of both versions.
The feature level then rises under the same load.

    case_upgrade.py BUILDDIR OLD [NEW]

The test mixes nodes, mounts, gateways and CLIs of commit OLD (the runner passes each release) and of the build (or
commit NEW).  Each client records its requests and responses, and the history is checked as in tests/chaos: tokens only
increase, and no lock is lost or granted twice.
"""
# seconds: 40
# released: yes
# releases: each
# sanitized: no
import os
import re
import threading
import time
import urllib.request

import history
import report
import safety
import seed
from cluster import Failed, Process, check, equal, run_case, wait_for
from gateway import Gateway
from released import hold_level, programs, release_level, start_node, wait_newest_level, with_programs
from restored import flock, told

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
TTL_MS = 3000
RATE = 10  # Lock attempts per second of each process on a mount.
LOCKS = {"oexcl": 4, "flock": 4, "http": 2}
LOG_BYTES = "4000"  # Small, so that a node needs a snapshot after a brief outage.
PATIENT = ("--timeout", "60s")
FIRST_UID = 30000  # Each worker needs its own uid (tests/linear/worker.c).


class Load:
    """Clients of both versions that lock, renew and release, and write their history."""

    def __init__(self, t, versions):
        self.directory = os.path.join(t.directory, "history")
        os.mkdir(self.directory)
        self.events = history.Writer(os.path.join(self.directory, "events.hist"), time.monotonic_ns)
        self.versions = versions
        self.processes = []
        self.stopping = threading.Event()
        self.error = None
        mounts = {word: c.mounts[word] for word, c in versions.items()}
        for style, n in LOCKS.items():
            for i in range(n):
                os.mkdir(mounts["old"].path(f"{style}{i}"))
                os.chmod(mounts["old"].path(f"{style}{i}"), 0o777)
        for i, (mount, style) in enumerate((m, s) for m in mounts for s in ("oexcl", "flock", "oexcl", "flock")):
            self.start(t, f"worker{i}", t.program("linear_worker"), mounts[mount].dir, style, LOCKS[style], TTL_MS,
                       seed.SEED + i, FIRST_UID + i, self.log(f"worker{i}"), RATE)
        gateways = [Gateway(c, word).wait_ready() for word, c in versions.items()]
        self.start(t, "http", os.path.join(E2E, "..", "linear", "http_client.py"), "--gateways",
                   ",".join(f"127.0.0.1:{g.port}" for g in gateways), "--name", "h", "--clients", 2, "--locks",
                   ",".join(f"{s}{i}/key" for s, n in LOCKS.items() for i in range(n)), "--ttl", TTL_MS,
                   "--seed", seed.SEED, "--log", self.log("http"))
        self.thread = threading.Thread(target=self.command_lines, daemon=True)
        self.thread.start()

    def log(self, name):
        return os.path.join(self.directory, name + ".hist")

    def start(self, t, name, *argv):
        self.processes.append(Process(t, name, [str(a) for a in argv]))

    def command_lines(self):
        """Act as one owner that alternates between the CLIs of both versions."""
        writer = history.Writer(self.log("cli"), time.monotonic_ns)
        rng = seed.rng("cli")

        def ask(what, lock, *options, **keys):
            # To the checker, "http" means that the client chooses its owner name and that undelivered grants are
            # released.
            n = writer.invoke("cli", what, lock, by="http", **keys)
            done = rng.choice(list(self.versions.values())).cli(what, lock, "--owner", "cli", *options, ok=False)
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

    def has_grants(self):
        """Return whether every locking style has been granted a lock.  An empty history would pass the checker."""
        granted = [op for op in history.read(self.directory).ops if op.kind == "acquire" and op.outcome == "ok"]
        return {op.by for op in granted} >= set(LOCKS) and any(op.client == "cli" for op in granted)

    def finish(self):
        wait_for("a grant in every locking style", 60, self.has_grants, 1)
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
    """Locks that programs of both versions hold from the beginning to the end."""

    def __init__(self, versions):
        self.versions = versions
        self.files = {}
        for word, c in versions.items():
            mount = c.mount(f"kept-{word}", options=f"ttl=10m,session_ttl=10m,timeout=60s,host=kept-{word}")
            lease = f"kept/lease-{word}"
            os.makedirs(mount.path("kept"), exist_ok=True)
            self.files[lease] = mount.acquire(lease)
            self.files[f"kept/flock-{word}"] = flock(mount, f"kept/flock-{word}")
            c.cli("acquire", f"kept/cli-{word}", "--ttl", "10m", "--owner", word, *PATIENT)
            c.cli("acquire", "kept/pool", "--limit", 2, "--ttl", "10m", "--owner", word, *PATIENT)
        self.held = self.seen(versions["old"])
        equal(len(self.held), 7, f"locks that are held ({self.held})")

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
        level_wait = ["--level-wait", "100ms"] if word == "new" else []  # 0.1.0 does not have this option.
        start_node(self.versions[word], node, ["--http", self.metrics_address[number], *level_wait])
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

    def all_to(self, word, order):
        """Replace one node at a time.  Each replaced node leads, followed by a node of the other version."""
        for i, number in enumerate(order):
            self.replace(number, word)
            self.lead(number)
            if i + 1 < len(order):
                self.lead(order[-1])


def main(t):
    t.need_root()
    t.need_fuse()
    check(t.arguments, "missing argument OLD: the commit to upgrade from")
    c = t.cluster(3, options=["--snapshot-log-bytes", LOG_BYTES])
    versions = {"old": with_programs(c, programs(t.arguments[0]))}
    versions["new"] = with_programs(c, programs(t.arguments[1])) if t.arguments[1:] else c
    for node in c.nodes.values():
        start_node(versions["old"], node)
    c.wait_leader()
    for word, version in versions.items():
        version.mount(word, options=f"ttl={TTL_MS}ms,session_ttl=10m,timeout=60s,host={word}")
    kept = Kept(versions)
    load = Load(t, versions)
    steps = Steps(versions, load, kept)

    try:
        hold_level(c)
        steps.lead(1)
        began = time.monotonic_ns()
        steps.replace(1, "old")  # Baseline: a leader restart without an upgrade.
        usual = time.monotonic_ns()
        steps.all_to("new", (3, 2, 1))
        steps.all_to("old", (2, 1, 3))
        steps.all_to("new", (1, 3, 2))
        ended = time.monotonic_ns()
        release_level(c)
        wait_newest_level(versions["new"])
        steps.verify("after the feature level rose")
        steps.replace(1, "new")  # The node installs a snapshot of the new level.
        steps.lead(1)
        load.finish()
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
