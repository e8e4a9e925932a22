"""The record of holds for the handoff workloads of load.py and load_async.py."""
import time

CONTENDERS = 16
FIRST_HOLDS_S = 0.002  # The first holds are long, so that the queue fills and a second holder would overlap.


class Holds(list[tuple[int, float, float]]):
    def add(self, contender: int, start: float) -> None:
        self.append((contender, start, time.monotonic()))

    def numbers(self) -> list[float]:
        return [number for hold in self for number in hold]
