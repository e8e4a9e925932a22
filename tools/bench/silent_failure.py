"""Simulate the silent failure of a host: its peers receive no data, ACK, FIN or RST, and cannot connect."""
import contextlib
import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Protocol

CLONE_NEWNET = 0x40000000

# Without a second address, getaddrinfo() with AI_ADDRCONFIG rejects 127.0.0.1, as in the ZooKeeper client.
INTERFACES = """\
link set lo up
address add 192.0.2.1/32 dev lo
"""
# Packets are dropped on input, because the sender's TCP stack notices a drop on output.
CHAIN = "add table inet failure { chain input { type filter hook input priority 0; }; }\n"


class Silence(Protocol):
    def __call__(self, *pids: int) -> float:
        """Silence the processes of one host.  Return the time.monotonic() at which their packets stopped."""


def run(*argv: str, script: str = "") -> str:
    return subprocess.run(argv, input=script, stdout=subprocess.PIPE, text=True, check=True, timeout=30).stdout


def drop_rules(pids: tuple[int, ...]) -> str:
    """Return nftables commands that drop the packets to and from each TCP socket of the processes."""
    matches = []
    for row in run("ss", "--no-header", "--tcp", "--all", "--numeric", "--processes").splitlines():
        if not any(f",pid={pid}," in row for pid in pids):
            continue
        local, remote = (address.rpartition(":")[2] for address in row.split()[3:5])
        if row.startswith("LISTEN"):
            matches += [f"tcp sport {local}", f"tcp dport {local}"]
        else:  # Another process can use the same local port for a different destination.
            matches += [f"tcp sport {local} tcp dport {remote}", f"tcp sport {remote} tcp dport {local}"]
    if not matches:
        raise ValueError(f"cannot drop the packets of processes {pids}: they have no TCP socket; check their logs")
    return "".join(f"add rule inet failure input {match} drop\n" for match in matches)


@contextlib.contextmanager
def private_network() -> Iterator[Silence]:
    """Move the calling thread into a new network namespace, and yield a function that silences processes there.

    A silenced process remains stopped until the caller kills it."""
    def silence(*pids: int) -> float:
        run("nft", "--file", "-", script=drop_rules(pids))
        silenced_at = time.monotonic()
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)  # Prevents new outgoing connections.
        run("nft", "--file", "-", script=drop_rules(pids))  # Covers connections that they opened in the meantime.
        return silenced_at

    def check(result: int, operation: str) -> None:
        if result != 0:
            raise OSError(ctypes.get_errno(), f"cannot {operation}: {os.strerror(ctypes.get_errno())}; run as root")

    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as previous:
        check(libc.unshare(CLONE_NEWNET), "create a network namespace")
        try:
            run("ip", "-batch", "-", script=INTERFACES)
            run("nft", "--file", "-", script=CHAIN)
            yield silence
        finally:
            check(libc.setns(previous.fileno(), CLONE_NEWNET), "leave the network namespace")
