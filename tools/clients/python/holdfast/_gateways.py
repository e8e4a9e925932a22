"""Requests to a cluster's gateways: credentials, timeouts, retries and failover."""
from __future__ import annotations

import asyncio
import base64
import contextlib
import inspect
import json
import math
import os
import random
import re
import ssl
import urllib.parse
import weakref
from collections.abc import Callable, Hashable, Sequence
from typing import Any, NamedTuple

from ._http import Connection
from ._tasks import bounded, in_thread, now, spawn, uninterrupted
from ._types import Error, Unavailable

ATTEMPT = 5.0  # Longest time that one gateway may take to respond, in addition to a wait.
CLEANUP = 1.0  # Longest time that a caller waits for the release of a lock that is probably not held.
_PROBE = 2.0  # Interval and timeout of the readiness probes during a wait without a wait lease.
_CONNECTIONS = 64  # Most concurrent renewals at one gateway, and most other requests of one kind.
_CALLS = 32  # Most concurrent calls of one kind by one client.

_slots: weakref.WeakValueDictionary[Hashable, asyncio.Semaphore] = weakref.WeakValueDictionary()

Pool = dict[Hashable, list[Connection]]  # Idle connections of one event loop, by URL and TLS context.


class Request(NamedTuple):
    path: str
    body: dict[str, Any] | None = None
    wait_end: float = 0  # The time until which the gateway may hold an acquire or a poll.
    pool: Pool | None = None
    stream: bool = False  # If the status is 200, the caller reads and closes the connection.
    # "acquire", "confirm", "release" or "abandon".  Each kind has its own limit, so a burst delays no other kind.
    kind: str = ""
    attempt: float = 0  # A short initial timeout for each attempt, if a wait lease depends on the request.
    check: Callable[[], None] | None = None  # Raises Error if the request must no longer be sent.


class Response(NamedTuple):
    status: int
    body: dict[str, Any]
    sent: float
    gateway: int
    connection: Connection
    retried: bool = False  # An earlier attempt may have taken effect.

    def detail(self) -> str:
        return str(self.body.get("detail") or f"unexpected response (HTTP {self.status}): check the gateway URL")

    def error(self, failed: str) -> Error:
        return Error(f"{failed}: {self.detail()}", self.status)

    def lacks_wait_leases(self) -> bool:
        """Return whether the gateway or the cluster is too old for a request with a wait_id."""
        return self.status == 400 and self.body.get("field") == "wait_id"


def slots(*key: Hashable, count: int = _CONNECTIONS) -> asyncio.Semaphore:
    """Return the semaphore that limits the running loop's concurrent requests with this key."""
    key = id(asyncio.get_running_loop()), key
    return _slots.get(key) or _slots.setdefault(key, asyncio.Semaphore(count))


def parse_object(data: bytes) -> dict[str, Any]:
    """Return a JSON object, or an empty one for other data such as a proxy's error page."""
    try:
        document = json.loads(data)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}


def _parse_url(text: str) -> urllib.parse.SplitResult:
    if "@" in text:
        raise ValueError("invalid gateway URL: pass credentials as token or basic_auth, not in the URL")
    url = urllib.parse.urlsplit(text.strip().rstrip("/"))
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or re.search(r"[\s?#]", text.strip()):
        raise ValueError(f"invalid gateway URL {text!r}: expected http://HOST:PORT or https://HOST:PORT")
    return url


class Gateways:
    """A client's configuration, as described by Client.  Any thread, event loop or forked child can use it."""

    def __init__(self, url: str | Sequence[str] | None, token: str | Callable[[], Any] | None,
                 basic_auth: tuple[str, str] | None, ca_file: str | os.PathLike[str] | None, timeout: float) -> None:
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
        self.timeout = timeout
        self.preferred = 0  # Index of the gateway to try first.
        self._wait_max = 3600.0  # Longest wait of one request; lowered if a gateway's --wait-max is smaller.
        self._responded = 0.0  # The time of the latest final response.
        self._latency = 0.0  # The duration of the latest successful attempt, without its wait.

    def order(self) -> list[int]:
        """Return the indexes of all gateways, starting with the preferred one."""
        first, count = self.preferred, len(self._urls)
        return [(first + i) % count for i in range(count)]

    async def call(self, failed: str, request: Request, end: float, once: Sequence[int] = ()) -> Response:
        """Send a request to each gateway in turn, until one gives a final response or the time `end` is reached.

        failed: The start of an error message.
        once:   Try only these gateways, and each only once.
        """
        def deadline() -> float:
            # Many waiters can be cancelled together.  All leave their queues, unless the gateways stop responding.
            return max(end, self._responded + CLEANUP) if request.kind == "abandon" else end

        if not request.kind:
            return await self._retry(failed, request, end, once)
        limit = slots(self, request.kind, count=_CALLS)
        if not limit.locked():
            async with limit:
                return await self._retry(failed, request, deadline(), once)
        turn = spawn(limit.acquire())
        try:
            while not turn.done() and (left := deadline() - now()) > 0:
                await asyncio.wait([turn], timeout=min(left, 3600))
            return await self._retry(failed, request, deadline() if turn.done() else 0, once)
        finally:
            if not turn.cancel() and not turn.cancelled():
                limit.release()

    async def _retry(self, failed: str, request: Request, end: float, once: Sequence[int]) -> Response:
        order, cause = once or self.order(), "timed out"
        attempt = max(request.attempt, 2 * self._latency) if request.attempt else ATTEMPT
        failures = untrusted = 0
        refreshed = reloaded = False
        while (left := end - now()) > 0:
            index, tls = order[failures % len(order)], self._tls
            url, pause = self._urls[index].geturl(), random.uniform(0.05, 0.25)
            wait = max(0, min(request.wait_end - now(), self._wait_max))
            # One unresponsive gateway must leave time for the others.
            timeout = wait + min(ATTEMPT, attempt, max(0.05, (left - wait) / max(1 if once else 2, len(order))))
            current = request._replace(body={**(request.body or {}), "wait": wait}) if wait else request
            send, began = self._send_probed if wait and not request.attempt else self._send, now()
            try:
                response = await send(index, current, timeout)
            except Error as error:
                raise Error(f"{failed}: {error}") from error.__cause__
            except OSError as error:
                cause = f"{url}: {str(error) or type(error).__name__}"
                if isinstance(error, ssl.SSLCertVerificationError) and self._ca_file and not reloaded:
                    reloaded = True  # The CA may have been rotated.
                    if self._tls is tls:
                        with contextlib.suppress(OSError):  # Keep the previous CAs if the file is missing or invalid.
                            self._tls = ssl.create_default_context(cafile=self._ca_file)
                    continue
                untrusted = untrusted + 1 if isinstance(error, ssl.SSLCertVerificationError) else 0
                if untrusted == len(self._urls):
                    raise Error(f"{failed}: {cause}: check the URL and ca_file") from error
            else:
                if response.status == 401 and callable(self._token) and not refreshed:
                    self._authorization, refreshed = "", True
                    continue
                if response.status == 400 and response.body.get("field") == "wait" and wait > 0.1:
                    self._wait_max = wait / 2
                    continue
                if response.status != 429 and response.status < 500:
                    usable = response.status in (200, 409) or response.body.get("type") == "urn:holdfast:problem:free"
                    self.preferred = index if usable or response.lacks_wait_leases() else index + 1
                    self._responded = now()
                    if self._responded >= began + wait:
                        self._latency = self._responded - began - wait
                    return response._replace(retried=failures > 0)
                delay = response.connection.headers.get("retry-after", "")
                cause, pause = f"{url}: {response.detail()}", pause + (float(delay) if delay.isdecimal() else 0)
            failures, refreshed, reloaded = failures + 1, False, False
            if failures == len(once):
                break
            if request.attempt and now() - began >= timeout * 0.9:
                attempt *= 1.5  # The gateway may be slow rather than frozen.
            elif failures % len(order) == 0:
                await asyncio.sleep(min(pause, request.attempt or pause, max(0.05, (end - now()) / 2)))
        raise Unavailable(f"{failed}: no gateway completed the request in time (last error: {cause})")

    async def _credentials(self) -> dict[str, str]:
        authorization, source = self._authorization, self._token
        if not authorization and source is not None:
            try:
                if callable(source):
                    token = (await (source() if inspect.iscoroutinefunction(source)
                                    else in_thread(self, source))).strip()
                else:
                    token = source.strip()
            except Exception as error:
                raise Error(f"the token function failed: {error!r}") from error
            if not re.fullmatch("[!-~]+", token):
                raise Error("invalid access token: expected printable ASCII without spaces")
            authorization = self._authorization = "Bearer " + token
        return {"Authorization": authorization} if authorization else {}

    async def _send_probed(self, index: int, request: Request, timeout: float) -> Response:
        """Send an acquire that waits without a wait lease.  It is silent, so probes detect a frozen gateway."""
        task = spawn(self._send(index, request, timeout))
        probes = spawn(self._probe(index))
        try:
            await asyncio.wait([task, probes], return_when=asyncio.FIRST_COMPLETED)
            if not task.done():
                raise TimeoutError("timed out")
            return task.result()
        finally:
            task.cancel()
            probes.cancel()

    async def _probe(self, index: int) -> Any:
        """Return when the gateway has failed two consecutive readiness probes."""
        missed = 0
        while missed < 2:
            await asyncio.sleep(_PROBE)
            missed += 1
            with contextlib.suppress(OSError):
                if (await self._send(index, Request("/readyz"), _PROBE)).status < 500:
                    missed = 0

    async def _send(self, index: int, request: Request, timeout: float) -> Response:
        """Make one attempt.  Closing the connection cancels a wait that has no wait lease."""
        url, tls, pool = self._urls[index], self._tls, request.pool
        connection, keep = Connection(url, tls), False
        waits = "wait" in (request.body or {})

        async def exchange() -> Response:
            nonlocal connection
            headers = {} if request.path == "/readyz" else await self._credentials()
            if pool is None:
                headers["Connection"] = "close"
            unlimited = waits or request.path == "/locks/wait"
            async with asyncio.Semaphore() if unlimited else slots(url, pool is None, request.kind):
                if request.check:
                    request.check()
                if pool and pool.get((url, tls)) and pool[url, tls][-1].is_reusable():
                    connection = pool[url, tls].pop()
                data = json.dumps(request.body).encode() if request.body else b""
                status = await connection.request(request.path, headers, data)
                body = {} if request.stream and status == 200 else parse_object(await connection.read_body())
                response = Response(status, body, connection.sent, index, connection)
                if pool is not None and status == 200 and connection.is_reusable():
                    pool.setdefault((url, tls), []).append(connection)
                    connection = Connection(url, tls)  # The pool now owns the open connection.
                return response

        try:
            response = await bounded(exchange(), timeout)
            keep = request.stream and response.status == 200
            return response
        except asyncio.CancelledError:
            if request.path.startswith("/locks/acquire") and request.body and not waits:
                end = now() + CLEANUP  # The release that follows must not overtake this request.
                with contextlib.suppress(OSError):
                    await uninterrupted(lambda: bounded(connection.wait_response(), end - now()))
            raise
        finally:
            if not keep:
                connection.close()
