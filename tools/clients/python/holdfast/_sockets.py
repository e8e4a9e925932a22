"""The two kinds of connection: one waits on an event loop, and one blocks the calling thread."""
from __future__ import annotations

import asyncio
import contextlib
import math
import select
import socket
import ssl
from collections.abc import Callable
from typing import Any

from . import _scheduler
from ._http import BODY_MAX, Connection
from ._names import Address
from ._tasks import T, TimedOut, bounded, now, process_id, running_loop
from ._types import Error

INHERITED = "the request belongs to the parent process: repeat the call after the fork"
_READ = 16 << 10  # The size of a TLS record.  A smaller read could leave data that poll() does not report.
_JUST_USED = 0.01  # A connection that is reused this soon is not worth a system call to check it.


class LoopConnection(Connection, asyncio.BufferedProtocol):
    """A connection that belongs to the event loop that opened it."""

    _transport: asyncio.Transport | None = None
    _reader: asyncio.Future[None] | None = None
    _timer: asyncio.TimerHandle | None = None
    _timer_end = math.inf
    _received = b""
    _closed = False
    _error: Exception | None = None

    async def open(self) -> None:
        addresses = await self._endpoint.resolve(self.end)  # It has its own timeout, whose error names DNS.
        await bounded(self._open(addresses), self.end - now())

    async def _open(self, addresses: list[Address]) -> None:
        self._loop = asyncio.get_running_loop()
        self._buffer = memoryview(bytearray(_READ))
        self._socket, self.address = await self._endpoint.connect(addresses, self.end)
        host = self._endpoint.host if self._tls else None
        try:
            await self._loop.create_connection(lambda: self, sock=self._socket, ssl=self._tls, server_hostname=host)
        except asyncio.CancelledError:
            if not isinstance(self._loop, asyncio.BaseEventLoop):
                self._socket.detach()  # uvloop has closed the descriptor, and the socket would close it again.
            raise

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        if self._closed:
            self.close()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._received += self._buffer[:nbytes]
        if self.reusable or len(self._received) > BODY_MAX:  # No request expects this data.
            self.close()
        self._wake()

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed, self._error = True, exc
        if self._timer:
            self._timer.cancel()
        self._wake()

    def _wake(self) -> None:
        if self._reader and not self._reader.done():
            self._reader.set_result(None)

    def _on_timer(self) -> None:
        self._timer_end = math.inf
        self._wake()

    def write(self, data: bytes) -> None:
        if self._closed or not self._transport or self._transport.is_closing():
            raise self._error or ConnectionError("the connection was closed")
        self._transport.write(data)

    async def receive(self) -> bytes:
        while not (self._received or self._closed):
            if self.end < self._timer_end:  # Otherwise the timer of an earlier request fires in time.
                if (left := self.end - now()) <= 0:
                    raise TimedOut("timed out")
                if self._timer:
                    self._timer.cancel()
                self._timer, self._timer_end = self._loop.call_later(left, self._on_timer), self.end
            self._reader = self._loop.create_future()
            await self._reader
        data, self._received = self._received, b""
        if self._error and not data:
            raise self._error
        return data

    def is_stale(self) -> bool:
        return self._closed or bool(self._received)

    def close(self) -> None:
        transport, self._transport, self._closed = self._transport, None, True
        if transport and process_id() == self._pid:
            with contextlib.suppress(RuntimeError):  # The loop may be closed.
                if running_loop() is self._loop:
                    self._abort(transport)
                else:
                    self._loop.call_soon_threadsafe(self._abort, transport)

    def _abort(self, transport: asyncio.Transport) -> None:
        if not transport.is_closing():
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)  # A forked child may have a copy of the descriptor.
            transport.abort()


class BlockingConnection(Connection):
    """A connection for any thread except the scheduler.  Its coroutines block and never suspend."""

    async def open(self) -> None:
        async def connect() -> tuple[socket.socket, Address]:
            return await self._endpoint.connect(await self._endpoint.resolve(self.end), self.end)

        self._socket, self.address = _scheduler.run(connect())
        self._poll = select.poll() if hasattr(select, "poll") else None  # Windows and eventlet have only select().
        if self._tls:  # wrap_socket() fails if gevent has patched the ssl module since the context was created.
            self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            self._secured = self._tls.wrap_bio(self._incoming, self._outgoing, server_hostname=self._endpoint.host)
            self._complete(self._secured.do_handshake)

    def _is_ready(self, writing: bool, timeout: float) -> bool:
        if self._poll is None:
            return any(select.select([] if writing else [self._socket], [self._socket] if writing else [], [], timeout))
        self._poll.register(self._socket, select.POLLOUT if writing else select.POLLIN)
        return bool(self._poll.poll(timeout * 1000))

    def _wait(self, writing: bool) -> None:
        left = self.end - now()
        ready = left > 0 and self._is_ready(writing, left)
        if process_id() != self._pid:  # A greenlet survives a fork, and must not read its parent's response.
            raise Error(INHERITED)
        if not ready:
            raise TimedOut("timed out")

    def _send(self, data: bytes) -> None:
        while data:
            try:
                data = data[self._socket.send(data):]
            except BlockingIOError:
                self._wait(True)

    def _receive(self) -> bytes:
        while True:
            self._wait(False)
            try:
                return self._socket.recv(_READ)
            except BlockingIOError:
                continue

    def _receive_records(self) -> None:
        if data := self._receive():
            self._incoming.write(data)
        else:
            self._incoming.write_eof()

    def _complete(self, operation: Callable[..., T], *arguments: Any) -> T:
        """Run a TLS operation, and exchange the records that it needs."""
        while True:
            try:
                result = operation(*arguments)
                self._send(self._outgoing.read())
                return result
            except ssl.SSLWantReadError:
                self._send(self._outgoing.read())
            self._receive_records()

    def write(self, data: bytes) -> None:
        while self._tls and data:
            data = data[self._complete(self._secured.write, data):]
        self._send(data)

    async def receive(self) -> bytes:
        if not self._tls:
            return self._receive()
        if not (self._incoming.pending or self._incoming.eof):
            self._receive_records()
        try:
            return self._complete(self._secured.read, _READ)
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError):
            return b""

    def is_stale(self) -> bool:
        return now() - self.sent > _JUST_USED and self._is_ready(False, 0)

    def close(self) -> None:
        if self.address and process_id() == self._pid:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)  # A forked child may have a copy of the descriptor.
            self._socket.close()
