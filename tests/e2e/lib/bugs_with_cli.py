"""Programs for services.Service that misuse `holdfast run` and the other commands, through a mount's socket.

Each step yields how much has leaked or looped."""
import fcntl
import itertools
import os
import signal
import subprocess

from bugs_on_mount import cause_events
from cluster import check, wait_for
from services import CROWD, DESCRIPTORS, LONG_NOTE, long_name, loop

BATCH = 20
PATHS = 16  # Of one command.
DEPTH = 14  # The directories that fit between a user's directory and a lock.


def leak(amount, create):
    """Each call of create(number) leaks `amount`."""
    for count in itertools.count(BATCH, BATCH):
        for number in range(count - BATCH, count):
            create(number)
        yield count * amount


def leak_commands(user, words_of, first_line):
    """Start commands that never exit, until the mount refuses a connection.  A healthy copy has one connection."""
    def is_refused():
        return "per-user quota" in user.start_holdfast("ls", user.directory, timeout="300ms").communicate()[1]

    commands = []
    while room := DESCRIPTORS // 8 - 1 - len(commands):
        # Until a slow node responds, a starting command also connects to the other two.  Small batches also
        # keep the nodes responsive.
        # At their normal priority, so many processes can starve the mount until its watchdog restarts it.
        batch = [user.start_holdfast(*words_of(len(commands) + number), stderr=subprocess.STDOUT,
                                     preexec_fn=lambda: os.nice(10))
                 for number in range(max(1, min(8, room // 3)))]
        for command in batch:
            line = command.stdout.readline()
            check(first_line in line, f"the first line of a leaked command: {line}")
        commands += batch
    wait_for("a refusal that names the quota", 60, is_refused)
    yield len(commands)


def leases(user):
    """Run jobs with unique names, whose locks stay for a day."""
    def run(number):
        names = (user.name(long_name(number * PATHS + i)) for i in range(PATHS))
        user.holdfast("run", "--at-least", "1d", "--note", LONG_NOTE, *names, "--", "true")

    yield from leak(PATHS, run)


def waiters(user):
    """Start a job again and again, although the earlier ones still wait."""
    fcntl.flock(os.open(user.path("stuck"), os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
    yield from leak_commands(user, lambda _: ("run", "--ttl", "10m", user.path("stuck"), "--", "true"), "waiting")


def directories(user):
    def acquire(number):
        names = (user.name(f"{number}-{i}", *"d" * (DEPTH - 1), "job") for i in range(PATHS))
        user.holdfast("acquire", "--ttl", "1d", "--any", "--count", str(PATHS), *names)

    yield from leak(PATHS * DEPTH, acquire)


def sessions(user):
    """Run jobs that crash together with their `holdfast run`, which leaves its session for the whole TTL."""
    yield from leak(1, lambda number: user.holdfast("run", "--ttl", "1d", user.name(f"job{number}"), "--",
                                                    "sh", "-c", "kill -KILL $PPID", status=-signal.SIGKILL))


def watches(user):
    yield from leak_commands(user, lambda number: ("events", user.name(f"watched{number}")), "event=following")


def connections(user):
    """Run jobs that hang."""
    yield from leak_commands(user, lambda number: ("run", "--ttl", "10m", user.name(f"job{number}"), "--",
                                                   "sh", "-c", "echo started; exec cat"), "started")


def retries(user):
    yield from loop(4, 50, lambda: lambda: user.holdfast("run", "--wait", "0", "crowd/0", "--", "true", status=75))


def listings(user):
    yield from loop(4, 50, lambda: lambda: check(user.holdfast("ls", "crowd/").count("\n") > CROWD, "a short list"))


def history(user):
    yield from loop(4, 50, lambda: lambda: check("crowd/" in user.holdfast("history", "crowd"), "an empty history"))


def stops_reading(user):
    """Suspend `holdfast events`, as Ctrl-Z does, and continue to work.  The events exceed the mount's buffers."""
    commands = [user.start_holdfast("events", user.directory) for _ in range(4)]
    for command in commands:
        check("event=following" in command.stdout.readline(), "the command does not follow the events")
        command.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, command.pid, os.WSTOPPED)
    cause_events(user, 1 << 20)
    yield len(commands)
