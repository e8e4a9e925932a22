"""Keep other load on the host from failing a check that has a margin of milliseconds.

No daemon gets real-time priority, because the systemd units forbid it."""
import contextlib
import os
from pathlib import Path

SERVICE_NICE = -10  # About ten times the default weight, like CPUWeight=1000 in the units.


def is_daemon(pid):
    return Path(f"/proc/{pid}/comm").read_text().startswith(("mount.holdfast", "holdfastd", "holdfast-gate"))


def give_service_weight(*pids):
    """Give these daemons, and the processes that they start later, the CPU weight of their systemd units."""
    for pid in pids:
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, int(thread), SERVICE_NICE)
        # With autogroups, a thread's weight counts only within its session.
        if (group := Path(f"/proc/{pid}/autogroup")).exists():
            group.write_text(str(SERVICE_NICE))


def cpu_wait_ns(pid):
    """Return the total time for which a process has waited for a CPU, or 0 if the kernel does not record it."""
    try:
        return int(Path(f"/proc/{pid}/schedstat").read_text().split()[1])
    except FileNotFoundError:
        return 0
