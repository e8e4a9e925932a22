"""The blocking Python loads of tools/bench/libraries.py.  libraries_bench/measure.py describes the input and output."""
import http.client
import json
import os
import ssl
import sys
import time
from collections.abc import Callable
from typing import Any

import holdfast

NAME = f"bench/{os.getpid()}"
TTL_S = 30
Cycle = Callable[[], None]


def bare(url: str) -> Cycle:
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

    def cycle() -> None:
        post("/locks/release", token=post("/locks/acquire", ttl=TTL_S)["token"])
    return cycle


def library(url: str) -> Cycle:
    client = holdfast.Client(url, ca_file=os.environ["CA_FILE"])
    return lambda: client.lock(NAME, ttl=TTL_S).release()


def cycle_peer(lock: Any) -> None:
    if not lock.acquire() or lock.release() is False:  # redis-py returns None from a successful release.
        sys.exit(f"cannot acquire and release {lock!r}")


def etcd(address: str) -> Cycle:
    import etcd3  # type: ignore[import]
    client = etcd3.client(*address.split(":"))
    # The client never revokes its leases.  A long TTL keeps their expiry out of the later rounds.
    return lambda: cycle_peer(client.lock(NAME, ttl=3600))


def kazoo(address: str) -> Cycle:
    from kazoo.client import KazooClient  # type: ignore[import]
    client = KazooClient(address)
    client.start(60)
    return lambda: cycle_peer(client.Lock(f"/{NAME}"))


def redis(address: str) -> Cycle:
    from redis import Redis  # type: ignore[import]
    client = Redis.from_url(f"redis://{address}")
    return lambda: cycle_peer(client.lock(NAME, timeout=TTL_S))


def main() -> None:
    modes: dict[str, Callable[[str], Cycle]] = {
        "bare": bare, "library": library, "etcd3": etcd, "kazoo": kazoo, "redis": redis}
    try:
        cycle = modes[sys.argv[1]](sys.argv[2])
    except ModuleNotFoundError as error:
        sys.exit(f"the Python module {error.name} is not installed; run tools/deps peers")
    for seconds in map(float, sys.stdin):
        cycles, start, cpu = 0, time.monotonic(), time.process_time()
        while cycles == 0 or time.monotonic() - start < seconds:
            cycle()
            cycles += 1
        print(cycles, time.monotonic() - start, time.process_time() - cpu, flush=True)


if __name__ == "__main__":
    main()
