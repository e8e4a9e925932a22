"""A strict HTTP/1.1 client.  It reads each response exactly as RFC 9112 frames it, so a framing error shows in the next
response on the connection."""
import re
import socket

from cluster import Failed

STATUS = re.compile(rb"HTTP/1\.[01] (\d{3}) [\t\x20-\x7e\x80-\xff]*")
FIELD = re.compile(rb"([!#$%&'*+\-.^_`|~0-9A-Za-z]+):[ \t]*([\t\x20-\x7e\x80-\xff]*?)[ \t]*")
SIZE = re.compile(rb"[0-9]+")
CHUNK = re.compile(rb"([0-9A-Fa-f]+)[ \t]*(;[\t\x20-\x7e\x80-\xff]*)?")
ONCE = ("content-length", "content-type", "transfer-encoding", "date", "connection")


def match(pattern, line, what):
    found = pattern.fullmatch(line)
    if not found:
        raise Failed(f"this is no {what}: {line[:300]!r}")
    return found


class Reply:
    """A response.  `body` is None if the connection's close delimits it; read_to_end() reads such a body."""

    def __init__(self, status, headers):
        self.status = status
        self.headers = headers
        self.body = b""
        self.lasts = False  # May another request follow?

    def __repr__(self):
        return f"<{self.status} {self.headers} {self.body and self.body[:200]!r}>"


class Connection:
    def __init__(self, address, seconds=60):
        self.socket = socket.create_connection(address, seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.got = b""

    def send(self, data):
        self.socket.sendall(data)

    def fill(self):
        try:
            more = self.socket.recv(65536)
        except TimeoutError:
            raise Failed(f"no further byte came behind {self.got[:300]!r}") from None
        self.got += more
        return more != b""

    def take(self, n):
        while len(self.got) < n:
            if not self.fill():
                raise Failed(f"the connection ended within a body: {self.got[-200:]!r}")
        data, self.got = self.got[:n], self.got[n:]
        return data

    def line(self):
        while b"\r\n" not in self.got:
            if not self.fill():
                raise Failed(f"the connection ended within a head: {self.got[:300]!r}")
        line, self.got = self.got.split(b"\r\n", 1)
        return line

    def headers(self):
        found = {}
        while line := self.line():
            name, value = (x.decode("latin1") for x in match(FIELD, line, "header").groups())
            name = name.lower()
            if name in found and name in ONCE:
                raise Failed(f"{name} stands there twice: {found[name]}, {value}")
            found[name] = f"{found[name]}, {value}" if name in found else value
        return found

    def chunk(self):
        """Read the next chunk. b"" marks the end of the body."""
        size = int(match(CHUNK, self.line(), "chunk's size")[1], 16)
        if size == 0:
            self.headers()
            return b""
        data = self.take(size)
        if self.take(2) != b"\r\n":
            raise Failed("a chunk does not end where its size says")
        return data

    def reply(self, method, version="1.1", stream=False):
        """Read the next response. "100 Continue" counts as a separate response.

        `version`: the request's.  `stream`: leave the body alone, read it with chunk()."""
        status = int(match(STATUS, self.line(), "status line")[1])
        r = Reply(status, self.headers())
        size, coding = r.headers.get("content-length"), r.headers.get("transfer-encoding")
        options = [x.strip().lower() for x in r.headers.get("connection", "").split(",")]
        r.lasts = "close" not in options and (version == "1.1" or "keep-alive" in options)
        if size is not None and not SIZE.fullmatch(size.encode()):
            raise Failed(f"Content-Length: {size}")
        if coding is not None and (size is not None or coding.lower() != "chunked" or version == "1.0"):
            raise Failed(f"a client of HTTP/{version} can't read Transfer-Encoding: {coding} with length {size}")
        if status < 200 or status == 204:
            if size is not None or coding is not None:
                raise Failed(f"{status} has no body, and so no length: {r}")
            r.lasts |= status < 200
        elif method == "HEAD" or status == 304:
            pass
        elif stream:
            r.body = None
        elif coding is not None:
            while data := self.chunk():
                r.body += data
        elif size is not None:
            r.body = self.take(int(size))
        elif r.lasts:
            raise Failed(f"nothing says where the answer ends: {r}")
        else:
            while self.fill():
                pass
            r.body, self.got = self.got, b""
        return r

    def ended(self):
        """Expect the peer to close the connection without sending more data."""
        while not self.got:
            try:
                if not self.fill():
                    return
            except ConnectionError:  # The peer closed with unread data.
                return
        raise Failed(f"behind the last answer came {self.got[:300]!r}")

    def close(self):
        self.socket.close()
