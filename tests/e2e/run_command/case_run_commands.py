#!/usr/bin/python3
"""holdfast run opens its session with the acquire, and leaves no session behind."""
# seconds: 5
# sanitized: no
import os
import shutil
import sys

from case_run import LISTENER, SECONDS, Bench
from cluster import Process, check, equal, run_case, wait_for
from proxy import LateAnswers

NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


class QuietBench(Bench):
    """A cluster without keepalives during the test, behind a relay that can lose responses."""

    def __init__(self, t, tls=False):
        self.t = t
        os.chmod(t.directory, 0o755)
        self.program = shutil.copy(t.program("holdfast"), t.directory)
        self.relay = LateAnswers()
        self.cluster = t.cluster(3, tls=tls)
        for node in self.cluster.nodes.values():
            port = t.free_port("127.0.0.1")
            self.relay.listen(node.client_port, port)
            node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{port}"))
        self.cluster.wait_leader()
        wait_for("feature level 6", SECONDS, lambda: self.cluster.cli_json("status")["level"] >= 6)
        self.mount = self.cluster.mount("a", options="timeout=60s,session_ttl=60m")
        self.by_name = ("--cluster", self.cluster.addresses())
        if tls:
            self.by_name += ("--tls", self.cluster.tls("client/test"))

    def argv(self, *words, host=None):
        return super().argv("--ttl", "60m", *words)

    def counts(self):
        status = self.cluster.wait_leader().status(SECONDS)
        return status["holds"], status["waiters"], status["sessions"]

    def entries(self, *words, **options):
        """Return the number of log entries of one run, or None if an election added its own."""
        before = self.cluster.wait_leader().status(SECONDS)
        self.code(0, *words, "--", "true", **options)
        wait_for("the close of the session", SECONDS, lambda: self.counts()[2] <= before["sessions"])
        after = self.cluster.wait_leader().status(SECONDS)
        return after["applied_index"] - before["applied_index"] if before["term"] == after["term"] else None


def uncontended_run_acquires_with_the_open(bench):
    """The entries open and close the session.  A run with one lock releases it in a third."""
    path = bench.mount.path
    for words, user in (((path("a"),), {}), ((path("a"),), NOBODY), ((path("a"), path("b")), NOBODY),
                        (("--any", path("a"), path("b")), {}), ((*bench.by_name, "jobs/a"), {})):
        # Other entries, such as ticks, can only add to the count.
        counts = (bench.entries(*words, **user) for _ in range(5))
        wanted = 2 if words == (path("a"), path("b")) else 3
        check(wanted in counts, f"run {words} as {user} never took {wanted} log entries")
        equal(bench.counts()[:2], (0, 0), "holds and waiters after the run")


def finished_run_emits_a_release_event(bench):
    """Subscribers see a release."""
    events = Process(bench.t, "events", [bench.program, "events", *bench.by_name])

    def seen():
        bench.code(0, bench.mount.path("seen"), "--", "true")
        return "released" in events.text()

    wait_for("a release event", SECONDS, seen)
    check("session_ended" not in events.text(), f"a hold ended with its session: {events.text()}")
    events.kill()


def start_unanswered(bench, name, *words, **options):
    """Start a run whose first request is applied, but whose response the relay holds back."""
    bench.relay.keep_from(name)
    p = bench.start(*words, "--", sys.executable, "-c", LISTENER, **options)
    wait_for("the request", SECONDS, lambda: bench.relay.keeps)
    wait_for("the response", SECONDS, lambda: bench.relay.held)
    return p


def retry_finds_the_first_session(bench):
    """The retry finds the session of the first attempt, also at a new leader."""
    for name, words, user, kills in (("lost-1", (bench.mount.path("lost-1"),), NOBODY, False),
                                     ("lost-2", (*bench.by_name, "lost-2"), {}, True)):
        leader = bench.cluster.wait_leader()
        p = start_unanswered(bench, name, *words, **user)
        if kills:
            leader.kill()
        bench.relay.let_go(lose=True)
        token = int(p.stdout.readline().split()[2])
        shown = bench.show(name)
        equal(([h["token"] for h in shown["holds"]], shown["n_waiters"]), ([token], 0), "holds and waiters")
        bench.end(p)
        equal(bench.show(name)["holds"], [], "holds after the run")


def main(t):
    t.need_root()
    t.need_fuse()
    bench = QuietBench(t)
    for part in (uncontended_run_acquires_with_the_open, finished_run_emits_a_release_event,
                 retry_finds_the_first_session):
        part(bench)


if __name__ == "__main__":
    run_case(main)
