"""Services that share a cluster.  Each is a process of its own user, on a host with a mount and a gateway."""
import contextlib
import http.client
import json
import multiprocessing
import os
import signal
import subprocess
import threading
import time
import traceback

from cluster import Failed, check, wait_for
from gateway import Answer
from gateway_logins import PASSWORD, basic

STEP_S = 180  # Only detects a hang.
LOOP_S, LOOP_CALLS = 300, 1000000  # A loop ends by itself even if its test has died.
SLOW_DOWN = "slow down"
CROWD = 1024  # Another user holds the locks crowd/0, crowd/1 and so on.
DESCRIPTORS = 1024  # Of a mount or gateway.  Its limits on connections follow from this number.
DAY_S = 86400
LONG_NOTE = "n" * 256


def long_name(number):
    """A long name takes more of a node's memory, so a leak reaches its quota with fewer requests."""
    return f"{number:0250}"


class User:
    """A uid on a host, and a login at that host's gateway."""

    def __init__(self, host, uid):
        self.host, self.uid = host, uid
        self.login = f"service{uid}"
        self.directory = f"{host.name}-{uid}"  # For the user's own locks.
        self.address = f"127.1.{uid >> 8}.{uid & 255}"  # The gateway counts wrong passwords by address.

    def path(self, *names):
        return self.host.mount.path(self.directory, *names)

    def name(self, *names):
        return "/".join((self.directory, *names))

    def start_holdfast(self, *words, timeout="60s", **options):
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options}
        argv = [self.host.program, "--mount", self.host.mount.dir, "--timeout", timeout, *words]
        return subprocess.Popen(argv, text=True, **options)

    def holdfast(self, *words, status=0):
        """Run a command through the mount's socket, check its exit status and return its output."""
        process = self.start_holdfast(*words)
        output, errors = process.communicate(timeout=STEP_S)
        check(process.returncode == status, f"holdfast {words[0]}: exit status {process.returncode}: {errors}")
        return output

    def connect(self):
        gateway = self.host.gateway
        return http.client.HTTPConnection(gateway.host, gateway.port, STEP_S, (self.address, 0))

    def send(self, connection, path, body=None, password=PASSWORD):
        """Send a request, and return the response without reading its body."""
        data = None if body is None else json.dumps(body).encode()
        connection.request("GET" if body is None else "POST", path, data, basic(self.login, password))
        return connection.getresponse()

    def call(self, connection, path, body=None, status=(200,), password=PASSWORD):
        response = self.send(connection, path, body, password)
        answer = Answer(response.status, dict(response.getheaders()), response.read())
        check(answer.status in status, f"{self.login}: {path}: {answer}")
        return answer


class Service:
    """Runs the generator `program(user)` in a child process.  The program advances only in step()."""

    def __init__(self, program, user):
        self.title = f"{program.__module__}.{program.__name__} of uid {user.uid} on {user.host.name}"
        os.makedirs(user.path(), exist_ok=True)
        os.chown(user.path(), user.uid, user.uid)
        self.pipe, theirs = multiprocessing.Pipe()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                self.pipe.close()
                serve(theirs, program, user)
            finally:
                os._exit(0)
        theirs.close()
        os.setpgid(self.pid, self.pid)

    def step(self, argument=None):
        """Run the program up to its next `yield`, and return that value."""
        self.pipe.send(argument)
        check(self.pipe.poll(STEP_S), f"{self.title} hangs")
        failure, value = self.pipe.recv()
        check(failure is None, f"{self.title}: {failure}")
        return value

    def stop(self):
        """Terminate all processes of the service, as a service manager does."""
        def has_exited():
            try:
                os.killpg(self.pid, 0)
            except ProcessLookupError:
                return True
            return False

        if not self.pipe.closed:
            self.pipe.close()
            os.killpg(self.pid, signal.SIGTERM)
            os.killpg(self.pid, signal.SIGCONT)
            os.waitpid(self.pid, 0)
            wait_for(f"the processes of {self.title} to exit", STEP_S, has_exited)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


def serve(pipe, program, user):
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.setgroups([])
    os.setresgid(user.uid, user.uid, user.uid)
    os.setresuid(user.uid, user.uid, user.uid)
    steps = program(user)
    with contextlib.suppress(EOFError):
        while True:
            argument = pipe.recv()
            try:
                pipe.send((None, steps.send(argument)))
            except Exception:
                pipe.send((traceback.format_exc(), None))


def loop(n_threads, n_calls, make_call):
    """The steps of a program whose threads each repeat the call that `make_call()` returns, without a pause.

    Each step waits for `n_calls` further calls, which proves that the loop still runs, and yields the total.
    After step(SLOW_DOWN), each thread pauses between its calls."""
    failures, counts, is_slow = [], [0] * n_threads, threading.Event()
    end = time.monotonic() + LOOP_S

    def repeat(index):
        try:
            call = make_call()
            while sum(counts) < LOOP_CALLS and time.monotonic() < end:
                call()
                counts[index] += 1
                if is_slow.is_set():
                    time.sleep(n_threads / 4)
            raise Failed("the loop has reached its limit")
        except Exception:
            failures.append(traceback.format_exc())

    for index in range(n_threads):
        threading.Thread(target=repeat, args=(index,), daemon=True).start()
    order = None
    while True:
        wanted = sum(counts) + n_calls
        wait_for(f"{n_calls} calls", STEP_S, lambda: failures or sum(counts) >= wanted)
        check(not failures, "".join(failures[:1]))
        if order == SLOW_DOWN:
            is_slow.set()
        order = yield sum(counts)
