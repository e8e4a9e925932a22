"""Wait for a lock with a Python client library, print "acquired", and hold the lock until the process is killed.

    client.py holdfast|zookeeper SERVERS NAME TTL

SERVERS is a comma-separated list, and TTL is in seconds.  client_failure.py runs this program.
"""
import math
import signal
import sys
from typing import Any


def holdfast_lock(servers: str, name: str, ttl_s: float) -> Any:
    import holdfast
    return holdfast.Client(servers).lock(name, ttl=ttl_s, wait=math.inf)


def zookeeper_lock(servers: str, name: str, ttl_s: float) -> Any:
    from kazoo.client import KazooClient  # type: ignore[import]
    client = KazooClient(servers, timeout=ttl_s)
    client.start(60)
    return client.Lock(f"/{name}")


def main() -> None:
    service, servers, name, ttl_s = sys.argv[1:]
    with {"holdfast": holdfast_lock, "zookeeper": zookeeper_lock}[service](servers, name, float(ttl_s)):
        print("acquired", flush=True)
        signal.pause()


if __name__ == "__main__":
    main()
