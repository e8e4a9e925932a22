# Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
from collections.abc import Callable


def with_lock(name: str, work: Callable[[int], object]) -> None:
    with open(f"/locks/.wait=30s/{name}", "r+b", buffering=0) as lock:
        work(int(lock.read(32)))
