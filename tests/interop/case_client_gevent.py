#!/usr/bin/python3
"""The blocking Python client works with gevent, which turns its scheduler thread into a greenlet."""
# seconds: 5
# sanitized: no
import importlib.util
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
from client_drivers import ROOT, run  # noqa: E402
from client_scenarios import start_gateway  # noqa: E402
from cluster import Missing, run_case  # noqa: E402

PROGRAM = """
from gevent import monkey
monkey.patch_all()
import asyncio, os, sys
import gevent, holdfast

client = holdfast.Client(timeout=60)

def work():
    with client.lock("job", ttl=600, wait=600) as lock:
        assert client.get("job").token == lock.token

workers = [gevent.spawn(work) for _ in range(5)]
while any(workers):
    assert not asyncio._get_running_loop(), "the application sees the scheduler's loop"
    gevent.sleep(0)
gevent.joinall(workers, raise_error=True)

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
        gevent.sleep(1)
        assert os.getpid() not in callers, "the parent's scheduler runs in the child"
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0
"""


def main(t):
    if not importlib.util.find_spec("gevent"):
        raise Missing("python3-gevent", "interop")
    gateway = start_gateway(t.cluster(1).start(), "plain")
    run([sys.executable, "-c", PROGRAM], t.directory, PYTHONPATH=str(ROOT / "tools/clients/python"),
        HOLDFAST_URL=f"http://localhost:{gateway.port}")


if __name__ == "__main__":
    run_case(main)
