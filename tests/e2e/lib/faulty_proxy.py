"""An HTTP proxy in front of a gateway that records requests and injects faults."""
import http.server
import json
import socketserver
import threading


class Document(dict):
    """The body of a gateway's response.  The proxy also passes on `grant`, the Holdfast-Grant header of a poll."""

    def __init__(self, response):
        super().__init__(response.json)
        self.grant = response.headers.get("holdfast-grant")


class FaultyProxy(socketserver.ThreadingTCPServer):
    """`fault(operation, n, forward)` handles the nth POST of an operation, counting from 1.  forward() returns the
    gateway's (status, document).  The fault returns such a pair, or None to disconnect without a response."""
    # The base class is not HTTPServer, because that looks up its address in DNS.
    daemon_threads = True

    def __init__(self, gateway, fault=lambda operation, n, forward: forward(), address=("127.0.0.1", 0)):
        super().__init__(address, Handler)
        self.gateway = gateway
        self.fault = fault
        self.requests = []  # (operation, body)
        self.statuses = []  # (operation, status) of the gateway's responses
        self.server_port = self.server_address[1]
        self.url = f"http://{address[0]}:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(60,), daemon=True).start()

    def bodies(self, operation):
        return [body for name, body in self.requests if name == operation]

    def handle_error(self, request, client_address):
        """Ignore errors, because clients disconnect from a stalled request."""


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        proxy, operation = self.server, self.path.rsplit("/", 1)[1]
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        headers = {name: value for name, value in self.headers.items() if name == "Authorization"}
        proxy.requests.append((operation, body))

        def forward():
            response = proxy.gateway.post(operation, body, headers=headers)
            proxy.statuses.append((operation, response.status))
            return response.status, Document(response)

        result = proxy.fault(operation, len(proxy.bodies(operation)), forward)
        if result is None:
            self.close_connection = True
        else:
            self.respond(*result)

    def do_GET(self):
        self.respond(self.server.gateway.get(self.path).status, {})

    def respond(self, status, document):
        data = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        if isinstance(document, Document) and document.grant:
            self.send_header("Holdfast-Grant", document.grant)
        if status == 307:
            self.send_header("Location", f"http://127.0.0.1:{self.server.gateway.port}{self.path}")
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *arguments):
        pass
