"""HTTP/1.1 connections for asyncio, which has no HTTP client."""
from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import re
import socket
import ssl
from urllib.parse import SplitResult

from ._tasks import in_thread, now

_BODY_MAX = 32 << 20
_HEADERS_MAX = 100
_IDLE = 5.0  # Longest idle time before reuse, because a firewall can silently drop an idle connection.


async def _resolve(host: str) -> list[str]:
    with contextlib.suppress(ValueError):
        return [str(ipaddress.ip_address(host))]
    entries = await in_thread(host, lambda: socket.getaddrinfo(host, None, type=socket.SOCK_STREAM))
    return [str(entry[4][0]) for entry in entries]


class Connection:
    """A connection that opens with its first request.  All failures raise OSError; the caller sets the timeouts."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None) -> None:
        self.headers: dict[str, str] = {}  # Of the latest response, in lower case.
        self.sent = 0.0  # The time just before the latest request was sent.
        self._url = url
        self._tls = tls if url.scheme == "https" else None
        self._pid = os.getpid()
        self._writer: asyncio.StreamWriter | None = None
        self._left: int | None = None  # Unread bytes of the body or chunk; None if the body ends at EOF.
        self._chunked = self._persistent = False
        self._buffer = b""

    async def _open(self) -> asyncio.StreamWriter:
        host, failure = self._url.hostname or "", OSError("the host name has no address")
        for address in await _resolve(host):
            try:
                self._reader, writer = await asyncio.open_connection(
                    address, self._url.port or (443 if self._tls else 80), ssl=self._tls,
                    server_hostname=host if self._tls else None)
                self._socket = writer.get_extra_info("socket")
                return writer
            except ssl.SSLError:
                raise
            except OSError as error:
                failure = error
        raise failure

    async def request(self, path: str, headers: dict[str, str], body: bytes) -> int:
        """Send a POST request, or GET if `body` is empty.  Read the response's headers and return its status."""
        self._writer = self._writer or await self._open()
        headers = {"Host": self._url.netloc.encode("idna").decode(), "Accept-Encoding": "identity", **headers}
        if body:
            headers.update({"Content-Type": "application/json", "Content-Length": str(len(body))})
        lines = [f"{'POST' if body else 'GET'} {self._url.path}{path} HTTP/1.1", *map(": ".join, headers.items())]
        self.sent = now()
        self._writer.write("\r\n".join(lines).encode() + b"\r\n\r\n" + body)
        status = 100
        while status < 200:
            start = await self._expect(r"HTTP/1\.([01]) (\d{3})( .*)?")
            status, self.headers = int(start[2]), await self._read_headers()
        length = self.headers.get("content-length", "")
        self._persistent = start[1] == "1" and "close" not in self.headers.get("connection", "")
        self._chunked = "chunked" in self.headers.get("transfer-encoding", "")
        self._left = 0 if self._chunked else int(length) if length.isdecimal() else None
        return status

    async def _expect(self, pattern: str) -> re.Match[str]:
        try:
            match = re.fullmatch(pattern, (await self._reader.readuntil()).decode("latin-1").strip())
        except asyncio.IncompleteReadError:
            raise ConnectionError("the connection was closed") from None
        except asyncio.LimitOverrunError:
            match = None
        if not match:
            raise ConnectionError("invalid HTTP response")
        return match

    async def _read_headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        for _ in range(_HEADERS_MAX):
            name, _colon, value = (await self._expect(".*"))[0].lower().partition(":")
            if not name:
                return headers
            headers[name] = value.strip()
        raise ConnectionError("the response has too many headers")

    async def _fill(self) -> bool:
        """Append more of the body to the buffer.  Return False at the end of the body."""
        if self._chunked and not self._left:
            self._left = int((await self._expect(r"([0-9a-fA-F]+)\s*(;.*)?"))[1], 16)
            if not self._left:
                await self._read_headers()
                self._chunked = False
        if self._left == 0:
            return False
        data = await self._reader.read(self._left or _BODY_MAX)
        self._buffer += data
        if len(self._buffer) > _BODY_MAX:
            raise ConnectionError("the response is too large")
        if self._left is not None:
            if not data:
                raise ConnectionError("the connection was closed")
            self._left -= len(data)
            if self._chunked and not self._left:
                await self._expect("")
        return bool(data)

    async def read_body(self) -> bytes:
        while await self._fill():
            pass
        body, self._buffer = self._buffer, b""
        return body

    async def read_lines(self) -> list[bytes]:
        """Wait for more of an event stream, and return the lines that are complete."""
        if not await self._fill():
            raise ConnectionError("the event stream was closed")
        *lines, self._buffer = self._buffer.split(b"\n")
        return lines

    async def wait_response(self) -> None:
        """Wait until the server has responded to a first request that was cancelled."""
        if self._writer and not self.headers:
            await self._reader.read(1)

    def is_reusable(self) -> bool:
        return self._persistent and now() - self.sent < _IDLE and not self._reader.at_eof()

    def close(self) -> None:
        writer, self._writer = self._writer, None
        if writer and os.getpid() == self._pid and not writer.is_closing():
            with contextlib.suppress(OSError, TypeError):  # The sockets of uvloop reject shutdown().
                self._socket.shutdown(socket.SHUT_RDWR)  # A forked child may have a copy of the descriptor.
            with contextlib.suppress(RuntimeError):  # The loop may be closed.
                writer.transport.abort()
