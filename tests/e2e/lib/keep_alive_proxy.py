"""A FaultyProxy that keeps its clients' connections open."""
import contextlib
import socket
import ssl

from faulty_proxy import FaultyProxy, Handler


class KeepAliveProxy(FaultyProxy):
    """`certificate` is a pair of files for HTTPS.  `connections` has the handler of each accepted connection."""
    request_queue_size = 256

    def __init__(self, gateway, *fault, certificate=None, address=("127.0.0.1", 0)):
        super().__init__(gateway, *fault, address=address)
        self.RequestHandlerClass = KeepAliveHandler
        self.connections = []
        self.tls = None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(*certificate)
            self.url = self.url.replace("http:", "https:")

    def close_connections(self):
        for handler in self.connections:
            with contextlib.suppress(OSError):  # The connection may already be closed.
                handler.request.shutdown(socket.SHUT_RDWR)

    def fail_connections(self, status):
        """Respond to every later POST on the existing connections with `status`, or disconnect if it is 0."""
        for handler in self.connections:
            handler.failure = status


class KeepAliveHandler(Handler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    failure = None

    def setup(self):
        if self.server.tls:
            self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        self.server.connections.append(self)
        super().setup()

    def finish(self):
        super().finish()
        self.request.close()

    def do_POST(self):
        if self.failure is None:
            super().do_POST()
        elif self.failure:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.respond(self.failure, {})
        else:
            self.close_connection = True

    def do_GET(self):
        response = self.server.gateway.get(self.path)
        self.respond(response.status, response.json)
