"""Reach every state of a scene by a shortest sequence, and make every move there."""
from collections.abc import Iterator
from typing import NamedTuple

from explorer.findings import Findings
from explorer.fingerprint import canonical_fingerprint, descriptions, fingerprint
from explorer.scenes import Scene, possible_moves
from explorer.walk import Walk
from failure import Mismatch
from steps import Step
from trial import Setup


class Route(NamedTuple):
    """A sequence that has passed."""
    path: list[Step]  # The steps that lead to the explored state.
    moves: list[Step]  # The steps that were made there.


class BreadthFirstSearch:
    def __init__(self, setup: Setup, scene: Scene, findings: Findings) -> None:
        self.setup, self.scene, self.findings = setup, scene, findings
        self.known: set[str] = set()
        self.frontier: list[list[Step]] = [[]]  # A path to each state that has yet to be explored.
        self.depth = 0
        self.routes: list[Route] = []  # Those of the latest depth.
        self.n_moves = 0
        self.n_open_moves = 0  # The model leaves their results open, so only two properties are checked.

    def deepen(self) -> None:
        """Explore the states of the frontier, and replace them with the new states that are one move away."""
        paths, self.frontier, self.routes = self.frontier, [], []
        self.depth += 1
        for path in paths:
            for state, move in self.successors(path):
                if state not in self.known:
                    self.known.add(state)
                    self.frontier.append(path + move)

    def successors(self, path: list[Step]) -> Iterator[tuple[str, list[Step]]]:
        """Make all moves after the path.  Yield each resulting state with its move, unless it shows a difference."""
        pending: list[list[Step]] | None = None
        while pending is None or pending:
            is_at_state = False
            try:
                with Walk(self.setup, self.scene) as walk:
                    walk.play(path, compares_state=False)  # The walk that found this state has compared it.
                    is_at_state = True
                    if pending is None:
                        labels = {name: list(descriptions(walk.state, name)) for name in self.scene.moves}
                        pending = list(possible_moves(self.scene, labels, f"f{self.depth}"))
                    move = self.move_on(walk, pending)
                    state = canonical_fingerprint(self.scene, walk.state, walk.history) if move else None
                    route = Route(path, walk.sequence.steps[len(path):])
                    walk.conclude()
            except Mismatch as mismatch:
                self.findings.report(mismatch, walk.sequence)
                if not is_at_state:
                    return
                continue
            self.routes.append(route)
            if move:
                yield state, move

    def move_on(self, walk: Walk, pending: list[list[Step]]) -> list[Step] | None:
        """Make pending moves until one changes the state, and return its applicable steps.

        Most moves are refused or have no effect, so sharing a walk saves most repetitions of the path."""
        before = fingerprint(self.scene, walk.state, walk.history)
        while pending:
            n_steps = len(walk.sequence.steps)
            self.n_moves += 1
            walk.play(pending.pop(0))
            if not walk.is_predicted:
                self.n_open_moves += 1
                break
            if fingerprint(self.scene, walk.state, walk.history) != before:
                return walk.sequence.steps[n_steps:]
        return None
