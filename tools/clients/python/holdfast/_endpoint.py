"""A gateway's URL, and TCP connections to the addresses of its host name."""
from __future__ import annotations

import asyncio
import ipaddress
import re
import socket
import urllib.parse

from ._names import Address, Name
from ._tasks import TimedOut, now, spawn

_STAGGER = 0.25  # Delay before the next address is also tried (RFC 8305).


async def _connect(address: Address) -> socket.socket:
    sock = socket.socket(address[0], socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await asyncio.get_running_loop().sock_connect(sock, address[1])
    except BaseException:
        sock.close()
        raise
    return sock


class Endpoint:
    def __init__(self, text: str) -> None:
        if "@" in text:
            raise ValueError("invalid gateway URL: pass credentials as token or basic_auth, or set "
                             "HOLDFAST_BASIC_AUTH, instead of putting them in the URL")
        url = urllib.parse.urlsplit(text.strip().rstrip("/"))
        if (url.scheme not in ("http", "https") or not url.hostname or url.port == 0
                or re.search(r"[\s?#]", text.strip())):
            raise ValueError(f"invalid gateway URL {text!r}: expected http://HOST:PORT or https://HOST:PORT")
        self.url, self.host, self.secure = url.geturl(), url.hostname, url.scheme == "https"
        # The latest failure of each address.  Such addresses are tried last, because a frozen gateway still accepts
        # connections, and the renewal of a short lease has no time to wait for an unreachable one.
        self.failures: dict[Address, float] = {}
        self._port, self._prefix = url.port or (443 if self.secure else 80), url.path
        self.name: Name | None = None  # None if the host is an IP address.
        try:
            self._family = socket.AF_INET if ipaddress.ip_address(self.host).version == 4 else socket.AF_INET6
        except ValueError:
            self.name = Name.get(self.host, self._port)
        self._headers = (f"Host: {url.netloc.encode('idna').decode()}\r\nAccept-Encoding: identity\r\n"
                         "User-Agent: holdfast-python/2.0.0\r\n")

    def encode(self, path: str, headers: str, body: str) -> bytes:
        """Return a POST request, or GET if `body` is empty.  The body must be ASCII."""
        if not body:
            return f"GET {self._prefix}{path} HTTP/1.1\r\n{self._headers}{headers}\r\n".encode()
        return (f"POST {self._prefix}{path} HTTP/1.1\r\n{self._headers}{headers}"
                f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}").encode()

    async def resolve(self, end: float) -> list[Address]:
        """Return the addresses in the order in which to try them."""
        if not self.name:
            return [(self._family, (self.host, self._port))]
        addresses = await self.name.resolve(end)
        failures = self.failures = {address: self.failures.get(address, 0) for address in addresses}
        return sorted(addresses, key=failures.__getitem__)

    async def connect(self, addresses: list[Address], end: float) -> tuple[socket.socket, Address]:
        """Return a non-blocking socket to the first address that accepts a connection before the time `end`."""
        attempts: dict[asyncio.Task[socket.socket], Address] = {}
        failure: BaseException = OSError("the host name has no address")
        try:
            while addresses or attempts:
                if (left := end - now()) <= 0:
                    raise TimedOut("timed out")
                if addresses:
                    address = addresses.pop(0)
                    attempts[spawn(_connect(address))] = address
                done, _ = await asyncio.wait(attempts, timeout=min(left, _STAGGER) if addresses else left,
                                             return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    address = attempts.pop(task)
                    error = ConnectionAbortedError() if task.cancelled() else task.exception()
                    if error is None:
                        return task.result(), address
                    failure = error
            raise failure
        finally:
            for task, address in attempts.items():
                self.failures[address] = now()
                if not (task.cancel() or task.cancelled() or task.exception()):
                    task.result().close()
