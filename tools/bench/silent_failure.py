"""Simulate the silent failure of a server's host: its peers receive no data, ACK, FIN or RST, and cannot connect."""
import contextlib
import ctypes
import os
import signal
import subprocess
from collections.abc import Callable, Iterator

CLONE_NEWNET = 0x40000000

# Without a second address, getaddrinfo() with AI_ADDRCONFIG rejects 127.0.0.1, as in the ZooKeeper client.
INTERFACES = """\
link set lo up
address add 192.0.2.1/32 dev lo
"""
# Packets are dropped on input, because the sender's TCP stack notices a drop on output.
CHAIN = "add table inet failure { chain input { type filter hook input priority 0; }; }\n"


def run(*argv: str, script: str = "") -> str:
    return subprocess.run(argv, input=script, stdout=subprocess.PIPE, text=True, check=True, timeout=30).stdout


def drop_rules(pid: int) -> str:
    """Return nftables commands that drop the packets to and from each TCP socket of the process."""
    matches = []
    for row in run("ss", "--no-header", "--tcp", "--all", "--numeric", "--processes").splitlines():
        if f",pid={pid}," not in row:
            continue
        local, remote = (address.rpartition(":")[2] for address in row.split()[3:5])
        if row.startswith("LISTEN"):
            matches += [f"tcp sport {local}", f"tcp dport {local}"]
        else:  # Another process can use the same local port for a different destination.
            matches += [f"tcp sport {local} tcp dport {remote}", f"tcp sport {remote} tcp dport {local}"]
    if not matches:
        raise ValueError(f"cannot drop the packets of process {pid}: it has no TCP socket; check the server's log")
    return "".join(f"add rule inet failure input {match} drop\n" for match in matches)


@contextlib.contextmanager
def private_network() -> Iterator[Callable[[int], None]]:
    """Move the calling thread into a new network namespace, and yield a function that silences a process there.

    The silenced process remains stopped until the caller kills it."""
    def silence(pid: int) -> None:
        run("nft", "--file", "-", script=drop_rules(pid))
        os.kill(pid, signal.SIGSTOP)  # Prevents new outgoing connections.
        run("nft", "--file", "-", script=drop_rules(pid))  # Covers connections that it opened in the meantime.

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
