"""The blocking Python loads of tools/bench/libraries.py.  libraries_bench/worker.py describes the input and output."""
import functools
import http.client
import json
import os
import ssl
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import holdfast
from contention import CONTENDERS, FIRST_HOLDS_S, Holds

NAME = f"bench/{os.getpid()}"
TTL_S = 30
WAIT_S = 120
Release = Callable[[], object]
Acquire = Callable[[float], Release]  # Takes the seconds for which Holdfast may wait.  The peers always wait.


def bare(url: str) -> Acquire:
    scheme, address = url.split("://")
    connection = (http.client.HTTPConnection(address) if scheme == "http" else http.client.HTTPSConnection(
        address, context=ssl.create_default_context(cafile=os.environ["CA_FILE"])))

    def post(path: str, **fields: Any) -> Any:
        body = json.dumps({"lock_id": NAME, "owner_id": "bare", **fields}).encode()
        connection.request("POST", path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != 200:
            sys.exit(f"POST {path} failed with status {response.status}: {response.read()!r}")
        return json.loads(response.read())

    def acquire(_wait: float) -> Release:
        token = post("/locks/acquire", ttl=TTL_S)["token"]
        return lambda: post("/locks/release", token=token)
    return acquire


def library(url: str) -> Acquire:
    client = holdfast.Client(url, ca_file=os.environ["CA_FILE"])
    return lambda wait: client.lock(NAME, ttl=TTL_S, wait=wait).release


def acquire_peer(lock: Any) -> Release:
    def release() -> None:
        if lock.release() is False:  # redis-py returns None from a successful release.
            sys.exit(f"cannot release {lock!r}")

    if not lock.acquire():
        sys.exit(f"cannot acquire {lock!r}")
    return release


def etcd(address: str) -> Acquire:
    import etcd3  # type: ignore[import]
    client = etcd3.client(*address.split(":"))
    # The client never revokes its leases.  A long TTL keeps their expiry out of the later rounds.
    return lambda _wait: acquire_peer(client.lock(NAME, ttl=3600))


def kazoo(address: str) -> Acquire:
    from kazoo.client import KazooClient  # type: ignore[import]
    client = KazooClient(address)
    client.start(60)
    return lambda _wait: acquire_peer(client.Lock(f"/{NAME}"))


def redis(address: str) -> Acquire:
    from redis import Redis  # type: ignore[import]
    client = Redis.from_url(f"redis://{address}")
    return lambda _wait: acquire_peer(client.lock(NAME, timeout=TTL_S))


def cycles(acquire: Acquire, seconds: float) -> list[float]:
    count, start = 0, time.monotonic()
    while count == 0 or time.monotonic() - start < seconds:
        acquire(0)()
        count += 1
    return [count, time.monotonic() - start]


def handoffs(clients: list[Acquire], amount: float) -> list[float]:
    holds = Holds()

    def contend(contender: int) -> None:
        while len(holds) < amount:
            release = clients[contender](WAIT_S)
            start = time.monotonic()
            if len(holds) < CONTENDERS:
                time.sleep(FIRST_HOLDS_S)
            holds.add(contender, start)
            release()

    with ThreadPoolExecutor(CONTENDERS) as pool:
        list(pool.map(contend, range(CONTENDERS)))
    return holds.numbers()


def main() -> None:
    modes: dict[str, Callable[[str], Acquire]] = {
        "bare": bare, "library": library, "etcd3": etcd, "kazoo": kazoo, "redis": redis}

    @functools.cache
    def client(_number: int) -> Acquire:
        try:
            return modes[sys.argv[1]](sys.argv[2])
        except ModuleNotFoundError as error:
            sys.exit(f"the Python module {error.name} is not installed; run tools/deps peers")

    workloads: dict[str, Callable[[float], list[float]]] = {
        "cycles": lambda seconds: cycles(client(0), seconds),
        "handoffs": lambda amount: handoffs([client(0)] * CONTENDERS, amount),
        "handoffs-unshared": lambda amount: handoffs([client(i) for i in range(CONTENDERS)], amount)}
    for workload, amount in map(str.split, sys.stdin):
        print(*workloads[workload](float(amount)), flush=True)


if __name__ == "__main__":
    main()
