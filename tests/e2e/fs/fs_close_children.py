"""Under `protect`, a close finds the children of all threads, at a cost that does not depend on their number."""
import contextlib
import os
import re
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from cluster import wait_for
from mountlib import Mount, is_running
from races import WINDOW_S, racing

# seconds: 25
OPTIONS = None
LAST_PID = Path("/proc/sys/kernel/ns_last_pid")
# Evaluates each line of its input, and prints the result.  other() runs a function in a thread that stays alive.
SERVICE = """
import concurrent.futures, os, socket, subprocess, sys, threading, time
pool, (ours, theirs) = concurrent.futures.ThreadPoolExecutor(1), socket.socketpair()
def other(function, *args): return pool.submit(function, *args).result()
def threads(n):
    for _ in range(n): threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
def lock(): return os.open(sys.argv[1], os.O_RDWR)
def start(*fds): return subprocess.Popen(["sleep", "600"], pass_fds=fds).pid
def start_receiver():
    code = "import socket, time; s = socket.socket(fileno=0); socket.recv_fds(s, 1, 1); s.send(b'x'); time.sleep(600)"
    return subprocess.Popen([sys.executable, "-ISc", code], stdin=theirs).pid
def send(fd): return socket.send_fds(ours, [b"x"], [fd]) and len(ours.recv(1))
for line in sys.stdin: print(eval(line) or 0, flush=True)
"""


@contextlib.contextmanager
def interpreter(*argv):
    """Start a program in a new session.  Yield a function that sends it a line and returns the number in its reply."""
    def call(line):
        print(line, file=process.stdin, flush=True)
        return int(process.stdout.readline())

    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          start_new_session=True) as process:
        try:
            yield call
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def service(path):
    return interpreter(sys.executable, "-ISc", SERVICE, path)


def reads(m):
    return int(re.search(r"syscr: (\d+)", Path(f"/proc/{m.daemon()}/io").read_text())[1])


def test_reads_of_a_close_do_not_depend_on_the_number_of_threads():
    def cost(call, is_long):
        fd = call("lock()")
        shell("(:); sleep 600 & echo 0")
        if is_long:
            before = reads(m)
            shell("for i in $(seq 100); do (:); sleep 600 & done; echo 0")
            neighbor("threads(100)")
            time.sleep(1.1)
            wait_for("the mount to read the new processes", 60, lambda: reads(m) > before + 100)
        before = reads(m)
        call(f"os.close({fd})")
        return reads(m) - before

    costs = {}
    with Mount("protect") as m, interpreter("sh") as shell, service("") as neighbor:
        for n_threads in 8, 60:
            with service(m.path(".wait=30s/job")) as call:
                call(f"threads({n_threads})")
                call("other(start)")
                # On a slow machine, most long closes coincide with the mount's background reads.  A read for
                # each thread would show in all of them.
                costs[n_threads] = [min(cost(call, True) for _ in range(3)),
                                    statistics.median(cost(call, False) for _ in range(9))]
    assert all(many <= few + 5 and many < 30 for few, many in zip(costs[8], costs[60])), costs


def test_child_of_another_thread_is_stopped_after_its_parent_has_closed_and_exited():
    def check(kind, hold):
        host, _ = race.hosts()
        with service(host.path(".wait=30s/job")) as call, interpreter("sh") as shell:
            call("other(threads, 20)")
            # This hold makes the mount cache the children, and the second descriptor keeps the cache valid.
            fd = call("lock()")
            host.open("other", os.O_CREAT | os.O_RDWR)
            shell("(:); echo 0")
            call(f"os.close({fd})")
            bystander = call("other(start)")
            child = call("other(start_receiver)") if kind == "received" else 0
            fd = call("lock()")
            if hold == "PIDs wrap around":
                LAST_PID.write_text(str(int(LAST_PID.read_text()) - 1000))
            if kind == "received":
                call(f"send({fd})")
            else:
                child = call(f"other(start, {fd})")
            shell(f"for i in $(seq {1 if hold == 'short' else 100}); do sleep 600 & done; echo 0")
            time.sleep(1.1 if hold == "long" else 0)
            parent = call("os.getpid()")
            call(f"os.close({fd}) or print(0, flush=True) or os._exit(0)")
            wait_for("the parent to exit", 60, lambda: not is_running(parent))
            race.break_lock(host, "job")
            wait_for("the child to be stopped", 60, lambda: not is_running(child))
            time.sleep(WINDOW_S)
            assert is_running(bystander), "a child without the descriptor was stopped"

    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "protect needs a PID namespace; use tests/cases"
    holds = ["short", "long", "many new processes"]
    with racing("protect", "") as race:
        for kind in "inherited", "received":
            for hold in holds + ["PIDs wrap around"] * LAST_PID.exists():
                if hold == "PIDs wrap around":
                    LAST_PID.write_text(str(int(LAST_PID.read_text()) + 2000))
                print(kind, hold)
                check(kind, hold)
