"""A thread that reopens a name in a wait directory never queues behind the lock that it has just closed."""
import concurrent.futures
import contextlib
import os
import re
import tempfile
import urllib.request

from mountlib import Mount, Node
from ports import free_ports

# seconds: 3
OPTIONS = None
THREADS, CYCLES = 64, 50


def test_no_acquire_is_queued_if_each_thread_has_its_own_name():
    def cycle(number):
        for _ in range(CYCLES):
            os.close(os.open(m.path(f".wait=60s/job{number}"), os.O_RDWR))

    http = f"127.0.0.1:{free_ports(1)[0]}"
    with tempfile.TemporaryDirectory() as directory, \
            contextlib.closing(Node(directory, options=("--http", http))) as node:
        node.wait_ready()
        with Mount("", node.address) as m, concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
            list(pool.map(cycle, range(THREADS)))
        with urllib.request.urlopen(f"http://{http}/metrics", timeout=60) as response:
            metrics = response.read().decode()
    results = {result: int(n) for result, n in
               re.findall(r'node_requests_total\{kind="acquire",result="(\w+)"\} (\d+)', metrics)}
    assert results["ok"] >= THREADS * CYCLES and not results.get("queued"), results
