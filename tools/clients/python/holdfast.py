"""Client for the HTTP API of the Holdfast lock service.

    with holdfast.Client(url).lock("jobs/nightly", wait=60) as lock:
        work(fencing_token=lock.token)

A lock is a lease that a background thread renews.  Python cannot interrupt the work when the lease is lost, so long
work should call lock.check() or watch lock.lost.  Pass lock.token to the protected resource, because a paused process
can miss any notification.  All durations are in seconds.
"""
from __future__ import annotations

import base64
import contextlib
import http.client
import json
import logging
import math
import os
import random
import re
import socket
import ssl
import sys
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable, Sequence
from concurrent import futures
from typing import Any, NamedTuple

__all__ = ["Client", "Error", "Lock", "LockBusy", "LockLost", "Unavailable"]

_ATTEMPT = 5.0  # Longest time that one gateway may take to respond, in addition to a wait.
_PROBE = 2.0  # Interval and timeout of the readiness probes during a wait.
_CLEANUP = 1.0  # Time allowed for releasing a lock that is probably not held.
_RENEWAL = 10.0  # Longest interval between renewals, which bounds the time to notice a break.
_TICK = 0.25  # Timers stop during suspend, so the deadline is checked at least this often.


class Error(Exception):
    """Base class of the client's errors.  `status` is the HTTP status if a gateway rejected the request, else 0."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class LockBusy(Error):
    """The lock did not become available within `wait`."""


class LockLost(Error):
    """The lock was broken or could not be renewed in time.  Another client may hold it."""


class Unavailable(Error):
    """No gateway completed the request in time."""


def _now() -> float:
    """Read a monotonic clock that includes suspend, unlike time.monotonic() on Linux and macOS."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class _Response(NamedTuple):
    status: int
    body: dict[str, Any]
    retry_after: float
    sent: float
    retried: bool = False  # An earlier attempt may have taken effect.

    def detail(self) -> str:
        return str(self.body.get("detail") or f"unexpected response (HTTP {self.status}): check the gateway URL")

    def expiry(self, flag: str) -> float | None:
        """Return the end of the lease, or None unless the response is a valid grant or renewal."""
        ms = self.body.get("expires_from_request_ms")
        valid = self.status == 200 and self.body.get(flag) is True and isinstance(self.body.get("token"), int)
        return self.sent + ms / 1000 if valid and isinstance(ms, int) else None


def _parse_url(text: str) -> urllib.parse.SplitResult:
    if "@" in text:
        raise ValueError("invalid gateway URL: pass credentials as token or basic_auth, not in the URL")
    url = urllib.parse.urlsplit(text.strip().rstrip("/"))
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or re.search(r"[\s?#]", text.strip()):
        raise ValueError(f"invalid gateway URL {text!r}: expected http://HOST:PORT or https://HOST:PORT")
    return url


class Client:
    """A thread-safe client of one cluster.  It uses no proxy and follows no redirects.

    url:        A gateway URL, or several as a list or separated by commas.  The default is $HOLDFAST_URL.
    token:      A bearer token, or a function that returns one.  The function is called from a background thread,
                before the first request and whenever a gateway rejects the token.
    basic_auth: A user name and password, instead of a token.
    ca_file:    A PEM file with the CAs to trust instead of the system's.  It is reloaded if verification fails.
    timeout:    How long to retry an acquire (after its `wait`) or a release while the service is unavailable.
    """

    def __init__(self, url: str | Sequence[str] | None = None, *, token: str | Callable[[], str] | None = None,
                 basic_auth: tuple[str, str] | None = None, ca_file: str | os.PathLike[str] | None = None,
                 timeout: float = 15) -> None:
        url = os.environ.get("HOLDFAST_URL") if url is None else url
        if not url:
            raise ValueError("no gateway URL: pass one to Client or set HOLDFAST_URL")
        if token is not None and basic_auth is not None:
            raise ValueError("conflicting credentials: pass either token or basic_auth")
        if not 0 < timeout < math.inf:
            raise ValueError(f"invalid timeout {timeout!r}: expected a positive number of seconds")
        self._urls = [_parse_url(u) for u in (url.split(",") if isinstance(url, str) else url)]
        self._ca_file = None if ca_file is None else os.path.abspath(ca_file)
        self._tls = None
        if ca_file is not None or any(u.scheme == "https" for u in self._urls):
            self._tls = ssl.create_default_context(cafile=self._ca_file)
        self._token = token
        self._authorization = ""
        if basic_auth is not None:
            self._authorization = "Basic " + base64.b64encode(":".join(basic_auth).encode()).decode()
        self._timeout = timeout
        self._gateway = 0  # Index of the gateway to try first.
        self._wait_max = 3600.0  # Longest wait of one request; lowered if a gateway's --wait-max is smaller.

    def lock(self, name: str, *, ttl: float = 30, wait: float = 0, shared: bool = False, limit: int | None = None,
             note: str = "") -> Lock:
        """Acquire the lock `name` and return it.  Locks are not reentrant: each call is a new owner.

        ttl:    Length of the lease (at least 0.1).  The lock outlives a crashed holder by at most this long.
        wait:   How long to wait in the lock's queue.  math.inf waits indefinitely.
        shared: Take a shared lock instead of an exclusive one.
        limit:  Take one of this many semaphore slots.
        note:   Text that other clients see with the lock (at most 256 bytes).

        Raises LockBusy, Unavailable, or Error if the gateway rejects the request.
        """
        if not (0.1 <= ttl < math.inf and wait >= 0):
            raise ValueError(f"cannot acquire {name!r}: ttl must be at least 0.1 seconds and wait at least 0")
        # The owner is never reused, so a delayed request cannot affect a later lock.
        hold = {"lock_id": name, "owner_id": f"{socket.gethostname()[:24]}-{os.getpid()}-{uuid.uuid4().hex}"}
        request = {**hold, "ttl": ttl, "mode": "shared" if shared else "exclusive", "note": note}
        if limit is not None:
            request["limit"] = limit
        try:
            token, expiry = self._acquire(request, _now() + wait)
        except BaseException as error:
            if not (isinstance(error, Error) and error.status):
                with contextlib.suppress(Error):  # A request without a response may have been granted.
                    self._post("release", hold, _now() + _CLEANUP)
            raise
        return Lock(self, name, hold["owner_id"], token, ttl, expiry)

    def _acquire(self, request: dict[str, Any], wait_end: float) -> tuple[int, float]:
        failed = f"cannot acquire {request['lock_id']!r}"
        end = wait_end + self._timeout
        queue = False  # The first request does not wait, so a lost response is noticed quickly.
        while _now() < end:
            response = self._post("acquire", request, end, wait_end if queue else None)
            expiry = response.expiry("lock_acquired")
            if expiry is not None:
                if expiry - _now() >= request["ttl"] / 2:
                    return response.body["token"], expiry
                queue = False  # A long wait or a slow response used up the lease.  Acquiring again renews it.
            elif response.status != 409:
                raise Error(f"{failed}: {response.detail()}", response.status)
            elif _now() >= wait_end:
                holder = response.body.get("owner_id") or "another client"
                raise LockBusy(f"{failed}: {response.body.get('detail') or f'held by {holder}'}", 409)
            else:
                if queue:  # Some conflicts, such as a directory of that name, are reported without waiting.
                    time.sleep(max(0, min(0.5, wait_end - _now())))
                queue = True
        raise Unavailable(f"{failed}: each grant arrived with less than half of its lease left: use a longer ttl")

    def _post(self, operation: str, body: dict[str, Any], end: float, wait_end: float | None = None,
              stop: threading.Event | None = None) -> _Response:
        """Send a request to each gateway in turn, until one gives a final response or the time `end` is reached."""
        failed, cause = f"cannot {operation} {body['lock_id']!r}", "timed out"
        stop = stop or threading.Event()
        first, count = self._gateway, len(self._urls)
        failures = untrusted = 0
        refreshed = reloaded = False
        while (left := end - _now()) > 0 and not stop.is_set():
            index = (first + failures) % count
            url, pause = self._urls[index], random.uniform(0.05, 0.25)
            wait = 0 if wait_end is None else max(0, min(wait_end - _now(), self._wait_max))
            # One unresponsive gateway must leave time for the others.
            timeout = wait + min(_ATTEMPT, max(0.05, (left - wait) / max(2, count)))
            try:
                response = self._send(url, "/locks/" + operation, {**body, "wait": wait} if wait else body, timeout)
            except Error as error:
                raise Error(f"{failed}: {error}") from error.__cause__
            except (OSError, http.client.HTTPException) as error:
                cause = f"{url.geturl()}: {error}"
                if isinstance(error, ssl.SSLCertVerificationError) and self._ca_file and not reloaded:
                    reloaded = True  # The CA may have been rotated.
                    with contextlib.suppress(OSError):  # Keep the previous CAs if the file is missing or invalid.
                        self._tls = ssl.create_default_context(cafile=self._ca_file)
                    continue
                untrusted = untrusted + 1 if isinstance(error, ssl.SSLCertVerificationError) else 0
                if untrusted == count:
                    raise Error(f"{failed}: {cause}: check the URL and ca_file") from error
            else:
                if response.status == 401 and callable(self._token) and not refreshed:
                    self._authorization, refreshed = "", True
                    continue
                if response.status == 400 and response.body.get("field") == "wait" and wait > 0.1:
                    self._wait_max = wait / 2
                    continue
                if response.status != 429 and response.status < 500:
                    self._gateway = index if response.status in (200, 409) else index + 1
                    return response._replace(retried=failures > 0)
                cause, pause = f"{url.geturl()}: {response.detail()}", pause + response.retry_after
            failures, refreshed, reloaded = failures + 1, False, False
            if failures % count == 0:
                stop.wait(min(pause, max(0.05, (end - _now()) / 2)))
        raise Unavailable(f"{failed}: no gateway completed the request in time (last error: {cause})")

    def _credentials(self) -> dict[str, str]:
        authorization = self._authorization
        if not authorization and self._token is not None:
            try:
                token = (self._token() if callable(self._token) else self._token).strip()
            except Exception as error:
                raise Error(f"the token function failed: {error!r}") from error
            if not re.fullmatch("[!-~]+", token):
                raise Error("invalid access token: expected printable ASCII without spaces")
            authorization = self._authorization = "Bearer " + token
        return {"Authorization": authorization} if authorization else {}

    def _send(self, url: urllib.parse.SplitResult, path: str, body: dict[str, Any] | None, timeout: float) -> _Response:
        """Make one request, in a thread because socket timeouts do not bound DNS lookups or slow responses."""
        connection = (http.client.HTTPSConnection(url.netloc, timeout=timeout, context=self._tls)
                      if url.scheme == "https" else http.client.HTTPConnection(url.netloc, timeout=timeout))
        result: futures.Future[_Response] = futures.Future()
        abandoned = threading.Event()
        sockets: list[socket.socket] = []

        def exchange() -> None:
            try:
                headers = {"Content-Type": "application/json", **self._credentials()} if body else {}
                with contextlib.closing(connection):
                    connection.connect()
                    sockets.append(connection.sock)
                    if abandoned.is_set():
                        return
                    sent = _now()
                    data = json.dumps(body).encode() if body else None
                    connection.request("POST" if body else "GET", url.path + path, data, headers)
                    with connection.getresponse() as response:
                        content, delay = response.read(), response.getheader("Retry-After", "")
                document = None
                with contextlib.suppress(ValueError):  # A proxy's error page is not JSON.
                    document = json.loads(content)
                result.set_result(_Response(response.status, document if isinstance(document, dict) else {},
                                            float(delay) if delay.isdecimal() else 0, sent))
            except Exception as error:
                result.set_exception(error)

        end, missed = _now() + timeout, 0
        threading.Thread(target=exchange, name="holdfast-request", daemon=True).start()
        try:
            while not futures.wait([result], max(0, min(_PROBE, end - _now()))).done:
                if _now() >= end:
                    raise TimeoutError("timed out")
                # A waiting request is silent.  Probing detects a frozen gateway without leaving the queue.
                if body and "wait" in body:
                    missed = 0 if self._is_ready(url) else missed + 1
                    if missed == 2:
                        end = _now()
            return result.result()
        finally:
            abandoned.set()
            for sock in sockets:
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)  # Disconnecting leaves the queue.

    def _is_ready(self, url: urllib.parse.SplitResult) -> bool:
        try:
            return self._send(url, "/readyz", None, _PROBE).status < 500
        except (OSError, http.client.HTTPException):
            return False


class Lock:
    """A held lock, returned by Client.lock().  Release it with a `with` statement or release().

    name:  The name of the lock.
    owner: The unique owner ID, as shown to other clients.
    token: The fencing token, which increases with every grant.
    lost:  An event that is set when the lock is lost.  If renewals fail, it is set a tenth of `ttl` before the lease
           can expire.  A break is noticed at the next renewal: after a third of `ttl`, or 10 seconds if that is less.
    """

    def __init__(self, client: Client, name: str, owner: str, token: int, ttl: float, expiry: float) -> None:
        self.name = name
        self.owner = owner
        self.token = token
        self.lost = threading.Event()
        self._client = client
        self._hold = {"lock_id": name, "owner_id": owner, "token": token}
        self._ttl = ttl
        self._pid = os.getpid()
        self._deadline = expiry - ttl / 10
        self._mutex = threading.RLock()
        self._done = threading.Event()  # Set when the lock is lost or released.
        self._released = False
        self._loss = ""
        self._renewal_error = "no response"
        for target in (self._renew, self._watch):
            threading.Thread(target=target, name="holdfast-lock", daemon=True).start()

    def check(self) -> None:
        """Raise LockLost if the lock is lost, or Error if it has been released."""
        self._remaining()
        if self._loss:
            raise LockLost(self._loss)
        if self._released:
            raise Error(f"lock {self.name!r} has been released: acquire it again with Client.lock()")

    def release(self) -> None:
        """Release the lock.  Further calls, and calls in a forked child, do nothing.

        Raises LockLost if the lock was lost earlier.  After any other Error, the lease expires within `ttl`.
        """
        if os.getpid() != self._pid:  # A child that leaves the `with` block must not release its parent's lock.
            return
        with self._mutex:
            if self._released:
                return
            left = self._remaining()
            self._released = True
            self._done.set()
        try:
            response = self._client._post("release", self._hold,
                                          _now() + max(_CLEANUP, min(left, self._client._timeout)))
            if response.body.get("released") is not True:
                if response.body.get("type") != "urn:holdfast:problem:not-held":
                    raise Error(f"cannot release {self.name!r}: {response.detail()}", response.status)
                if not response.retried:
                    self._lose(response.detail())
        except Error:
            if not self._loss:
                raise
        if self._loss:
            raise LockLost(self._loss)

    def __enter__(self) -> Lock:
        self.check()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        """Release the lock.  Raise LockLost if it was lost, unless the block raised; only log other failures."""
        try:
            self.release()
        except Error as error:
            if kind is None and isinstance(error, LockLost):
                raise
            if kind is not LockLost:
                logging.getLogger("holdfast").warning("%s", error)

    def _lose(self, cause: str) -> None:
        self._loss = self._loss or f"lost lock {self.name!r}: {cause}"
        self._done.set()
        self.lost.set()

    def _remaining(self) -> float:
        """Return the time until the deadline, or 0 if the lock is not held.  A passed deadline is final."""
        with self._mutex:
            left = self._deadline - _now()
            if left <= 0 and not self._done.is_set():
                self._lose(f"the lease was not renewed in time: {self._renewal_error}")
            return 0 if self._done.is_set() else left

    def _watch(self) -> None:
        while left := self._remaining():
            self._done.wait(min(left, _TICK))

    def _renew(self) -> None:
        due = self._ttl * 0.9 - self._ttl / 3  # Time remaining at which a renewal is due.
        while not self._done.wait(min(_RENEWAL, max(self._remaining() - due, min(self._ttl / 20, 1)))):
            try:
                response = self._client._post("renew", {**self._hold, "ttl": self._ttl}, self._deadline,
                                              stop=self._done)
            except Error as error:
                self._renewal_error = str(error)
                continue
            expiry = response.expiry("renewed")
            with self._mutex:
                if not self._remaining():
                    return
                if response.status == 409:
                    self._lose(response.detail())
                elif expiry is None:  # The lease outlives an error such as 401, so keep trying.
                    self._renewal_error = response.detail()
                else:
                    self._deadline = max(self._deadline, expiry - self._ttl / 10)
                    self._renewal_error = "no response"
