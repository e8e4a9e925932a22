"""Start worker processes (worker.c) and send them requests."""
import contextlib
import os
import select
import signal
import socket
import struct
import subprocess
from typing import NamedTuple

from failure import Mismatch

REQUEST = struct.Struct("16s5q512s512s")
RESPONSE = struct.Struct("7q")
HANG_S = 60  # Only detects a system call that never returns.


class Response(NamedTuple):
    result: int  # A negative errno on failure.
    values: tuple[int, ...]
    data: bytes


def request(op: str, *numbers: int, first: str = "", second: str = "") -> bytes:
    return REQUEST.pack(op.encode(), *numbers, *(0,) * (5 - len(numbers)), first.encode(), second.encode())


def socket_pair() -> tuple[socket.socket, socket.socket]:
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    ours.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", HANG_S, 0))
    return ours, theirs


def readable(fd: int, timeout_s: float) -> bool:
    poller = select.poll()
    poller.register(fd, select.POLLIN)
    return bool(poller.poll(timeout_s * 1000))


class Worker:
    def __init__(self, channel: socket.socket, pid: int) -> None:
        self.channel = channel
        self.pid = pid
        self.pidfd = os.pidfd_open(pid)

    def send(self, message: bytes) -> None:
        self.channel.send(message)

    def has_response(self, timeout_s: float = 0) -> bool:
        return readable(self.channel.fileno(), timeout_s)

    def receive(self) -> Response:
        try:
            message = self.channel.recv(1024)
        except BlockingIOError:
            raise Mismatch("a system call hangs", f"no result after {HANG_S} s") from None
        if not message:
            raise RuntimeError(f"worker {self.pid} exited unexpectedly")
        numbers = RESPONSE.unpack_from(message)
        return Response(numbers[0], numbers[1:], message[RESPONSE.size:])

    def call(self, message: bytes) -> Response:
        self.channel.send(message)
        return self.receive()

    def fork(self) -> "Worker":
        ours, theirs = socket_pair()
        with theirs:
            socket.send_fds(self.channel, [request("fork")], [theirs.fileno()])
        pid = self.receive().result
        if pid < 0:
            raise OSError(-pid, f"cannot fork a worker: {os.strerror(-pid)}")
        child = Worker(ours, pid)
        child.receive()
        return child

    def stop(self, kill: bool = False) -> None:
        """End the process and wait until the kernel has closed its descriptors."""
        if kill:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(self.pidfd, signal.SIGKILL)
        else:
            self.send(request("exit"))
        exited = readable(self.pidfd, HANG_S)
        os.close(self.pidfd)
        self.channel.close()
        if not exited:
            raise Mismatch("a process does not exit", f"still running after {HANG_S} s")


class Pool:
    """Idle workers.  All are children of one process that does nothing else, so none is another's ancestor."""

    def __init__(self, program: str) -> None:
        ours, theirs = socket_pair()
        with theirs:
            self.process = subprocess.Popen([program], stdin=theirs, cwd="/", start_new_session=True)
        self.parent = Worker(ours, self.process.pid)
        self.idle: list[Worker] = []

    def take(self) -> Worker:
        return self.idle.pop() if self.idle else self.parent.fork()

    def give_back(self, workers: list[Worker]) -> None:
        """Close the descriptors of the workers and keep them for the next sequence."""
        for worker in workers:
            worker.send(request("reset"))
        for worker in workers:
            if (result := worker.receive().result) < 0:
                raise OSError(-result, f"cannot reset a worker: {os.strerror(-result)}")
        self.idle += workers

    def close(self) -> None:
        for worker in (*self.idle, self.parent):
            worker.stop()
        self.process.wait()
