#!/usr/bin/python3
"""A node, a mount and a gateway keep working when their log is not read, and report how many lines they dropped."""
# seconds: 1
import contextlib
import http.client
import os
import socket

from cluster import Mount, check, equal, run_case, wait_for
from fields import logged
from gateway import Gateway


class FullPipe:
    """A `place` for cluster.Process in which standard error is a full pipe."""

    def __init__(self, t, name):
        self.path = os.path.join(t.directory, name + ".fifo")
        os.mkfifo(self.path)
        self.fd = os.open(self.path, os.O_RDWR | os.O_NONBLOCK)
        with contextlib.suppress(BlockingIOError):
            while os.write(self.fd, b"x" * 4095 + b"\n"):
                pass

    def argv(self, argv):
        return ["sh", "-c", 'exec "$@" 2>"$0"', self.path, *argv]

    @staticmethod
    def inside():
        return contextlib.nullcontext()

    def read(self):
        found = []
        with contextlib.suppress(BlockingIOError):
            while True:
                found.append(os.read(self.fd, 1 << 20))
        return b"".join(found).decode()


def dropped(address, component):
    """Return the number of dropped lines from the metrics."""
    connection = http.client.HTTPConnection(address, timeout=60)
    connection.request("GET", "/metrics")
    lines = connection.getresponse().read().decode().splitlines()
    connection.close()
    name = f"holdfast_{component}_log_dropped_total "
    return sum(int(line[len(name):]) for line in lines if line.startswith(name))


def probe(node):
    """Imitate a load balancer's health check on the wrong port."""
    with socket.create_connection((node.host, node.client_port), timeout=60) as s:
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        equal(s.recv(100), b"", "the response to an invalid frame")


def main(t):
    t.need_fuse()
    pipes = {name: FullPipe(t, name) for name in ("node", "mount", "gateway")}
    http_of = {name: f"127.0.0.1:{t.free_port('127.0.0.1')}" for name in ("node", "mount")}
    c = t.cluster(1, options=["--http", http_of["node"]])
    node = c.nodes[1]
    node.place = pipes["node"]
    c.start()
    mount = Mount(c, "a", [node], f"http={http_of['mount']},log_level=debug,timeout=60s", place=pipes["mount"])
    gateway = Gateway(c, place=pipes["gateway"])
    gateway.wait_ready()
    http_of["gateway"] = f"{gateway.host}:{gateway.port}"
    for i in range(20):
        probe(node)
        os.close(mount.acquire(f"lock{i}"))
    for name, pipe in pipes.items():
        wait_for(f"{name} to drop lines", 60, lambda name=name: dropped(http_of[name], name) > 0)
        pipe.read()
    for name, process in (("node", node.process), ("mount", mount.process), ("gateway", gateway.process)):
        process.expected = True
        if name == "mount":
            equal(mount.unmount(), 0, "mount's end")
        else:
            equal(process.end(), 0, f"{name}'s end")
        text = pipes[name].read()
        check(any(int(x["n"]) > 0 for x in logged(text, "n", level="warn")),
              f"{name} tells that lines were dropped: {text[-500:]}")
    wait_for("no mount to be left", 60, lambda: not os.path.ismount(mount.dir))


if __name__ == "__main__":
    run_case(main)
