"""`lost=` reaches the members of a job in common scripts, and no other process."""
import contextlib
import fcntl
import itertools
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import wait_for
from daemon_crash import kill
from mountlib import is_running
from races import SHORT_SESSION, WINDOW_S, check_all, racing

# seconds: 30
OPTIONS = None
# `sh idle NAME` records its pid as NAME, and sleeps.
IDLE = 'echo $$ >"$1.new"; mv "$1.new" "$1.pid"; exec sleep 600'
PYTHON = sys.executable + """ -c 'import fcntl, os, subprocess, threading, time
fd = os.open(os.environ["LOCK"], os.O_CREAT | os.O_RDWR)
def start(name, *fds): subprocess.Popen(["sh", "idle", name], pass_fds=fds)
%s'"""
# Processes whose name starts with "job" must get the signal.
SHAPES = {
    "command": ('flock "$LOCK" sh idle job', "job"),
    "pipeline": ('flock "$LOCK" sh -c "sh idle job1 | sh idle job2"', "job1 job2"),
    "closed": ('flock --close "$LOCK" sh idle job', "job"),
    "orphan": ('flock "$LOCK" sh -c "(setsid sh idle job &)"; sh idle other', "job other"),
    "orphan of a live holder": ('flock "$LOCK" sh -c "(setsid sh idle job1 &); sh idle job2"', "job1 job2"),
    "shell": ('(sh idle other & exec 9>"$LOCK"; flock 9; sh idle job1 9>&- & exec sh idle job2)', "job1 job2 other"),
    "separate open": ('(exec 9>"$LOCK"; sh idle other & exec flock -F "$LOCK" sh idle job 9>&-)',
                      "job other"),
    "parent with the file": ('(exec 9>"$LOCK"; flock "$LOCK" sh -c "sh idle job &" 9>&-; exec sh idle other)',
                             "job other"),
    "other mount": ('flock "$LOCK" sh -c \'sh idle job & sh idle other 3<"$SAME" &\'', "job other"),
    "fcntl": (PYTHON % 'start("other"); fcntl.lockf(fd, fcntl.LOCK_EX); start("job"); time.sleep(600)',
              "job other"),
    "handed over": (PYTHON % 'fcntl.flock(fd, fcntl.LOCK_EX); start("job", fd); os.close(fd)' + "; sh idle other",
                    "job other"),
    "thread": (PYTHON % 'fcntl.flock(fd, fcntl.LOCK_EX)\n'
               'threading.Thread(target=lambda: start("job", fd) or time.sleep(600)).start()', "job"),
    "lease": ('(sh idle other & set -C; exec 9>"$LOCK"; sh idle job1 9>&- & exec sh idle job2)', "job1 job2 other"),
    "daemon's lease": ('(set -C; exec 9>"$LOCK"; setsid sh idle job &); sh idle other', "job other"),
    "helper's lease": ('( (set -C; : >"$LOCK"); exec sh idle job)', "job"),
}
if os.path.exists("/proc/sys/kernel/ns_last_pid"):  # Such a kernel has kcmp(2), which tells opens of one mode apart.
    SHAPES["separate open for reading"] = (
        '(touch "$LOCK"; exec 9<"$LOCK"; sh idle other & exec flock -F "$LOCK" sh idle job 9<&-)', "job other")


def state(pid):
    return Path(f"/proc/{pid}/status").read_text().partition("State:\t")[2][0]


class Script(contextlib.ExitStack):
    """A command below a parent that must survive."""

    def __init__(self, race, command, names):
        super().__init__()
        self.host, other = race.hosts()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        (self.directory / "idle").write_text(IDLE)
        self.parent = subprocess.Popen(["sh", "-c", command + "\nexec sleep 600"], cwd=self.directory,
                                       env=dict(os.environ, LOCK=self.host.path("job"), SAME=other.path("job")),
                                       start_new_session=True, stderr=subprocess.DEVNULL)
        self.callback(self.stop)
        self.pids = {}
        for name in names.split():
            self.wait_for(name)

    def wait_for(self, name):
        path = self.directory / f"{name}.pid"
        wait_for(path.exists)
        pid = self.pids[name] = int(path.read_text())
        wait_for(lambda: Path(f"/proc/{pid}/comm").read_text() == "sleep\n" and state(pid) == "S")

    def stop(self):
        for pid in -self.parent.pid, *self.pids.values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.parent.wait()

    def check_job_ended(self):
        wait_for(lambda: not any(is_running(pid) for name, pid in self.pids.items() if name.startswith("job")))
        time.sleep(WINDOW_S)
        assert self.parent.poll() is None, "the parent was signaled"
        assert "other" not in self.pids or is_running(self.pids["other"]), "a bystander was signaled"


def test_break_signals_exactly_the_job():
    def check(shape, crashes):
        with Script(race, *SHAPES[shape]) as script:
            if crashes:
                kill(race.mounts[0])
            race.break_lock(script.host, "job")
            script.check_job_ended()

    for options, crashes in ("lost=TERM", False), ("lost=KILL,files", True):
        with racing(options) as race:
            check_all(check, itertools.product(SHAPES, [crashes]))


def test_partition_and_unmount_signal_exactly_the_job():
    for fault in lambda: race.gate.partition(), lambda: race.mounts[0].process.shut_down():
        with racing(f"lost=TERM,{SHORT_SESSION}", "") as race, contextlib.ExitStack() as stack:
            scripts = {shape: stack.enter_context(Script(race, *SHAPES[shape]))
                       for shape in ("command", "orphan", "shell", "fcntl")}
            fault()
            check_all(lambda shape: scripts[shape].check_job_ended(), zip(scripts))


def test_supervisor_signals_the_job_when_no_daemon_survives():
    with racing("lost=TERM,autorenew", "") as race, contextlib.ExitStack() as stack:
        m = race.mounts[0]
        scripts = {shape: stack.enter_context(Script(race, *SHAPES[shape]))
                   for shape in ("command", "orphan", "shell", "lease")}
        end = time.monotonic() + 120
        while m.process.alive():
            assert time.monotonic() < end, "the supervisor does not give up"
            with contextlib.suppress(OSError):
                if pid := m.daemon():
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.005)
        check_all(lambda shape: scripts[shape].check_job_ended(), zip(scripts))


def test_signal_for_a_second_lease_does_not_pass_to_the_parent():
    def check(restart):
        with Script(race, '(set -C; : >"$LOCK"; : >"$LOCK.2"; exec sh idle job)', "job") as script:
            race.break_lock(script.host, "job")
            script.check_job_ended()
            before = m.daemon()
            if restart:
                os.kill(before if restart == signal.SIGKILL else m.process.pid, restart)
                wait_for(lambda: not is_running(before))
            race.break_lock(script.host, "job.2")
            wait_for(lambda: script.host.lock_name("job.2") in Path(m.base, "mount.log").read_text())
            script.check_job_ended()

    with racing("lost=TERM") as race:
        m = race.mounts[0]
        check_all(check, zip((None, signal.SIGKILL, signal.SIGUSR2)))


def test_process_that_starts_during_the_grace_period_is_killed_at_its_end():
    command = """flock "$LOCK" sh -c 'trap "sh idle job2 & exit" TERM; sh idle job1 & wait'"""
    with racing("lost=TERM,grace=8s") as race, Script(race, command, "job1") as script:
        race.break_lock(script.host, "job")
        script.wait_for("job2")
        script.check_job_ended()


def test_loss_reads_nothing_about_unrelated_threads():
    def count_reads():
        return int(Path(f"/proc/{race.mounts[0].daemon()}/io").read_text().split("syscr:")[1].split()[0])

    threads = "for _ in range(500): threading.Thread(target=time.sleep, args=(600,)).start()\nstart(\"other\")"
    with racing("lost=KILL") as race, Script(race, PYTHON % threads, "other"), \
            Script(race, *SHAPES["command"]) as script:
        a, b = race.hosts()
        held = b.flock("busy")
        # A request in progress makes the mount look for blocked threads.
        waiter = race.queue(fcntl.flock, a.open("busy", os.O_RDONLY), fcntl.LOCK_EX)
        before = count_reads()
        race.break_lock(script.host, "job")
        script.check_job_ended()
        assert count_reads() - before < 300
        fcntl.flock(held, fcntl.LOCK_UN)
        waiter.returned()
