"""A mock key server and its keys.  It can fail, return no keys, respond slowly or require credentials."""
import base64
import http.server
import json
import threading
import time

from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

ISSUER = "https://issuer.example"


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Key:
    def __init__(self, kid):
        self.kid = kid
        self.private = ed25519.Ed25519PrivateKey.generate()

    def jwk(self):
        public = self.private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        return {"kty": "OKP", "crv": "Ed25519", "kid": self.kid, "x": b64(public)}

    def bearer(self, subject="me", issuer=ISSUER):
        """The header of a request with a fresh token that this key signed."""
        head = {"alg": "EdDSA", "kid": self.kid, "typ": "at+jwt"}
        claims = {"iss": issuer, "aud": "holdfast", "sub": subject, "exp": int(time.time()) + 3600}
        text = b64(json.dumps(head).encode()) + "." + b64(json.dumps(claims).encode())
        return {"Authorization": f"Bearer {text}.{b64(self.private.sign(text.encode()))}"}


def key_set(*keys):
    return json.dumps({"keys": [k.jwk() if isinstance(k, Key) else k for k in keys]})


class KeyServer:
    """Serves the configured response to each GET, and records its path and headers in `requests`."""

    def __init__(self):
        self.requests = []
        self.places = {}  # Fixed response bodies, by path.
        self.wanted = None  # The Authorization header that requests must have.
        self.answer("")
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_message(self, *_):
                pass

            def do_GET(self):
                outer.requests.append((self.path, self.headers))
                outer.serve(self)

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.address = f"127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def answer(self, body, status=200, hold=None, **headers):
        """Set the response to later requests.  The second half of the body is delayed until the Event `hold` is set."""
        self.now = (body if isinstance(body, bytes) else body.encode(), status, hold, headers)

    def serve(self, request):
        body, status, hold, headers = self.now
        if request.path in self.places:
            body, status, hold, headers = self.places[request.path].encode(), 200, None, {}
        if self.wanted is not None and request.headers["Authorization"] != self.wanted:
            # The error format of Kubernetes.
            body, status, hold, headers = json.dumps({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                                                      "reason": "Unauthorized", "code": 401}).encode(), 401, None, {}
        request.send_response(status)
        for name, value in {"Content-Type": "application/jwk-set+json", "Cache-Control": "public, max-age=3600",
                            "Content-Length": len(body), **headers}.items():
            request.send_header(name.replace("_", "-"), str(value))
        request.end_headers()
        half = len(body) // 2 if hold else len(body)
        request.wfile.write(body[:half])
        if hold:
            request.wfile.flush()
            hold.wait(60)
            request.wfile.write(body[half:])
