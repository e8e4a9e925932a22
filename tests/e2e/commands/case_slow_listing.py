#!/usr/bin/python3
"""A listing can outlast --timeout while its pages arrive, and times out when they stop."""
# seconds: 15
import concurrent.futures
import socket
import threading

from cluster import check, equal, run_case
from proxy import Relay
from wire import Client

TIMEOUT_S, DELAY_S = 5, 0.5
PAGES = 12  # Their delays add up to more than the timeout.
CURSOR = b"orders/"  # Only the request for a later page contains a lock name.


class SlowPages(Relay):
    """Delays each request for a later page, or drops it if `drops` is set."""

    drops = False

    def move(self, link, source):
        if source is not link.client or CURSOR not in source.recv(65536, socket.MSG_PEEK):
            super().move(link, source)
        elif self.drops:
            source.recv(65536)
        else:
            threading.Timer(DELAY_S, link.node.sendall, [source.recv(65536)]).start()


def main(t):
    c = t.cluster(1)
    node, relay, behind = c.nodes[1], SlowPages([]), t.free_port("127.0.0.1")
    relay.listen(node.client_port, behind)
    node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{behind}"))
    c.wait_files()
    with Client("127.0.0.1", behind) as client:
        client.open_session()
        for first in range(0, PAGES * 1000, 16):
            paths = [f"orders/{first + i}" for i in range(16)]
            equal(client.command("acquire", paths, f2=1, f7="shop", f9=2, f13=600000)["code"], "ok", "acquire")

    def run(*commands):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return pool.map(lambda words: c.cli(*words.split(), "--timeout", f"{TIMEOUT_S}s", ok=False), commands)

    ls, top, host, user = run("ls", "top --once", "break --host test", "break --user test:0")
    equal((ls.returncode, len(ls.stdout.splitlines())), (0, 1 + PAGES * 1000), f"ls: {ls.stderr}")
    equal(top.returncode, 0, f"top: {top.stderr}")
    for done in host, user:
        check(f"To break {PAGES * 1000} holds" in done.stderr, f"break: {done.stderr}")

    relay.drops = True
    ls, = run("ls")
    check(ls.returncode in (69, 75) and "no response" in ls.stderr, f"ls without a second page: {ls}")


if __name__ == "__main__":
    run_case(main)
