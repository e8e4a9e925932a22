"""Faults for tests of watches: a partition between a gateway and its cluster, and a gap in an event stream."""
import contextlib
import ctypes
import socket

from client_scenarios import start_gateway
from faulty_proxy import FaultyProxy, Handler
from proxy import Relay

CLONE_NEWUTS = 0x04000000


def set_thread_host_name(name):
    """Change the host name of this thread and of the processes that it starts from now on."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWUTS) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a UTS namespace")
    socket.sethostname(name)


class Partitions(Relay):
    """Start a cluster behind a relay.  A partitioned gateway still serves HTTP, but cannot reach any node."""

    def __init__(self, cluster):
        super().__init__([])
        self.cluster = cluster
        self.host_of = {}
        for node in cluster.nodes.values():
            port = cluster.test.free_port("127.0.0.1")
            self.listen(node.client_port, port)
            node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{port}"))
        cluster.wait_leader()

    def start_gateway(self, name):
        """Start a gateway that can be partitioned.  The relay recognizes it by the host name in its hello."""
        own, host = socket.gethostname(), f"{name}.test"
        self.hosts.append(host.encode())
        set_thread_host_name(host)
        try:
            gateway = start_gateway(self.cluster, name)
        finally:
            set_thread_host_name(own)
        self.host_of[gateway] = host
        return gateway

    def partition(self, gateway):
        self.cut(self.host_of[gateway])

    def reconnect(self, gateway):
        self.heal(self.host_of[gateway])

    def move(self, link, source):
        if source.fileno() >= 0:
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
