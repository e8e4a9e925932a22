"""Checks that faults of a mount's daemon end no job under `holdfast run` (run_client.py)."""
from history import MS

DAEMON_FAULTS = ("kill-daemon", "stop-daemon")
AFTERMATH_NS = 20000 * MS  # How long after its end another fault can still explain a failure.
EXIT_WAIT_EXPIRED = "75"


def has_failed(op):
    return op.why == "lost" or op.keys.get("status", EXIT_WAIT_EXPIRED) != EXIT_WAIT_EXPIRED


def judge(history):
    """Return a message for each job that lost its lock or stopped waiting without a cause."""
    causes = [f for f in history.faults if f.name not in DAEMON_FAULTS]
    return [f"a job failed although only daemons had faults: {op.text()}" for op in history.ops
            if op.by == "run" and has_failed(op)
            and not any(f.begin <= op.ended and op.inv <= f.end + AFTERMATH_NS for f in causes)]
