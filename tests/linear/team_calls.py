"""The calls of the soak test's teams and of its buggy service.  Each call gets a new name, and returns its outcome."""
import base64
import errno
import fcntl
import http.client
import json
import os
import select
import socket
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

# Any other outcome is the text of an error that no fault explains.
OK = "ok"
HELD = "held"  # Another process of the team holds the batch lock.
LIMITED = "limited"  # A quota or a limit on connections has taken effect.
UNAVAILABLE = "unavailable"  # A timeout or a lost lock, which a fault can cause.

LIMIT_ERRORS = (errno.ENOSPC, errno.ENOLCK)
FAULT_ERRORS = (errno.ETIMEDOUT, errno.ESTALE, errno.EINTR)
# A lease that expires during a fault makes its release fail with `free` or `not-held`.
FAULT_PROBLEMS = ("no-majority", "busy", "no-users", "free", "not-held")
EXCLUSIVE = os.O_CREAT | os.O_EXCL | os.O_WRONLY
DAY_S = 86400
BATCH_HOLD_S = 0.1
BATCH_VALID_S = 2  # Shorter than every TTL, so a lease is certainly valid for this long after its request began.
Call = Callable[[str], str]


class Hold(NamedTuple):
    """An interval of the monotonic clock in which a process certainly held a lock."""
    name: str
    begin: float
    end: float


class Calls:
    """The holds of batch locks.  All processes of a team compete for one such lock, whose name changes each second."""

    def __init__(self) -> None:
        self.holds: list[Hold] = []

    @staticmethod
    def next_batch() -> tuple[str, float]:
        now = time.monotonic()
        return f"batch-{int(now)}", now

    def hold(self, name: str, requested: float) -> None:
        begin = time.monotonic()
        time.sleep(BATCH_HOLD_S)
        end = min(time.monotonic(), requested + BATCH_VALID_S)
        if begin < end:
            self.holds.append(Hold(name, begin, end))


def outcome_of(call: Call, name: str) -> str:
    try:
        return call(name)
    except (ConnectionError, TimeoutError, http.client.HTTPException):
        return UNAVAILABLE
    except OSError as error:
        return LIMITED if error.errno in LIMIT_ERRORS else UNAVAILABLE if error.errno in FAULT_ERRORS else str(error)


class MountCalls(Calls):
    def __init__(self, mount: str, team: str, program: str) -> None:
        super().__init__()
        self.mount, self.directory, self.program = mount, os.path.join(mount, team), program

    def lease(self, name: str) -> str:
        path = f"{self.directory}/{name}"
        os.close(os.open(path, EXCLUSIVE))
        try:
            os.unlink(path)
        except FileNotFoundError:
            return UNAVAILABLE  # The lease has expired during a fault.
        return OK

    def renewed_lease(self, name: str) -> str:
        with open(os.open(f"{self.directory}/{name}", EXCLUSIVE), "wb", buffering=0) as file:
            file.write(b"renew\n")
            file.write(b"release\n")
        return OK

    def abandoned_lease(self, name: str) -> str:
        with open(os.open(f"{self.directory}/{name}", EXCLUSIVE), "wb", buffering=0) as file:
            file.write(b"renew 200ms\n")
        return OK

    def batch(self, _: str) -> str:
        name, requested = self.next_batch()
        try:
            fd = os.open(f"{self.directory}/{name}", EXCLUSIVE)
        except FileExistsError:
            return HELD
        with open(fd, "wb", buffering=0) as file:
            self.hold(name, requested)
            file.write(b"release\n")  # Unlike the path, the descriptor cannot refer to a later holder's lease.
        return OK

    def flock(self, name: str) -> str:
        with open(f"{self.directory}/{name}", "ab", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
        return OK

    def wait_directory(self, name: str) -> str:
        try:
            os.close(os.open(f"{self.directory}/.wait=10s/{name}", os.O_RDWR))
        except BlockingIOError:
            return UNAVAILABLE  # No other client uses the name, so only a fault can exhaust the wait.
        return OK

    def run(self, name: str) -> str:
        done = subprocess.run([self.program, "--mount", self.mount, "--timeout", "3s", "run",
                               f"{self.directory}/{name}", "--", "true"],
                              capture_output=True, text=True, timeout=120, check=False)
        if done.returncode == 0:
            return OK
        if "quota" in done.stderr:
            return LIMITED
        is_fault = done.returncode in (os.EX_UNAVAILABLE, os.EX_TEMPFAIL, os.EX_PROTOCOL)
        return UNAVAILABLE if is_fault else f"exit status {done.returncode}: {done.stderr}"

    def leak_lease(self, name: str) -> str:
        with open(os.open(f"{self.directory}/{name}", EXCLUSIVE), "wb", buffering=0) as file:
            file.write(b"renew 1d\n")
        return OK

    def leak_flock(self, name: str) -> str:
        with open(f"{self.directory}/{name}", "ab", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            os.dup(file.fileno())
        return OK


def response_outcome(status: int, body: bytes, expected: int = 200) -> str:
    if status == expected:
        return OK
    problem = json.loads(body).get("type", "").rpartition(":")[2]
    if problem in ("limit", "rate"):
        return LIMITED
    return UNAVAILABLE if problem in FAULT_PROBLEMS else f"HTTP {status}: {body!r}"


class GatewayCalls(Calls):
    def __init__(self, address: str, team: str, login: str) -> None:
        super().__init__()
        self.address, self.team = address, team
        self.headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()}
        self.connection = self.connect()
        self.leaked: dict[int, socket.socket] = {}
        self.hangups = select.poll()

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.address, timeout=20)

    def post(self, verb: str, name: str, expected: int = 200, **fields: object) -> tuple[str, bytes]:
        body = json.dumps({"lock_id": f"{self.team}/{name}", "owner_id": name, **fields}).encode()
        try:
            self.connection.request("POST", "/locks/" + verb, body, self.headers)
            response = self.connection.getresponse()
            data = response.read()
        except (OSError, http.client.HTTPException):
            self.connection.close()  # The next request reconnects.
            raise
        return response_outcome(response.status, data, expected), data

    def cycle(self, name: str, acquire: dict[str, object], release: dict[str, object]) -> str:
        outcome, data = self.post("acquire", name, ttl=10, **acquire)
        return self.post("release", name, token=json.loads(data)["token"], **release)[0] if outcome == OK else outcome

    def lease(self, name: str) -> str:
        return self.cycle(name, {}, {})

    def batch(self, owner: str) -> str:
        name, requested = self.next_batch()
        outcome, data = self.post("acquire", name, ttl=10, owner_id=owner)
        if outcome != OK:
            return HELD if outcome.startswith("HTTP 409") else outcome
        self.hold(name, requested)
        return self.post("release", name, owner_id=owner, token=json.loads(data)["token"])[0]

    def subdirectory(self, name: str) -> str:
        return self.cycle(f"{name}/lock", {"wait": 5}, {"request_id": name})

    def job(self, name: str) -> str:
        return self.cycle(name, {"job": "scheduled"}, {"outcome": "succeeded", "run_time": 0.01})

    def leak_lease(self, name: str) -> str:
        return self.post("acquire", name, ttl=DAY_S)[0]

    def leak_wait(self, name: str) -> str:
        """Queue for a lock that is never released, and never poll the wait lease."""
        outcome = self.post("acquire", "stuck", ttl=DAY_S)[0]
        if outcome != OK:
            return outcome
        return self.post("acquire", "stuck", 409, ttl=60, owner_id=name, wait_id=name, ticket=1, wait_ttl=3600)[0]

    def get_and_leak(self, path: str) -> str:
        """Send a request on a new connection, and keep the connection open if the request succeeds."""
        connection = self.connect()
        connection.request("GET", path, headers=self.headers)
        copy = connection.sock.dup()  # http.client closes its own socket with the response.
        response = connection.getresponse()
        if response.status != 200:
            return response_outcome(response.status, response.read())
        self.leaked[copy.fileno()] = copy
        self.hangups.register(copy, select.POLLRDHUP)
        return OK

    def close_abandoned(self) -> bool:
        """Close the connections that the gateway has closed, so that this process never runs out of descriptors."""
        closed = self.hangups.poll(0)
        for fd, _ in closed:
            self.hangups.unregister(fd)
            self.leaked.pop(fd).close()
        return bool(closed)

    def leak_watch(self, name: str) -> str:
        return self.get_and_leak(f"/locks/{self.team}/{name}/events")

    def leak_connection(self, name: str) -> str:
        """The gateway does not refuse a connection at its limit.  It closes an idle one instead."""
        outcome = self.get_and_leak(f"/locks?prefix={self.team}/{name}/")
        return LIMITED if self.close_abandoned() and outcome == OK else outcome
