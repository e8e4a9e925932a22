"""The HTTP/1.1 protocol.  asyncio has no HTTP client, and http.client needs several times as much CPU time."""
from __future__ import annotations

import abc
import functools
import re
import ssl

from ._endpoint import Endpoint
from ._names import Address
from ._tasks import now, process_id

BODY_MAX = 32 << 20
_HEAD_MAX = 64 << 10
_HEAD_END, _LINE_END = re.compile(rb"\n\r?\n"), re.compile(rb"\r?\n")
_STATUS = re.compile(r"http/1\.([01]) (\d{3})\b")
_HEADER = re.compile(r"\n(connection|content-length|content-type|holdfast-grant|retry-after|transfer-encoding):"
                     r"[ \t]*(.*\S)")
_TRACE = re.compile(rb"\ntraceparent:.*")
_CHUNK = re.compile(rb"([0-9a-fA-F]+)\s*(;.*)?")
_INVALID = "invalid HTTP response"


@functools.lru_cache(maxsize=32)  # Apart from the trace ID, most responses within one second have the same headers.
def _parse_head(head: bytes) -> tuple[int, dict[str, str], int | None, bool, bool]:
    """Return the status, the headers, the body's length, whether it is chunked, and whether the connection persists."""
    text = head.decode("latin-1").lower()
    if not (start := _STATUS.match(text)):
        raise ConnectionError(_INVALID)
    status, headers = int(start[2]), dict(_HEADER.findall(text))
    chunked, declared = "chunked" in headers.get("transfer-encoding", ""), headers.get("content-length", "")
    length = 0 if chunked or status in (204, 304) else int(declared[:20]) if declared.isdecimal() else None
    persistent = start[1] == "1" and length is not None and "close" not in headers.get("connection", "")
    return status, headers, length, chunked, persistent


class Connection(abc.ABC):
    """A connection that carries one request at a time.  All failures raise OSError."""

    def __init__(self, endpoint: Endpoint, tls: ssl.SSLContext | None) -> None:
        self.key = endpoint.url, tls, type(self)  # Connections with equal keys are interchangeable.
        self.address: Address | None = None  # Set when the TCP connection is established.
        self.end = 0.0  # The time at which operations raise TimeoutError.
        self.headers: dict[str, str] = {}  # Of the latest response, in lower case.
        self.sent = 0.0  # The time just before the latest request was sent.
        self.awaiting = False  # No byte of the latest request's response has been read.
        self.reusable = False  # The latest response is complete, and the server keeps the connection open.
        self._endpoint, self._tls = endpoint, tls
        self._pid = process_id()
        self._left: int | None = None  # Unread bytes of the body or chunk; None if the body ends at EOF.
        self._chunked = self._persistent = False
        self._input = self._line = b""

    @abc.abstractmethod
    async def open(self) -> None:
        """Connect, and complete the TLS handshake."""

    @abc.abstractmethod
    def write(self, data: bytes) -> None:
        """Send all of `data`."""

    @abc.abstractmethod
    async def receive(self) -> bytes:
        """Return at least one byte, or nothing at EOF."""

    @abc.abstractmethod
    def is_stale(self) -> bool:
        """Return whether the server is known to have closed this idle connection or written to it."""

    @abc.abstractmethod
    def close(self) -> None:
        """Close the connection, unless it belongs to the parent process.  Any thread can call this method."""

    async def request(self, data: bytes) -> int:
        """Send a request, read the response's headers and return its status."""
        self.sent, self.awaiting, self.reusable = now(), True, False
        self.write(data)
        self._input = await self.receive()
        if not self._input:
            raise ConnectionError("the connection was closed")
        self.awaiting, status = False, 100
        if not b"HTTP/".startswith(self._input[:5]):
            raise ConnectionError(_INVALID)
        while status < 200:
            head = await self._read_until(_HEAD_END)
            status, self.headers, self._left, self._chunked, self._persistent = _parse_head(_TRACE.sub(b"", head))
        return status

    async def _read_until(self, delimiter: re.Pattern[bytes]) -> bytes:
        while not (match := delimiter.search(self._input)):
            if len(self._input) > _HEAD_MAX:
                raise ConnectionError(_INVALID)
            if not (data := await self.receive()):
                raise ConnectionError("the connection was closed")
            self._input += data
        data, self._input = self._input[:match.start()], self._input[match.end():]
        return data

    async def _read_part(self) -> bytes:
        """Return more of the body, or nothing at its end."""
        if self._chunked and not self._left:
            if not (size := _CHUNK.fullmatch(await self._read_until(_LINE_END))):
                raise ConnectionError(_INVALID)
            self._left = int(size[1], 16)
            while self._chunked and not self._left:  # The trailers end with an empty line.
                self._chunked = bool(await self._read_until(_LINE_END))
        if self._left == 0:
            return b""
        data = self._input or await self.receive()
        part = data[:self._left]
        self._input = data[len(part):]
        if self._left is not None:
            if not part:
                raise ConnectionError("the connection was closed")
            self._left -= len(part)
            if self._chunked and not self._left and await self._read_until(_LINE_END):
                raise ConnectionError(_INVALID)
        return part

    async def read_body(self) -> bytes:
        if self._left == len(self._input) and not self._chunked:  # The body has arrived with the headers.
            whole, self._input, self.reusable = self._input, b"", self._persistent
            return whole
        body = bytearray()
        while part := await self._read_part():
            body += part
            if len(body) > BODY_MAX:
                raise ConnectionError("the response is too large")
        self.reusable = self._persistent and not self._input
        return bytes(body)

    async def read_lines(self, timeout: float) -> list[bytes]:
        """Wait for more of an event stream, and return the lines that are complete."""
        self.end = now() + timeout
        if not (part := await self._read_part()):
            raise ConnectionError("the event stream was closed")
        *lines, self._line = (self._line + part).split(b"\n")
        if len(self._line) > BODY_MAX:
            raise ConnectionError("the response is too large")
        return lines
