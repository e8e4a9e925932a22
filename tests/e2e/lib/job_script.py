"""`python3 job_script.py DIRECTORY LOG CODE` runs CODE with the functions below, for stopping_jobs.Job.

Lock names are relative to DIRECTORY.  A process appends "NAME PID" to LOG when it is ready."""
import fcntl
import os
import signal
import sys
import termios
import time

PR_SET_CHILD_SUBREAPER = 36


def path(name):
    return os.path.join(sys.argv[1], name)


def opened(name):
    return os.open(path(name), os.O_CREAT | os.O_RDWR)


def flock(name, call=fcntl.flock):
    fd = opened(name)
    call(fd, fcntl.LOCK_EX)
    return fd


def lockf(name):
    return flock(name, fcntl.lockf)


def lease(name, command=""):
    fd = os.open(path(name), os.O_CREAT | os.O_EXCL | os.O_RDWR)
    if command:
        os.write(fd, command.encode() + b"\n")
    return fd


def renew(name, by_token=False):
    token = os.getxattr(path(name), "user.holdfast.token").decode() if by_token else ""
    with open(path(name), "w") as f:
        print(f"renew {token}".strip(), file=f)


def open_terminal():
    fcntl.ioctl(os.openpty()[1], termios.TIOCSCTTY, 0)


def adopt_orphans():
    """Keep init from reaping an orphan, whose exit status Linux before 6.15 would then no longer report."""
    import ctypes  # The import is slow, and few jobs need it.
    assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1) == 0


def report(name):
    with open(sys.argv[2], "a") as log:
        log.write(f"{name} {os.getpid()}\n")


def stay(name):
    """Sleep.  SIGTERM stays pending, so the test sees it even if this process gets no CPU."""
    report(name)
    time.sleep(600)


def await_signal(name, number=signal.SIGTERM):
    report(name)
    signal.sigwait([number])


def start(code):
    pid = os.fork()
    if pid == 0:
        exec(code, globals())
        os._exit(0)
    return pid


def worker(name="worker"):
    """Start a child that has no descriptor of a lock and outlives SIGTERM."""
    start(f"os.closerange(3, 64); stay({name!r})")


def step(code, reaps=False):
    """Run code in a child.  By default the child remains a zombie, whose exit status every kernel reports."""
    os.waitid(os.P_PID, start(code), os.WEXITED | (0 if reaps else os.WNOWAIT))


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGUSR1])
    exec(sys.argv[3])
    os._exit(0)
