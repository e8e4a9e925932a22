#!/usr/bin/python3
"""All clients reuse connections, replace failed ones, and try each address of a gateway's name.

case_clients.py describes the drivers.  The job "cycles" acquires, releases and reads a lock `count` times, and then
prints "released"."""
# seconds: 12
# sanitized: no
import itertools
import socket
import threading
from pathlib import Path

from case_http_tls import make_certificate
from client_drivers import LIMIT_S, install_drivers
from client_scenarios import run_concurrently, start_gateway, url_of
from cluster import check, run_case, wait_for
from faulty_proxy import FaultyProxy
from keep_alive_proxy import KeepAliveProxy

ACQUIRES_MAX = 32  # The most concurrent acquire requests of one client.
NETWORKS = itertools.count(1)


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")
        self.certificate = make_certificate(t.directory, "proxy")
        self.ca = self.certificate[0]


def http_and_https(t):
    return KeepAliveProxy(t.gateway), KeepAliveProxy(t.gateway, certificate=t.service.certificate)


def connections_are_reused(t):
    for proxy in http_and_https(t):
        t.start(proxy.url, op="cycles", count=15, caFile=t.service.ca).expect("released")
        # On a busy host, an attempt can time out, which closes its connection.
        check(len(proxy.connections) <= 5, f"45 requests to {proxy.url} used {len(proxy.connections)} connections")


def proxy_closes_idle_connection(t):
    """The close precedes a request, crosses it, or crosses it with the 408 that HAProxy sends."""
    for proxy in http_and_https(t):
        holder = t.start(proxy.url, caFile=t.service.ca).held()
        proxy.close_connections()
        holder.set_note("after a close")
        for status in (0, 408):
            proxy.fail_connections(status)
            holder.set_note(f"after {status}")
        proxy.fail_connections(0)
        holder.release()
        t.check_free()


def gateway_closes_idle_connection(t):
    gateway = t.own_gateway("--idle-timeout", "100ms")
    holder = t.start(url_of(gateway)).held()
    wait_for("the idle timeout", LIMIT_S, lambda: gateway.metric("holdfast_gateway_connections") == 1)
    holder.release()
    t.check_free()


def resent_release_reports_no_loss(t):
    """A lost response looks like an idle close, but the first request has released the lock."""
    proxy = KeepAliveProxy(t.gateway, lambda operation, n, forward: (
        forward() and None if (operation, n) == ("release", 1) else forward()))
    t.start(proxy.url).held().release()
    check(proxy.statuses.count(("release", 200)) == 2, f"the release was not resent: {proxy.statuses}")


def retry_uses_a_new_connection(t):
    """A TCP load balancer keeps a connection at a gateway that has lost the cluster."""
    proxy = KeepAliveProxy(t.gateway)
    holder = t.start(proxy.url).held()
    proxy.fail_connections(503)
    holder.release()
    t.check_free()


def stalled_acquires_block_no_renewal_or_release(t):
    def stall(operation, n, forward):
        if operation == "acquire" and proxy.bodies(operation)[n - 1]["lock_id"] == t.name:
            return finished.wait(3 * LIMIT_S) and (503, {})
        return forward()

    finished, proxy = threading.Event(), KeepAliveProxy(t.gateway, stall)
    t.argv = ["prlimit", "--nofile=128", *t.argv]
    driver = t.start(proxy.url, op="contend", waits=[7200] * 150, guard=f"{t.name}-guard").held()
    wait_for("stalled acquires", LIMIT_S, lambda: len(proxy.bodies("acquire")) > ACQUIRES_MAX)
    driver.set_note("renewed")
    driver.process.stdin.close()
    wait_for("the release", LIMIT_S, lambda: ("release", 200) in proxy.statuses)
    driver.process.kill()
    finished.set()


def next_address_is_tried(t):
    """A listener with a full backlog drops packets.  Resolvers sort addresses, so each address fails in turn."""
    network, hosts = next(NETWORKS), Path(t.service.cluster.test.directory, f"{t.name}.hosts")
    addresses = [f"127.0.{network}.{host}" for host in (2, 3)]
    hosts.write_text("".join(f"{address} locks.test\n" for address in addresses))
    t.argv = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *t.argv]
    for silent, working in itertools.permutations(addresses):
        with socket.create_server((silent, 0), backlog=0) as listener, socket.create_connection(listener.getsockname()):
            port = listener.getsockname()[1]
            FaultyProxy(t.gateway, address=(working, port))
            t.start(f"http://locks.test:{port}", env={"RESOLV_MULTI": "on"}).held().release()


SCENARIOS = (connections_are_reused, proxy_closes_idle_connection, gateway_closes_idle_connection,
             resent_release_reports_no_loss, retry_uses_a_new_connection, stalled_acquires_block_no_renewal_or_release,
             next_address_is_tried)


def main(t):
    t.need_root()
    commands = install_drivers(t)
    failures = run_concurrently(Service(t), commands, SCENARIOS)
    check(not failures, "\n".join(failures))


if __name__ == "__main__":
    run_case(main)
