"""Imitates programs older than 1.0.0 by their first frame, for tests that cannot afford to build them."""
import socket
import struct

from wire import Failure, decode, field, one

LEVEL = 9  # The highest feature level of 0.9.0.


def frame(body):
    return struct.pack("<I", len(body)) + body


def hello(agent, host):
    """Return the first frame of a client."""
    return frame(field(2, field(1, 1) + field(2, 1) + field(3, agent) + field(4, host) + field(5, LEVEL)))


def refusal(node, agent, host):
    """Greet a plaintext node, and return the failure that it sends before it closes the connection."""
    with socket.create_connection((node.host, node.client_port), 60) as s, s.makefile("rb") as response:
        s.sendall(hello(agent, host))
        return Failure(one(decode(response.read()[4:]), 6))
