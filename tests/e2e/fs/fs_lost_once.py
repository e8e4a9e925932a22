"""A lock that expires between two daemons causes one `lost=` signal, although both processes of the mount see it."""
import os
import re
import signal

from cluster import wait_for
from mountlib import is_running
from races import EXCL, SHORT_TTL_MS, attempt, racing

# seconds: 12
OPTIONS = None


def count_signals(mount):
    """Read the log, because the kernel merges signals that arrive together."""
    log = mount.process.text()
    return len(re.findall(rf"pid={os.getpid()} signal={signal.SIGURG:d} result=0", log))


def check_signaled_once(options, acquire):
    signals = []
    before = signal.signal(signal.SIGURG, lambda *_: signals.append(True))
    try:
        with racing("lost=URG," + options, "") as race:
            mount = race.mounts[0]
            a, b = race.hosts()
            fd = acquire(a)
            pid = mount.daemon()
            mount.process.freeze()
            try:
                os.kill(pid, signal.SIGKILL)
                wait_for(lambda: not is_running(pid))
                wait_for(lambda: attempt(b.flock, "job") == "ok")
            finally:
                mount.process.cont()
            wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
            race.settle()
            wait_for(lambda: signals)
            assert count_signals(mount) == 1

            signals.clear()
            a.flock("next")
            race.break_lock(a, "next")
            wait_for(lambda: signals)
    finally:
        signal.signal(signal.SIGURG, before)


def test_session_that_expires_between_daemons_causes_one_signal():
    check_signaled_once(f"session_ttl={SHORT_TTL_MS}ms", lambda host: host.flock("job"))


def test_lease_that_expires_between_daemons_causes_one_signal():
    check_signaled_once(f"ttl={SHORT_TTL_MS}ms", lambda host: host.open("job", EXCL))
