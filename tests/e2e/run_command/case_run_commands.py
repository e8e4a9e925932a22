#!/usr/bin/python3
"""holdfast run opens its session with the acquire, and leaves no session behind."""
# seconds: 5
# sanitized: no
import sys

from case_run import LISTENER, SECONDS
from cluster import equal, run_case, wait_for
from run_entries import NOBODY, QuietBench, finished_run_emits_a_release_event, uncontended_run_acquires_with_the_open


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
