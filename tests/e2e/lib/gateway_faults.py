"""Faults for tests of watches: a partition between a gateway and its cluster, and a gap in an event stream."""
import contextlib
import os
from pathlib import Path

from faulty_proxy import FaultyProxy, Handler
from proxy import Relay


def owns_port(pid, port):
    """Return whether the process has a TCP socket with this local port."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()]
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        return any(os.path.basename(os.path.realpath(fd)) in sockets for fd in Path(f"/proc/{pid}/fd").iterdir())
    return False


class Partitions(Relay):
    """Start a cluster behind a relay.  A partitioned gateway still serves HTTP, but cannot reach any node."""

    def __init__(self, cluster):
        super().__init__([])
        self.partitioned = {}  # The pid of each gateway that has been partitioned, by name.
        for node in cluster.nodes.values():
            port = cluster.test.free_port("127.0.0.1")
            self.listen(node.client_port, port)
            node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{port}"))
        cluster.wait_leader()

    def partition(self, gateway):
        self.partitioned = {**self.partitioned, gateway.name: gateway.process.pid}
        self.cut(gateway.name)

    def reconnect(self, gateway):
        self.heal(gateway.name)

    def move(self, link, source):
        if source.fileno() < 0:
            return
        # All gateways have the same host name, so the relay identifies a connection by the process that owns it.
        partitioned = self.partitioned
        if getattr(link, "compared_with", None) is not partitioned:
            link.compared_with = partitioned
            with contextlib.suppress(OSError):
                port = link.client.getpeername()[1]
                link.host = next((name.encode() for name, pid in partitioned.items() if owns_port(pid, port)), b"")
        super().move(link, source)


class GapProxy(FaultyProxy):
    """An HTTP proxy that discards all events from begin_gap() on.  report_gap() repeats each stream's `state` event,
    as a gateway does after it has missed events."""

    def __init__(self, gateway):
        super().__init__(gateway)
        self.RequestHandlerClass = GapHandler
        self.discarding = False
        self.streams = {}  # The `state` event of each output file.

    def begin_gap(self):
        self.discarding = True

    def report_gap(self):
        for output, event in list(self.streams.items()):
            with contextlib.suppress(OSError, ValueError):
                output.write(event)


class GapHandler(Handler):
    def do_GET(self):
        with contextlib.closing(self.server.gateway.connection()) as connection:
            connection.request("GET", self.path)
            response = connection.getresponse()
            self.send_response(response.status)
            for name in ("Content-Type", "Content-Length"):
                if name in response.headers:
                    self.send_header(name, response.headers[name])
            self.end_headers()
            if response.headers.get_content_type() == "text/event-stream":
                self.forward_events(response)
            else:
                self.wfile.write(response.read())

    def forward_events(self, response):
        event = b""
        for line in response:
            event += line
            if line != b"\n":
                continue
            if b"event: state\n" in event:
                self.server.streams[self.wfile] = event
            elif self.server.discarding:
                event = b":\n\n"
            self.wfile.write(event)
            event = b""
