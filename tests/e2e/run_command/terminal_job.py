"""Runs a job on a pseudo-terminal as an interactive shell does, and observes it from outside."""
import contextlib
import ctypes
import fcntl
import os
import select
import signal
import tempfile
import termios
import time
import traceback

from cluster import wait_for

PR_SET_CHILD_SUBREAPER = 36
HELPERS = ("run-guard", "run-witness")


def read(path):
    with contextlib.suppress(OSError), open(path, errors="replace") as file:
        return file.read()
    return ""


def status_of(pid):
    return dict(line.split(":\t", 1) for line in read(f"/proc/{pid}/status").splitlines() if ":\t" in line)


def descendants(pid):
    """Return the descendants of a process, parents first."""
    if os.path.exists("/proc/thread-self/children"):
        children = [int(word) for word in read(f"/proc/{pid}/task/{pid}/children").split()]
    else:
        children = [int(name) for name in os.listdir("/proc") if name.isdigit()
                    and read(f"/proc/{name}/stat").rpartition(")")[2].split()[1:2] == [str(pid)]]
    return children + [other for child in children for other in descendants(child)]


def send(pid, number):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


class Job:
    """The caller becomes the leader of a new session, unless the job is to lead it, as under `ssh -t`."""

    def __init__(self, argv, user=0, leads_session=False, cgroup=None):
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)
        self.keyboard, self.terminal = os.openpty()
        self.status = None  # None while the job runs, "stopped", or a value of Popen.returncode.
        if not leads_session:
            self.lead_session()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                self.become_job(argv, user, leads_session, cgroup)
            finally:
                traceback.print_exc()
                os._exit(127)

    def lead_session(self):
        os.setsid()
        fcntl.ioctl(self.terminal, termios.TIOCSCTTY, 0)

    def become_job(self, argv, user, leads_session, cgroup):
        if leads_session:
            self.lead_session()
        else:
            os.setpgid(0, 0)
            os.tcsetpgrp(self.terminal, os.getpid())
        for fd in range(3):
            os.dup2(self.terminal, fd)
        for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
            signal.signal(number, signal.SIG_DFL)
        if cgroup:
            (cgroup / "cgroup.procs").write_text("0")
        os.setgid(user)
        os.setuid(user)
        os.execvp(argv[0], argv)

    def type(self, key):
        os.write(self.keyboard, key)

    def wait_for_echo(self):
        """Wait until a typed control key has taken effect.  A kernel thread handles it, which settle() cannot see."""
        wait_for(lambda: self.poll() is not None or
                 select.select([self.keyboard], [], [], 0)[0] and b"^" in os.read(self.keyboard, 4096))

    def hang_up(self):
        os.close(self.keyboard)

    def poll(self):
        """Reap the job and its orphans, and return the job's status."""
        with contextlib.suppress(ChildProcessError):
            while (result := os.waitpid(-1, os.WNOHANG | os.WUNTRACED | os.WCONTINUED))[0] != 0:
                if result[0] == self.pid:
                    self.status = ("stopped" if os.WIFSTOPPED(result[1]) else None if os.WIFCONTINUED(result[1])
                                   else os.waitstatus_to_exitcode(result[1]))
        return self.status

    def processes(self):
        self.poll()
        return {pid: status for pid in descendants(os.getpid()) if (status := status_of(pid))}

    def helper(self, name):
        """Return the process of this name that belongs to the outermost `holdfast run`."""
        return wait_for(lambda: next((pid for pid, status in self.processes().items()
                                      if status["Name"] == name and int(status["PPid"]) == self.pid), None))

    def settle(self):
        """Wait until all processes sleep, and none has run between two looks."""
        def look():
            return {pid: (s["State"][0], s["voluntary_ctxt_switches"], s["nonvoluntary_ctxt_switches"])
                    for pid, s in self.processes().items()}

        def is_settled():
            before = look()
            time.sleep(0.08)  # `holdfast run` holds a termination signal back for 50 ms.
            return before == look() and all(state in "STZ" for state, _, _ in before.values())

        wait_for(is_settled)

    def kill(self, spare=()):
        """Kill all processes, except those with a name in `spare`."""
        def are_gone():
            left = [pid for pid, s in self.processes().items() if s["Name"] not in spare and s["State"][0] != "Z"]
            for pid in left:
                send(pid, signal.SIGKILL)
            return not left

        wait_for(are_gone)


def report(function, cell, fd):
    try:
        result = function(*cell)
    except BaseException:
        result = traceback.format_exc()
    if result is not None:
        os.write(fd, f"{cell}: {result}\n".encode())


def failures(function, cells, n_processes):
    """Call function(*cell) for each cell in a process of its own.  Return the lines of all results but None."""
    waiting, running = list(reversed(cells)), {}
    with tempfile.TemporaryFile("w+") as results:
        fcntl.fcntl(results, fcntl.F_SETFL, os.O_APPEND)
        while waiting or running:
            if waiting and len(running) < n_processes:
                cell, pid = waiting.pop(), os.fork()
                if pid == 0:
                    report(function, cell, results.fileno())
                    os._exit(0)
                running[os.pidfd_open(pid)] = pid, cell
                continue
            for fd in select.select(list(running), [], [])[0]:
                pid, cell = running.pop(fd)
                os.close(fd)
                if status := os.waitpid(pid, 0)[1]:
                    os.write(results.fileno(), f"{cell}: ended with the wait status {status}\n".encode())
        results.seek(0)
        return results.read().splitlines()
