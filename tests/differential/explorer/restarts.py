"""Repeat the explorer's sequences with a crash of both mount daemons between the path and the moves."""
import contextlib

from explorer.breadth_first import Route
from explorer.findings import Findings
from explorer.scenes import Scene
from explorer.walk import Walk
from failure import Mismatch
from steps import RESTART, Sequence
from trial import Setup

BATCH_SIZE = 50  # The number of sequences that share one restart, which takes much longer than a sequence.


def repeat_with_restart(setup: Setup, scene: Scene, routes: list[Route], findings: Findings) -> None:
    for first in range(0, len(routes), BATCH_SIZE):
        for mismatch, sequence in run_batch(setup, scene, routes[first:first + BATCH_SIZE]):
            findings.report(mismatch, sequence)


def run_batch(setup: Setup, scene: Scene, routes: list[Route]) -> list[tuple[Mismatch, Sequence]]:
    """Return the differences.  Minimizing one restarts the daemons again, so it must wait for the end of the batch."""
    failures, started = [], []
    with contextlib.ExitStack() as stack:
        for route in routes:
            walk = stack.enter_context(Walk(setup, scene))
            try:
                walk.play(route.path, compares_state=False)
                started.append((walk, route))
            except Mismatch as mismatch:
                failures.append((mismatch, walk.sequence))
        setup.restart_daemons()
        for walk, route in started:
            walk.sequence.steps.append(RESTART)
            try:
                walk.play(route.moves)
                walk.conclude()
            except Mismatch as mismatch:
                failures.append((mismatch, walk.sequence))
    return failures
