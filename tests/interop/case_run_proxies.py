#!/usr/bin/python3
"""holdfast run through the shipped nginx and HAProxy files, while one of two gateways is killed."""
# seconds: 20
# newest: haproxy nginx
import time

import balancers
from case_http_tls import make_certificate
from cluster import check, equal, run_case, wait_for
from gateway import Gateway
from remote_runner import SECONDS, Site


def queue_survives_each_gateway(site, gateways, ca_file, url):
    holder, waiters = site.job("pay/queue", url=url), []
    for n in 1, 2:
        waiters.append(site.start("run", "pay/queue", "--", "sh", "-c", "echo $HOLDFAST_TOKEN", url=url))
        site.wait_waiters("pay/queue", n)
    for gateway in gateways:
        gateway.process.kill()
        site.ok("run", "pay/other", "--", "true", url=url)
        gateway.start()
        wait_for("the gateway to be ready", SECONDS, lambda: balancers.tls_ready(gateway, ca_file))
    holder.end(0)
    tokens = [holder.token] + [int(waiter.communicate(timeout=SECONDS)[0]) for waiter in waiters]
    equal(tokens, sorted(tokens), "the order of the grants")


def break_stops_the_job(site, url):
    job = site.job("pay/broken", "--ttl", "1h", "--grace", "1h", url=url)
    site.cluster.cli("break", "pay/broken", "--token", job.token)
    began = time.monotonic()
    equal(job.stdout.readline(), "TERM\n", "the job's signal")
    print(f"{url}: the job was signaled {time.monotonic() - began:.2f} s after the break")
    check(site.holds("pay/broken"), "the lock has moved while the job runs")
    job.end(79)
    equal(site.holds("pay/broken"), [], "the holds after the job has stopped")


def main(t):
    site = Site(t)
    ca_file, key = make_certificate(t.directory, "gateway", names="DNS:locks.example")
    gateways = [Gateway(site.cluster, f"-tls{i}", (*site.options, "--tls-cert", ca_file, "--tls-key", key))
                for i in range(2)]
    wait_for("the gateways to be ready", SECONDS, lambda: all(balancers.tls_ready(g, ca_file) for g in gateways))
    ports = [t.free_port("127.0.0.1") for _ in range(2)]
    texts = balancers.documented(ca_file, [g.port for g in gateways], ports)
    for start, text, port in zip((balancers.nginx, balancers.haproxy), texts, ports):
        start(t, text, [port])
        break_stops_the_job(site, f"http://127.0.0.1:{port}")
        queue_survives_each_gateway(site, gateways, ca_file, f"http://127.0.0.1:{port}")


if __name__ == "__main__":
    run_case(main)
