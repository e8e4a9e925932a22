#!/usr/bin/python3
"""The blocking Python client works with gevent and eventlet, which turn its scheduler thread into a greenlet."""
# seconds: 10
# sanitized: no
import importlib.util
import sys

from case_http_tls import TlsGateway, make_certificate
from client_dns_server import DnsServer, check_python_fork_in_outage
from client_drivers import ROOT, run
from client_scenarios import start_gateway
from cluster import Missing, run_case
from gateway import PATIENT

PATCHES = {"gevent": "import gevent as green, gevent.monkey; green.monkey.patch_all(); join = green.Greenlet.get",
           "eventlet": "import eventlet as green; green.monkey_patch(); join = green.greenthread.GreenThread.wait"}
PROGRAM = """
import asyncio, os, sys
import holdfast

client = holdfast.Client(timeout=60)

def work():
    with client.lock("job", ttl=600, wait=600) as lock:
        assert client.get("job").token == lock.token
        lock.set_note("renewed")

workers = [green.spawn(work) for _ in range(5)]
while not all(worker.dead for worker in workers):
    assert not asyncio._get_running_loop(), "the application sees the scheduler's loop"
    green.sleep(0)
list(map(join, workers))

async def acquire():
    lock = client.lock("parent", ttl=600)
    await asyncio.sleep(0.01)
    return lock

with asyncio.run(acquire()):
    # If the parent's scheduler also runs in the child, the two compete for the messages that wake it.
    loop, callers = holdfast._scheduler._loops[os.getpid()], []
    loop.call_soon_threadsafe(loop.call_later, 0.5, lambda: callers.append(os.getpid()))
    client.get("parent")
    if (child := os.fork()) == 0:
        work()
        green.sleep(1)
        assert os.getpid() not in callers, "the parent's scheduler runs in the child"
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0
"""


def main(t):
    for library in PATCHES:
        if not importlib.util.find_spec(library):
            raise Missing(f"python3-{library}", "interop")
    dns = DnsServer(t)
    cluster = t.cluster(1).start()
    plain = start_gateway(cluster, "plain")
    cert, key = make_certificate(t.directory, "gateway")
    secure = TlsGateway(cluster, "tls", (*PATIENT, "--tls-cert", cert, "--tls-key", key))
    secure.ca = cert
    secure.wait_ready()
    for library, patch in PATCHES.items():
        for url in f"http://localhost:{plain.port}", f"https://localhost:{secure.port}":
            run([sys.executable, "-c", patch + PROGRAM], t.directory, PYTHONPATH=str(ROOT / "tools/clients/python"),
                HOLDFAST_URL=url, HOLDFAST_CA_FILE=cert)
        check_python_fork_in_outage(dns, plain, f"{library}.locks.test", patch)


if __name__ == "__main__":
    run_case(main)
