"""Extract the names, types and labels of the metrics from running daemons."""
import os
import re

import prometheus
import telemetry
from cluster import Failed, Process, wait_for
from gateway import Gateway
from signer import Signer


def metrics_in_source(root):
    """Return the metric names in the daemons' source, which tell when the scrapes are complete."""
    paths = (path for folder in ("fs", "raftstore", "tools/gateway") for path in (root / folder).rglob("*.c"))
    literal = re.compile(r'"((?:holdfast|process)_[a-z0-9_]+)"')
    return {name for path in paths for name in literal.findall(path.read_text("utf-8"))}


def start_daemons(t):
    """Start daemons in a state in which each metric has a sample.  Return a function that scrapes them."""
    t.need_fuse()
    c = t.cluster(3, tls=True)
    ports = [("node", t.free_port(c.host)) for _ in c.nodes]
    for node, (_, port) in zip(c.nodes.values(), ports):
        node.start(options=["--http", f"{c.host}:{port}"])
    c.wait_leader()
    c.wait_files()
    ports.append(("mount", t.free_port(c.host)))
    mount = c.mount("a", options=f"ttl=10m,timeout=2m,autorenew,http={c.host}:{ports[-1][1]}")
    gateway = Gateway(c, options=(*Signer(t).options, "--tls", c.tls("gateway/test"))).wait_ready()

    def start_job(name, *options):
        return Process(t, name, [t.program("holdfast"), "run", "--cluster", c.addresses(),
                                 "--tls", c.tls("client/test"), *options, name, "--", "sleep", "600"])

    def break_lock(name):
        wait_for(lambda: os.path.exists(mount.path(name)))
        c.cli("break", "--now", name, "--token", mount.token(name))

    # A scheduled job, and a waiter that another hold blocks.
    start_job("scheduled", "--at-least", "10m")
    os.close(mount.acquire("busy"))
    start_job("busy", "--wait", "10m")
    # A loss that the mount reports, and one that the nodes report.
    os.close(mount.acquire("lost-lease"))
    break_lock("lost-lease")
    start_job("lost-job").expected = True
    break_lock("lost-job")

    def scrape():
        for _ in range(25):  # A user counts as a top user from 100 requests a minute.
            mount.read("busy")
        return [*((program, telemetry.metrics(port)) for program, port in ports),
                ("gateway", prometheus.parse(gateway.get("/metrics").body.decode()))]
    return scrape


def metric_names(t, root):
    scrape = start_daemons(t)
    names, unseen = set(), metrics_in_source(root)

    def is_complete():
        for program, families in scrape():
            for name, family in families.items():
                for _, labels in family.samples:
                    unseen.discard(name)
                    names.add(f"{program} {name} {family.type}")
                    names.update(f"{program} {name}{{{label}}}" for label, _ in labels)
        return not unseen

    try:
        wait_for("a sample of each metric", 120, is_complete, 0.5)
    except Failed as error:
        raise Failed(f"cannot read the labels of {', '.join(sorted(unseen))}: {error}.  If a new metric appears only "
                     "in some states, create such a state in start_daemons() of public_metrics.py.") from None
    return names
