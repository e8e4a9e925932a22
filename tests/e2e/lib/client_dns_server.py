"""A DNS server in a private network and mount namespace, whose reply to each name the test can change."""
import ctypes
import shutil
import socket
import struct
import subprocess
import sys
import threading
from pathlib import Path

from client_drivers import DRIVERS, ROOT, Program
from cluster import Missing
from keep_alive_proxy import KeepAliveProxy

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
SERVFAIL, NXDOMAIN, HANG = "SERVFAIL", "NXDOMAIN", "HANG"
CODES = {SERVFAIL: 2, NXDOMAIN: 3}
FILES = {"resolv.conf": "nameserver 127.0.0.53\noptions timeout:30 attempts:5\n",  # A lookup can hang for 150 s.
         "hosts": "127.0.0.1 localhost\n", "nsswitch.conf": "hosts: files dns\n"}


def encode_reply(query, result):
    """`query` ends with its question.  `result` is an IPv4 address, a key of CODES, or None for an empty reply."""
    answer = b""
    if result and result not in CODES:
        answer = b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 0, 4) + socket.inet_aton(result)
    return query[:2] + struct.pack(">5H", 0x8580 | CODES.get(result, 0), 1, bool(answer), 0, 0) + query[12:] + answer


class DnsServer:
    """Create it before any thread or daemon, because it moves the test into the namespaces."""

    def __init__(self, t):
        t.need_root()
        if not shutil.which("ip"):
            raise Missing("iproute2", "e2e")
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        commands = [["mount", "--make-rprivate", "/"], ["ip", "link", "set", "lo", "up"]]
        for name, text in FILES.items():
            Path(t.directory, name).write_text(text)
            commands.append(["mount", "--bind", Path(t.directory, name), f"/etc/{name}"])
        for command in commands:
            subprocess.run(command, check=True, timeout=60)
        self.results = {}
        self.resolved = set()  # The names whose address has been sent.
        self.hanging = {}  # By name, the queries without a reply and their senders.
        self.mutex = threading.Lock()
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.53", 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def set(self, name, result):
        """Set an IPv4 address, SERVFAIL, NXDOMAIN or HANG.  The queries that hang also get the new result."""
        with self.mutex:
            self.results[name] = result
            for query, sender in self.hanging.pop(name, []):
                self.reply(name, query, sender)

    def reply(self, name, query, sender):
        result = self.results.get(name, NXDOMAIN)
        if result == HANG:
            self.hanging.setdefault(name, []).append((query, sender))
            return
        self.socket.sendto(encode_reply(query, result), sender)
        if result not in CODES:
            self.resolved.add(name)

    def serve(self):
        while True:
            packet, sender = self.socket.recvfrom(512)
            end, labels = 12, []
            while length := packet[end]:
                labels.append(packet[end + 1:end + 1 + length].decode())
                end += 1 + length
            query = packet[:end + 5]
            with self.mutex:
                if query[-4:-2] == b"\0\1":
                    self.reply(".".join(labels), query, sender)
                else:  # No name has an IPv6 address.
                    self.socket.sendto(encode_reply(query, None), sender)


def check_python_fork_in_outage(dns, gateway, name, patch=""):
    """Run clients/fork_without_dns.py after the Python statements `patch`."""
    proxy, source = KeepAliveProxy(gateway), patch + "\n" + (DRIVERS / "fork_without_dns.py").read_text()
    dns.set(name, "127.0.0.1")
    with Program([sys.executable, "-B", "-W", "ignore", "-c", source, name], f"http://{name}:{proxy.server_port}", name,
                 {"PYTHONPATH": str(ROOT / "tools/clients/python")}) as program:
        program.expect("held")
        dns.set(name, HANG)
        proxy.close_connections()
        print(file=program.process.stdin, flush=True)
        program.expect("child renewed")
        program.expect("parent renewed")
