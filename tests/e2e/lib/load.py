"""Writes at whoever leads, whose acknowledgements are remembered and can be verified."""
import time

import wire
from cluster import check, equal


class Load:
    """Writes whose acknowledgements are remembered."""

    def __init__(self, c):
        self.c = c
        self.n = 0
        self.tokens = {}

    def write(self, count):
        """So many acknowledged grants, whoever leads."""
        progress = time.monotonic()
        while count > 0:
            try:
                with self.c.wait_leader().connect() as w:
                    w.session_id = w.command("session-open", timeout=5, f13=600000, f19="test")["session_id"]
                    while count > 0:
                        path = f"disk{self.n}".encode()
                        self.n += 1
                        r = w.acquire(path, b"me", 600000, timeout=5)  # A stalled leader is left for its successor.
                        check(r["code"] == "ok", f"acquire: {r}")
                        self.tokens[path] = r["token"]
                        count -= 1
                        progress = time.monotonic()
            except (OSError, wire.Failure) as e:
                check(time.monotonic() - progress < 120, f"no write was acknowledged for 120 s: {e!r}")

    def verify(self, node):
        with node.connect(60) as w:
            for path, token in self.tokens.items():
                equal(w.tokens(path), [token], f"{path.decode()} on node {node.id}")
