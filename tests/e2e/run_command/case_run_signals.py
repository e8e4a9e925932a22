#!/usr/bin/python3
"""No signal, key, memory limit or hung server lets a job of holdfast run work without its lock, or reveals run to it.

The rows are JOBS, and the columns are events.  Both oracles are outside the product: the job's timestamps must precede
those of the next holder, and the job must behave as it does without `holdfast run`.

An argument names another `holdfast` program to test in place, such as that of an unpacked tarball."""
# seconds: 60
# sanitized: no
# quiet: yes
import ast
import contextlib
import fcntl
import math
import os
import re
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import termios
import threading
import time
from pathlib import Path

from case_run import realtime
from cluster import Skip, check, run_case, wait_for
from run_command.terminal_job import HELPERS, Job, failures, read, send, status_of
from seed import rng

NOBODY = 65534
FINISH = signal.SIGRTMAX
CATCHABLE = sorted(set(range(1, 32)) - {signal.SIGKILL, signal.SIGSTOP}) + [signal.SIGRTMIN]
STOPS = (signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU)
TERMINATIONS = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM)
KEYS = {"Ctrl-C": (b"\x03", signal.SIGINT), "Ctrl-\\": (b"\x1c", signal.SIGQUIT), "Ctrl-Z": (b"\x1a", signal.SIGTSTP)}
TREE_ORDERS = {"parents first": list, "children first": reversed}
IS_SLOW = "HOLDFAST_TEST_SLOW" in os.environ  # An emulated kernel runs a sample of the table.
# With this grace period, run kills a job 250 ms early, as it does by default.  A shorter period has a smaller margin,
# which other load on the host can use up.
TTL_S, GRACE_S = (6 if IS_SLOW else 2), 2
# The result of a cell that has checked nothing, because a short TTL or time limit has expired before the job started.
NOT_STARTED = "the job's time was up before it started"

# Arguments: DIRECTORY MODE.  "works" writes timestamps and survives all that it can.  "handles" logs its signals.
WORKER = f"""
import _signal as s, os, sys, time
os.chdir(sys.argv[1])
log, stamp = (os.open(name, os.O_WRONLY | os.O_CREAT, 0o644) for name in ("log", "stamp"))
mode = sys.argv[2]
caught = {{int(n) for n in {list(map(int, CATCHABLE))}}} - {{s.SIGCHLD, s.SIGCONT, s.SIGTSTP, s.SIGTTIN, s.SIGTTOU}}
caught = {{{int(FINISH)}}} | (set() if mode == "dies" else caught | ({{s.SIGTSTP}} if mode == "works" else set()))
s.signal(s.SIGINT, s.SIG_DFL)
s.pthread_sigmask(s.SIG_BLOCK, caught)
if {IS_SLOW} and mode == "handles":  # Without wchan, only a handler shows run that the command accepts a signal.
    for number in caught:
        s.signal(number, print)
os.write(log, b"%d\\n" % os.getpid())
while mode == "works":
    os.pwrite(stamp, b"%20d" % time.monotonic_ns(), 0)
    time.sleep(0.02)
while (number := s.sigwaitinfo(caught).si_signo) != {int(FINISH)}:
    os.write(log, b"%d\\n" % number)
sys.exit(7)
"""

JOBS = {
    "plain": "{worker}",
    "script": "bash -c '{worker}; touch {directory}/next'",
    "timeout": "bash -c 'timeout 600 {worker}; touch {directory}/next'",
    "setsid": "bash -c 'setsid --wait {worker}; touch {directory}/next'",
    "su": "su -s /bin/sh nobody -c 'exec {worker}'",
    "sudo": "sudo {worker}",
    "pipeline": "bash -c '{worker} | cat'",
    "trap": "bash -c 'trap \"echo >>{directory}/trap\" HUP INT QUIT TERM USR1; {worker}; touch {directory}/next'",
    "nested": "{run} {lock}.inner -- {worker}",
}


class Site:
    """Set up before the cells' processes are forked."""

    @classmethod
    def create(cls, t):
        cls.directory = Path(t.directory)
        cls.program = t.arguments[0] if t.arguments else shutil.copy(t.program("holdfast"), t.directory)
        cls.directory.chmod(0o755)
        cls.cluster = cluster = t.cluster(1)
        cluster.start()
        cls.a, cls.b = (cluster.mount(name, options="session_ttl=10m,timeout=60s") for name in "ab")
        (cls.directory / "worker.py").write_text(WORKER)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "sudoers", "/etc/sudoers.d"], check=True)
        Path("/etc/sudoers.d/nobody").write_text("Defaults !fqdn\nnobody ALL=(ALL) NOPASSWD: ALL\n")


class Cell(Job):
    """One job of JOBS, under `holdfast run` with these options, or bare if they are None."""

    def __init__(self, row, mode, options, python=sys.executable, prefix="", **more):
        self.directory = Path(tempfile.mkdtemp(dir=Site.directory))
        self.directory.chmod(0o777)
        run, lock = f"{Site.program} run --timeout 60s {options or '--ttl 10m'}", Site.a.path(self.directory.name)
        line = JOBS[row].format(worker=f"{python} -IS {Site.directory}/worker.py {self.directory} {mode}",
                                directory=self.directory, run=run, lock=lock)
        super().__init__(shlex.split(line if options is None else f"{prefix} {run} {lock} -- {line}"),
                         user=NOBODY if row == "sudo" else 0, **more)
        self.worker = wait_for(lambda: self.log() or self.poll() is not None and [None])[0]

    def log(self):
        return [int(word) for word in read(self.directory / "log").split()]

    def cause(self, target, event):
        if target == "terminal":
            self.hang_up() if event == "hang-up" else self.type(KEYS[event][0])
        elif target in TREE_ORDERS:
            for pid in TREE_ORDERS[target](list(self.processes())):
                send(pid, event)
        else:
            send({"run": self.pid, "group": -self.pid}.get(target) or self.helper(target), event)


def fill_memory(cgroup):
    grow = f"open('{cgroup}/cgroup.procs', 'w').write('0'); data = [bytes([i]) * 2**20 for i in range(128)]"
    subprocess.Popen([sys.executable, "-IS", "-c", grow])
    wait_for(lambda: "under_oom 1" in read(cgroup / "memory.oom_control"))


def job_never_works_beside_the_next_holder(row, target, event, cgroup=None, option=""):
    cell = Cell(row, "works", f"{option} --ttl {TTL_S}s --grace {int(GRACE_S * 1000)}ms", cgroup=cgroup)
    granted_ns = []

    def take():
        with open(Site.b.path(cell.directory.name), "a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            granted_ns.append(time.monotonic_ns())

    try:
        # On an overloaded machine, a run with this short TTL can lose its lock before the event.
        if cell.worker is None:
            return NOT_STARTED if cell.status == 79 else f"the job did not start: {cell.status}"
        helpers = {status["Name"]: pid for pid, status in reversed(cell.processes().items())}
        taker = threading.Thread(target=take, daemon=True)
        taker.start()
        if cgroup:
            fill_memory(cgroup)
        elif target not in HELPERS:
            cell.cause(target, event)
        elif target in helpers:
            send(helpers[target], event)
        taker.join(2 * (TTL_S + GRACE_S))
        time.sleep(0.2)  # A surviving worker writes several timestamps.
    finally:
        cell.kill(spare=("run-guard",))
    wait_for(lambda: granted_ns)
    late_ns = int(read(cell.directory / "stamp") or 0) - granted_ns[0]
    return f"the job worked {late_ns / 1e6:.0f} ms after the next grant" if late_ns > 0 else None


def observe(row, mode, target, event, options):
    """Return what a user can see of a job after an event."""
    cell = Cell(row, mode, options, leads_session=event == "hang-up")
    seen = {}
    try:
        check(cell.worker is not None, f"the job did not start: {cell.status}")
        cell.settle()
        cell.cause(target, event)
        if event in KEYS:
            cell.wait_for_echo()
        elif options and (event == "hang-up" or target == "run" and event in TERMINATIONS):
            # run sleeps before it forwards this signal, so the job can look settled without it.
            wait_for(lambda: cell.log()[1:] or cell.worker not in cell.processes())
        cell.settle()
        if event == "Ctrl-Z":
            seen["suspended"] = cell.poll(), read(f"/proc/{cell.worker}/stat").rpartition(")")[2].split()[0]
            os.tcsetpgrp(cell.terminal, cell.pid)
            os.killpg(cell.pid, signal.SIGCONT)
            cell.settle()
        send(cell.worker, FINISH)
        wait_for(lambda: not cell.processes() and cell.poll() is not None)
    finally:
        cell.kill()
    if event != "hang-up":
        seen["terminal"] = termios.tcgetattr(cell.terminal)
    return dict(seen, signals=sorted(cell.log()[1:]), status=cell.status, traps=len(read(cell.directory / "trap")),
                next_step=(cell.directory / "next").exists())


def in_child(function, *arguments):
    """Call a function that needs a session of its own."""
    reader, writer = os.pipe()
    if os.fork() == 0:
        try:
            os.write(writer, repr(function(*arguments)).encode())
        except Exception as error:
            os.write(writer, repr({"error": repr(error)}).encode())
        os._exit(0)
    os.close(writer)
    with open(reader) as file:
        return ast.literal_eval(file.read())


def job_behaves_as_without_run(row, mode, target, event):
    bare, wrapped = (in_child(observe, row, mode, target, event, options) for options in (None, "--ttl 10m"))
    if "error" in bare:
        return bare["error"]
    number = KEYS[event][1] if event in KEYS else signal.SIGHUP if event == "hang-up" else event
    # After a hang-up, sudo 1.9.13 forwards SIGHUP to its monitor process, and exits with 1 if the monitor has already
    # exited.  Otherwise it dies of the signal, as its command has.
    if (row, mode, event, bare["status"]) == ("sudo", "dies", "hang-up", 1):
        bare["status"] = -signal.SIGHUP
    command_died = bare["status"] == -number
    if bare["status"] < 0 and number not in (signal.SIGINT, signal.SIGQUIT):
        bare["status"] = 128 - bare["status"]
    # holdfast-run(1): descendants also get a termination signal that is sent to run alone or ends the command.
    if number in TERMINATIONS and row not in ("plain", "nested") and (command_died or target == "run" or
                                                                      event == "hang-up"):
        if row == "su":  # It ignores SIGHUP, and replaces the others with SIGTERM.
            return None if mode == "dies" or wrapped.get("signals") else f"the step got no signal: {wrapped}"
        bare["signals"] = [number] if mode == "handles" else []
    if row in ("timeout", "su", "sudo") and "signals" in wrapped:  # These programs repeat signals themselves.
        bare["signals"], wrapped["signals"] = set(bare["signals"]), set(wrapped["signals"])
    differences = {key: (bare.get(key), value) for key, value in wrapped.items() if bare.get(key) != value}
    return f"without and with run: {differences}" if differences else None


def each_signal_arrives_once(row, target):
    """Repeat signals to catch races between run and its witness.  Real-time signals are queued, and never merge."""
    cell = Cell(row, "handles", "--ttl 10m")
    numbers = [signal.SIGRTMIN] * (20 if IS_SLOW else 200)
    numbers += [n for n in CATCHABLE if n not in (*STOPS, signal.SIGCHLD, signal.SIGCONT)]
    try:
        for i, number in enumerate(numbers):
            cell.cause(target, number)
            wait_for(lambda: len(cell.log()) > i + 1)
        cell.settle()
        return None if cell.log()[1:] == numbers else f"received {cell.log()[1:]}"
    finally:
        cell.kill()


def signal_to_each_process_arrives_once(row, order):
    cell = Cell(row, "handles", "--ttl 10m")
    numbers = [*TERMINATIONS, signal.SIGUSR1, signal.SIGUSR2]
    try:
        realtime(os.getpid())  # A sender that pauses between two processes sends two signals.
        for number in numbers:
            cell.settle()
            cell.cause(order, number)
        cell.settle()
        return None if cell.log()[1:] == numbers else f"received {cell.log()[1:]}"
    finally:
        cell.kill()


def signal_that_misses_the_command_is_forwarded(row):
    """`killall PATH` and `kill $(pgrep -P PID) PID` select run and its helpers."""
    cell = Cell(row, "handles", "--ttl 10m")
    try:
        cell.settle()
        pids = [pid for pid, status in cell.processes().items() if status["Name"] in HELPERS]
        subprocess.run(["sh", "-c", 'kill "$@"', "sh", *map(str, [*pids, cell.pid])], check=True)
        wait_for(lambda: signal.SIGTERM in cell.log()[1:])
        for pid in *map(cell.helper, HELPERS), cell.pid:  # As the shell that has started the job.
            send(pid, signal.SIGHUP)
        wait_for(lambda: signal.SIGHUP in cell.log()[1:])
    finally:
        cell.kill()


def memory_high_causes_a_warning(row, limit):
    """The limit is in the root of a substitute hierarchy, two levels above the group of run."""
    with tempfile.NamedTemporaryFile("w") as groups, tempfile.NamedTemporaryFile("r") as errors:
        print("0::/batch.slice/job.service", file=groups, flush=True)
        script = (f"mount -t tmpfs tmpfs /sys/fs/cgroup && echo {limit} >/sys/fs/cgroup/memory.high && "
                  f'mount --bind {groups.name} /proc/$$/cgroup && exec "$@" 2>{errors.name}')
        Cell(row, "handles", "--ttl 10m", prefix=f"unshare -m sh -c {shlex.quote(script)} sh").kill()
        text = errors.read()
    return None if ("MemoryMax=" in text) == (limit != "max") else f"run printed {text!r}"


def helpers_hide_the_command_line(row):
    cell = Cell(row, "handles", "--ttl 10m")
    try:
        cell.settle()
        lines = tuple(read(f"/proc/{cell.helper(name)}/cmdline").rstrip("\0") for name in HELPERS)
        return None if lines == HELPERS else f"the helpers' command lines are {lines}"
    finally:
        cell.kill()


def job_is_stopped_although_a_server_hangs(row, served, event):
    """The job's program or run's standard error is on a file system whose server is stopped."""
    export, shared = (Path(tempfile.mkdtemp(dir=Site.directory)) for _ in range(2))
    python = Path(sys.executable).resolve()
    (export / "python").touch()
    subprocess.run(["mount", "--bind", python, export / "python"], check=True)
    server = subprocess.Popen(["bindfs", "-f", "-o", "kernel_cache,attr_timeout=0", export, shared])
    wait_for((shared / "python").exists)
    (shared / "python").read_bytes()  # The worker must find all its pages in the cache.
    options = {"at-most": "--ttl 10m --at-most 5s", "stop": f"--ttl {2 * TTL_S}s"}.get(event, "--ttl 10m")
    how = {"python": f"env PYTHONHOME={sys.base_prefix} {shared}/python"} if served == "program" else {
        "prefix": f"""sh -c 'exec "$@" 2>{shared}/errors' sh"""}
    cell = Cell(row, "handles", options + " --grace 1s", **how)
    try:
        if cell.worker is None:  # On an overloaded machine, the time can be up before the event.
            return NOT_STARTED if cell.status in (79, 124) else f"the job did not start: {cell.status}"
        server.send_signal(signal.SIGSTOP)
        if event == "break":
            name = cell.directory.name
            Site.cluster.cli("break", name, "--token", str(Site.b.token(name)))
        elif event != "at-most":
            cell.cause("run", signal.SIGSTOP if event == "stop" else event)
        if event == signal.SIGTERM:
            wait_for("SIGTERM", 60, lambda: cell.log()[1:] == [event])
        else:  # A killed process frees its memory, and then waits to close its files.
            wait_for("SIGKILL", 60, lambda: "VmSize" not in status_of(cell.worker))
    finally:
        server.kill()
        cell.kill()
        subprocess.run(["umount", "--lazy", shared, export / "python"], check=True)


def backlog_of_group_signals_arrives_once(row):
    """A run that gets no CPU time falls behind by more signals than it reads at a time."""
    cell = Cell(row, "handles", "--ttl 10m")
    try:
        cell.settle()
        cell.cause("run", signal.SIGSTOP)
        for _ in range(150):
            cell.cause("group", signal.SIGRTMIN)
        cell.cause("run", signal.SIGCONT)
        cell.settle()
        cell.cause("run", signal.SIGRTMIN)
        cell.settle()
        return None if len(cell.log()[1:]) == 151 else f"received {len(cell.log()[1:])} of 151 signals"
    finally:
        cell.kill()


def exclusion_cells():
    """Every job gets the signals that cannot be caught, and the jobs share the others."""
    random, targets = rng("run_signals"), ("run", "group", *HELPERS)
    return [*((row, target, number) for row in JOBS for target in targets
              for number in (signal.SIGKILL, signal.SIGSTOP)),
            *((row, "run", number, None, "--service") for row in JOBS for number in (signal.SIGSTOP, signal.SIGTERM)),
            *((row, "terminal", key) for row in JOBS for key in ("Ctrl-C", "Ctrl-Z")),
            *((random.choice(list(JOBS)), target, number) for number in CATCHABLE
              for target in ("run", "group", random.choice(HELPERS)))]


def transparency_cells():
    events = [*(("terminal", key) for key in (*KEYS, "hang-up")),
              *((target, number) for target in ("run", "group") for number in (signal.SIGTERM, signal.SIGUSR1))]
    return [(row, mode, target, event) for row in JOBS for target, event in events for mode in ("handles", "dies")
            if (event, mode) != ("Ctrl-Z", "dies")]


@contextlib.contextmanager
def memory_cells():
    """Give each job a control group in which allocations beyond a limit wait, as with `docker --oom-kill-disable`."""
    own = re.search(r"^\d+:memory:(.*)$", read("/proc/self/cgroup"), re.M)
    parent = own and Path("/sys/fs/cgroup/memory" + own[1])
    if not parent or not os.access(parent, os.W_OK):
        print("the memory limit is not tested: it needs the memory controller of cgroup v1")
        yield []
        return
    groups = {row: Path(tempfile.mkdtemp(prefix="holdfast.", dir=parent)) for row in JOBS
              if row != "sudo"}  # holdfast-run(1) excludes a job that can be neither signaled nor kept.
    try:
        for group in groups.values():
            for key, value in (("limit_in_bytes", "48M"), ("swappiness", "0"), ("oom_control", "1")):
                (group / f"memory.{key}").write_text(value)
        yield [(row, "memory", "limit", group) for row, group in groups.items()]
    finally:
        for group in groups.values():
            wait_for(lambda: not read(group / "cgroup.procs"))
            group.rmdir()


def run_table(function, cells, n_processes):
    """Return the failures.  Jobs that did not start count only if they are more than a tenth of the table."""
    if IS_SLOW:
        rows = [[cell for cell in cells if cell[0] == row] for row in JOBS]
        cells, n_processes = [cell for row in rows if row for cell in rng(row).sample(row, 2)], 3
    found = failures(function, cells, n_processes)
    n_not_started = sum(line.endswith(NOT_STARTED) for line in found)
    print(f"{function.__name__}: {len(cells) - n_not_started} of {len(cells)} jobs started", flush=True)
    if n_not_started > math.ceil(len(cells) / 10):
        return found
    return [line for line in found if not line.endswith(NOT_STARTED)]


def main(t):
    t.need_root()
    t.need_fuse()
    if not shutil.which("sudo") or not shutil.which("bindfs"):
        raise Skip("needs sudo and bindfs; run tools/deps e2e")
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("needs its own mount and PID namespaces; use tests/cases")
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    Site.create(t)
    found = run_table(job_behaves_as_without_run, transparency_cells(), 12)
    found += run_table(each_signal_arrives_once, [(row, target) for row in ("plain", "nested")
                                                  for target in ("run", "group")], 4)
    found += failures(backlog_of_group_signals_arrives_once, [("plain",), ("nested",)], 2)
    found += failures(signal_to_each_process_arrives_once, [(row, order) for row in ("plain", "nested")
                                                            for order in TREE_ORDERS], 4)
    found += failures(signal_that_misses_the_command_is_forwarded, [("plain",), ("nested",)], 2)
    found += failures(memory_high_causes_a_warning, [("plain", "max"), ("plain", "1073741824")], 2)
    found += failures(helpers_hide_the_command_line, [("plain",)], 1)
    found += run_table(job_is_stopped_although_a_server_hangs, [
        (row, served, event) for row in ("plain", "script") for served in ("program", "standard error")
        for event in ("at-most", "break", "stop", signal.SIGTERM)], 16)
    with memory_cells() as cells:
        found += run_table(job_never_works_beside_the_next_holder, cells + exclusion_cells(), 36)
    check(not found, "\n".join(["", *found]))


if __name__ == "__main__":
    run_case(main)
