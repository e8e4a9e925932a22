"""A process that the kernel has locked while it waits for the mount stalls neither the daemon nor the supervisor.

Some kernels lock files of /proc/PID during the FLUSH of an exec.  Pipes mounted over them block on every kernel."""
import contextlib
import errno
import os
import re
import signal
import subprocess
import tempfile
import time

from blocking_calls import Call
from cluster import wait_for
from gate import COMMAND
from mountlib import is_blocked
from races import SHORT_SESSION, WINDOW_S, check_all, paused, paused_supervisor, racing, syscall
from stopping_jobs import Job, break_lock, seemingly_runnable

# seconds: 15
OPTIONS = None
MNT_DETACH = 2
LOCK_FD = 50
SIGNALS = "lost=TERM,grace=2s"

LOCK = "os.set_inheritable(flock('job'), True)"
# The FLUSH of this exec stores a file, so it lasts for as long as the gate holds commands.
EXEC = ("await_signal('idle', signal.SIGUSR1); os.open(path('stored'), os.O_CREAT | os.O_TRUNC | os.O_WRONLY); "
        "os.execvp('sleep', ['sleep', '600'])")
EXEC_IN_CHILD = f"{LOCK}; start({EXEC!r})"
WRITE = """
await_signal('writer', signal.SIGUSR1)
try:
    os.write(opened('job'), b'stale')
    report('result-0')
except OSError as e:
    report(f'result-{e.errno}')
"""


@contextlib.contextmanager
def locked_files(thread):
    """Make reads of a thread's stat, syscall and wchan files block."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        os.mkfifo(pipe := f"{directory}/pipe")
        stack.callback(os.close, os.open(pipe, os.O_RDWR))
        for path in filter(os.path.exists, (f"/proc/{thread}/{name}" for name in ("stat", "syscall", "wchan"))):
            subprocess.run(["mount", "--bind", pipe, path], check=True)
            stack.callback(unmount, path)
        yield


def unmount(path):
    with contextlib.suppress(FileNotFoundError):  # The thread has exited.
        syscall("umount2", path, MNT_DETACH)


@contextlib.contextmanager
def held_in_exec(job):
    """Keep the process that runs EXEC waiting for its FLUSH."""
    pid = job.pid("idle")
    job.race.gate.hold(COMMAND)
    try:
        job.proceed()
        # is_blocked() reads a file that the exec may have locked.
        wait_for("the FLUSH", 60, lambda: any(b"stored" in frame for *_, frame in job.race.gate.requests))
        with locked_files(pid):
            yield
    finally:
        job.race.gate.deliver()


def lose(job):
    job.race.break_lock(job.host, "job")
    job.wait_lost("job")


def check_serves(mount):
    call = Call(os.statvfs, mount.dir)
    wait_for("a reply from the mount", 60, lambda: not call.is_alive())
    call.returned()


def crash(mount):
    mount.kill_daemon()


def upgrade(mount):
    mount.process.signal(signal.SIGUSR2)


def restart(mount, action):
    """Replace the daemon, and check that its first successor serves."""
    action(mount)
    wait_for("the next daemon", 60, lambda: "mount resumed" in mount.process.text())
    check_serves(mount)
    assert re.findall(r"restarts=(\d+)", mount.process.text())[-1] == "1"


def test_restart_with_a_lost_lock_keeps_the_other_locks():
    def check(action):
        with racing() as race, Job(race, f"{EXEC_IN_CHILD}; stay('holder')") as job, \
                Job(race, "flock('job'); stay('holder')") as other:
            job.pid("holder")
            other.pid("holder")
            lose(job)
            wait_for(lambda: job.token("job") is None)
            with held_in_exec(job):
                restart(race.mounts[0], action)
            assert other.token("job") and not other.n_losses("job")

    check_all(check, [(crash,), (upgrade,)])


def test_lost_lock_of_a_parent_in_exec_fences_its_child():
    with racing() as race, Job(race, f"{LOCK}; start({WRITE!r}); {EXEC}") as job:
        job.pid("idle")
        writer = job.pid("writer")
        lose(job)
        with held_in_exec(job):
            restart(race.mounts[0], crash)  # The next daemon has not cached the parent.
            os.kill(writer, signal.SIGUSR1)
            wait_for("the write to be refused", 60, lambda: f"result-{errno.ESTALE}" in job.pids())


def test_loss_of_a_holder_with_many_threads_does_not_stall_the_daemon():
    threads = "import _thread; [_thread.start_new_thread(time.sleep, (600,)) for _ in range(300)]"
    child = "await_signal('idle', signal.SIGUSR1); os.execvp('true', ['true'])"
    lock = f"fd = flock('job'); os.dup2(fd, {LOCK_FD}, inheritable=False); os.close(fd)"
    with racing() as race, Job(race, f"{lock}; start({child!r}); {threads}; stay('holder')") as job:
        mount = race.mounts[0]
        daemon = mount.daemon()
        newest = max(map(int, os.listdir(f"/proc/{job.pid('holder')}/task")))  # The search examines it first.
        descriptors = f"/proc/{job.pid('idle')}/fdinfo"
        with locked_files(newest), locked_files(job.pid("idle")):
            # The daemon finds the loss first, while the FLUSH is still unread.
            with paused_supervisor(mount), paused(daemon):
                break_lock(job, "job")
                time.sleep(WINDOW_S)
                job.proceed()
                wait_for("the FLUSH", 60, lambda: not os.path.exists(f"{descriptors}/{LOCK_FD}"))
            job.wait_lost("job")
            check_serves(mount)
        assert mount.daemon() == daemon


def test_daemon_stops_a_job_that_is_in_exec():
    def check(code):
        with racing(SIGNALS, "") as race, Job(race, code) as job:
            daemon = race.mounts[0].daemon()
            job.pid("holder")
            with held_in_exec(job):
                lose(job)
                job.wait_signaled("holder")
                job.wait_signaled("idle")
                check_serves(race.mounts[0])
            assert race.mounts[0].daemon() == daemon

    without_descriptor = f"os.closerange(3, 64); {EXEC}"
    check_all(check, [(f"{LOCK}; report('holder'); {EXEC}",),
                      (f"{LOCK}; start({without_descriptor!r}); stay('holder')",)])


def test_supervisor_stops_a_job_that_is_in_exec():
    with racing(f"{SIGNALS},{SHORT_SESSION}", "") as race, Job(race, f"{LOCK}; {EXEC}") as job:
        daemon = race.mounts[0].daemon()
        with held_in_exec(job), seemingly_runnable(daemon), paused(daemon):
            job.wait_signaled("idle")


def test_supervisor_finds_the_descriptor_of_a_process_whose_epoll_call_waits():
    # The child is older than the lock, so only its descriptor makes it a member of the job.
    child = "import select; e = select.epoll(); await_signal('idle', signal.SIGUSR1); e.register(fd); time.sleep(600)"
    code = f"fd = opened('job'); start({child!r}); fcntl.flock(fd, fcntl.LOCK_EX); stay('holder')"
    with racing(f"{SIGNALS},{SHORT_SESSION}", "") as race, Job(race, code) as job:
        job.pid("holder")
        job.pid("idle")
        daemon = race.mounts[0].daemon()
        check_serves(race.mounts[0])  # The daemon has saved its earlier turns when it replies.
        with seemingly_runnable(daemon), paused(daemon):
            job.proceed()
            wait_for("the POLL", 60, lambda: is_blocked(job.pid("idle")))
            job.wait_signaled("holder")
            job.wait_signaled("idle")
