"""Find a detector for a mutation."""
import os
from collections.abc import Iterator

from . import detectors
from .workspace import ORIGINALS, Workspace


def children_cpu_s() -> float:
    times = os.times()
    return times.children_user + times.children_system


def expand(candidate: str, first_seed: int, budget_s: float) -> Iterator[str]:
    """Yield the candidate.  If it contains "{seed}", yield it with successive seeds until the CPU time is spent."""
    seed, end_s = first_seed, children_cpu_s() + budget_s
    if "{seed}" not in candidate:
        yield candidate
        return
    while children_cpu_s() < end_s:
        yield candidate.format(seed=seed)
        seed += 1


def find_detector(workspace: Workspace, texts: dict[str, str], candidates: list[str], first_seed: int,
                  budget_s: float) -> tuple[str, str] | None:
    """Try the candidates in order on the mutated files.  Return the first detector and the reason for its failure."""
    for candidate in dict.fromkeys(candidates):
        workspace.prepare(candidate)
        with workspace.mutated(texts):
            build = workspace.build(candidate)
            # Each seed gets its own process, because a failed assertion does not print the seed.
            for detector in expand(candidate, first_seed, budget_s):
                if output := workspace.failure(detector, build):
                    if detectors.is_seeded(detector):
                        workspace.require_pass(detector, ORIGINALS)
                    return detector, detectors.reason(output)
    return None
