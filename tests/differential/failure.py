"""How the differential test reports a mismatch and waits for a condition."""
import errno
import time
from collections.abc import Callable


class Mismatch(Exception):
    """The mounts differ from the reference.  `kind` is equal for similar failures, and `detail` has the values."""

    def __init__(self, kind: str, detail: str = "") -> None:
        super().__init__(f"{kind}: {detail}" if detail else kind)
        self.kind = kind
        self.detail = detail


def outcome(result: int) -> str:
    return errno.errorcode[-result] if result < 0 else "success"


def eventually(condition: Callable[[], bool], timeout_s: float) -> bool:
    """Poll until the condition is true.  Return False on timeout."""
    deadline = time.monotonic() + timeout_s
    pause_s = 0.0001
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, 0.02)
    return True
