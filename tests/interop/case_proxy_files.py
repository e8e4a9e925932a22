#!/usr/bin/python3
"""The files of packaging/proxy do not depend on the defaults that changed in HAProxy 3.3 and nginx 1.29.7.

Debian 12 has older versions, so `tests/run newest` is the run that can detect such a dependency."""
# seconds: 10
# sanitized: no
# newest: haproxy nginx
import contextlib
import http.client
from pathlib import Path

import balancers
from case_http_tls import make_certificate
from cluster import Cluster, Test, equal, run_case, wait_for
from gateway import Gateway

LIMIT_S = 60
# By default, nginx keeps an idle connection for 60 s.
IDLE_LIMIT_S = 20
ESTABLISHED = "01"


def status(port: int, host: str = "locks.example", path: str = "/healthz") -> int:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)) as connection:
        connection.request("GET", path, headers={"Host": host})
        return connection.getresponse().status


def start_gateways(cluster: Cluster, name: str, certificate: str, key: str) -> list[Gateway]:
    options = ("--no-auth", "--expose-unauthenticated", "--tls-cert", certificate, "--tls-key", key)
    gateways = [Gateway(cluster, f"-{name}{i}", options) for i in range(2)]
    wait_for("the gateways to listen", LIMIT_S, lambda: all(balancers.serves(g.port) for g in gateways))
    return gateways


def start_proxies(t: Test, cluster: Cluster, name: str) -> dict[str, tuple[balancers.Balancer, int]]:
    """Return each proxy and its port.  The certificate of their gateways is for `name`."""
    certificate, key = make_certificate(t.directory, name, names=f"DNS:{name}")
    gateways = start_gateways(cluster, name, certificate, key)
    wait_for("the gateways to be ready", LIMIT_S, lambda: all(balancers.tls_ready(g, certificate) for g in gateways))
    ports = [t.free_port("127.0.0.1") for _ in range(2)]
    texts = balancers.documented(certificate, [g.port for g in gateways], ports)
    return {start.__name__: (start(t, text, [port]), port)
            for start, text, port in zip((balancers.nginx, balancers.haproxy), texts, ports)}


def clients_can_call_the_proxy_by_any_name(t: Test, cluster: Cluster) -> None:
    for name, (proxy, port) in start_proxies(t, cluster, "locks.example").items():
        for host in "locks.example", f"proxy.example:{port}", f"127.0.0.1:{port}":
            equal(status(port, host), 200, f"the status from {name} for the host {host}")
        proxy.process.end()


def client_cannot_choose_the_name_that_is_verified(t: Test, cluster: Cluster) -> None:
    for name, (proxy, port) in start_proxies(t, cluster, "other.example").items():
        equal(status(port, "other.example"), {"nginx": 502, "haproxy": 503}[name],
              f"the status from {name} if the gateways have a certificate for another name")
        proxy.process.end()


def connections_to(ports: list[int]) -> int:
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return sum(int(remote.split(":")[1], 16) in ports and state == ESTABLISHED for _, _, remote, state, *_ in rows)


def nginx_closes_the_idle_connections_of_a_retry(t: Test, cluster: Cluster) -> None:
    """The cluster is down, so each gateway responds with 503, and nginx uses both of its upstreams."""
    certificate, key = make_certificate(t.directory, "retry", names="DNS:locks.example")
    gateways, port = [g.port for g in start_gateways(cluster, "retry", certificate, key)], t.free_port("127.0.0.1")
    proxy = balancers.nginx(t, balancers.documented(certificate, gateways, [port, 0])[0], [port])
    equal(status(port, path="/readyz"), 503, "the status without a cluster")
    wait_for("nginx to close its idle connections", IDLE_LIMIT_S, lambda: not connections_to(gateways))
    proxy.process.end()


def main(t: Test) -> None:
    cluster = t.cluster(1)
    nginx_closes_the_idle_connections_of_a_retry(t, cluster)
    cluster.start()
    clients_can_call_the_proxy_by_any_name(t, cluster)
    client_cannot_choose_the_name_that_is_verified(t, cluster)


if __name__ == "__main__":
    run_case(main)
