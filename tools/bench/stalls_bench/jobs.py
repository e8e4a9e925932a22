"""The row of tools/bench/stalls in which a mount stops many jobs on a host with many open files.

The row `stop 100 jobs` uses a mount with `lost=TERM,grace=1s`, and 100 unrelated processes with 1,000 descriptors each.
Its clients break 100 locks concurrently. Each job has had a step with a thread, and has a child that ignores SIGTERM.
The measurement ends when all children are killed, and one more job must survive. A replaced daemon counts as an
infinite turn.
"""
import contextlib
import functools
import os
import select
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

from stalls_bench.frame import Call, Client, Row, Site, lib, session, shared
from stalls_bench.wire import command, execute

N_JOBS, N_SERVERS, DESCRIPTORS_PER_SERVER = 100, 100, 1000
LIMIT_S = 120  # Catches only hangs.
SERVER = f"""
import os
for _ in range({DESCRIPTORS_PER_SERVER}):
    os.open("/dev/null", os.O_RDONLY)
print(flush=True)
os.read(0, 1)
"""
# A step with a thread has exited.  The holder dies of SIGTERM, and its child needs SIGKILL.
JOB = """
import _thread, fcntl, os, signal, sys
fcntl.flock(os.open(sys.argv[1], os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
if os.fork() == 0:
    _thread.start_new_thread(signal.pause, ())
    os._exit(0)
os.wait()
if os.fork() == 0:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    print(flush=True)
os.read(0, 1)
"""


@functools.cache
def signaling_mount(site: Site) -> Any:
    lib.check("HOLDFAST_TEST_HIDDEN" in os.environ, "cannot use lost= outside a PID namespace; use tests/isolate")
    return site.cluster.mount("jobs", options="lost=TERM,grace=1s,timeout=60s", env=site.probe("mount"))


@contextlib.contextmanager
def running(script: str, *arguments: str) -> Iterator[Any]:
    """Yield a process when it has printed a line.  It exits with its children when its input is closed."""
    with subprocess.Popen([sys.executable, "-ISc", script, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          start_new_session=True) as process:
        lib.check(process.stdout and process.stdout.readline(), "a process of the row has failed to start")
        yield process


@shared
def bystander(client: Client) -> Iterator[Any]:
    """Start the unrelated servers, and yield a job that must keep its lock."""
    with contextlib.ExitStack() as stack:
        # A job cannot exit while a hung mount does not reply to its close.
        limit = threading.Timer(2 * LIMIT_S, signaling_mount(client.site).kill)
        limit.start()
        stack.callback(limit.cancel)
        for _ in range(client.site.scale.of(N_SERVERS)):
            stack.enter_context(running(SERVER))
        yield stack.enter_context(running(JOB, signaling_mount(client.site).path(client.name)))


def lose_locks(client: Client) -> Iterator[Call]:
    mount = signaling_mount(client.site)
    names = [f"{client.name}-{i}" for i in range(client.index, client.site.scale.of(N_JOBS), client.count)]
    with bystander(client) as healthy, session(client) as connection, contextlib.ExitStack() as stack:
        jobs = [stack.enter_context(running(JOB, mount.path(name))) for name in names]
        breaks = [command("break", name, token=mount.token(name)) for name in names]

        def call() -> None:
            execute(connection, breaks)
            for job in jobs:
                poller = select.poll()
                poller.register(job.stdout, select.POLLHUP)
                lib.check(poller.poll(LIMIT_S * 1000), "the child of a job has outlived the grace period")
                lib.equal(job.wait(), -signal.SIGTERM, "the exit status of a holder")
            lib.equal(healthy.poll(), None, "the exit status of the job whose lock was not broken")
        yield call


ROWS = [Row("mount: stop 100 jobs on a host with 100,000 descriptors", ("command:break",), lose_locks)]
