"""Steps of races between two mounts, which tests/e2e/fs/races.py sets up."""
import fcntl
import os
import subprocess

from cluster import wait_for
from gate import COMMAND
from races import attempt, outcome

# Each script runs the lines of its input under the lock of "data", and prints their exit statuses.
LOOP = 'echo 0; while read -r line; do eval "$line"; echo $?; done'


def before_each_command(race, thread, action):
    """Run an action before each of the first commands of a call that start_held() has started."""
    for _ in range(4):
        wait_for(lambda: race.gate.held_requests() or not thread.is_alive())
        if not thread.is_alive():
            break
        action()
        race.gate.deliver(COMMAND)
    race.gate.deliver()


def break_lease_during_flock(race, host, name, fd):
    """Return the results of the flock call, and of an fsync and a write after it."""
    thread = race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    race.break_lock(host, name)
    race.gate.release()
    return outcome(thread), attempt(os.fsync, fd), attempt(os.write, fd, b"text")


class Shell:
    def __init__(self, host, script=LOOP):
        self.process = subprocess.Popen(["bash", "-c", f"cd {host.path()}; {script}"], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        assert self.succeeded()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.communicate(timeout=60)

    def send(self, line):
        print(line, file=self.process.stdin, flush=True)

    def succeeded(self):
        return int(self.process.stdout.readline()) == 0

    def run(self, line):
        self.send(line)
        return self.succeeded()


def hosts_with_files(race):
    a, b = race.hosts()
    b.write("data", b"start")
    b.write("new", b"new")
    return a, b


def lose(race, host, name):
    """Break a lock, and wait until its mount knows, without a call on the mount."""
    race.break_lock(host, name)
    wait_for(lambda: f'lost" path="{host.lock_name(name)}"' in race.mounts[0].process.text())
