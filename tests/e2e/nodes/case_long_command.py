#!/usr/bin/python3
"""A command that the leader or the followers apply for longer than the election timeout causes no election."""
# seconds: 20
# sanitized: no
from pathlib import Path

from cluster import check, equal, run_case

ELECTION_MS = 1500
SLEEP_MS = 4  # For each byte that slow_free.so appends to its file.
HOLDS = 8192


def elections(c):
    """Return each node's term and number of candidacies."""
    return {n.id: (s["term"], s["elections"]) for n in c.nodes.values() for s in [n.wait_ready()]}


def trigger(t, node):
    return Path(t.directory, f"slow{node.id}")


def close_large_session(t, c, slow_nodes):
    with c.wait_leader().connect() as client:
        client.open_session()
        for first in range(0, HOLDS, 16):
            paths = [f"lock-{i}" for i in range(first, first + 16)]
            equal(client.command("acquire", paths, f7="owner", f9=2)["code"], "ok", "the result of an acquire")
        c.wait_digests_equal()
        before = elections(c)
        for node in slow_nodes:
            trigger(t, node).touch()
        equal(client.command("session-close")["code"], "ok", "the result of the close")
    c.wait_digests_equal()
    for node in slow_nodes:
        # A randomized election timeout is at most twice the configured one.
        check(trigger(t, node).stat().st_size * SLEEP_MS > 2 * ELECTION_MS, f"node {node.id} was not delayed enough")
        trigger(t, node).unlink()
    equal(elections(c), before, f"terms and elections after nodes {[node.id for node in slow_nodes]} were slow")


def main(t):
    c = t.cluster(3, options=["--election-timeout-ms", str(ELECTION_MS)], tls=True)
    for node in c.nodes.values():
        node.start(env={"LD_PRELOAD": f"{t.build}/tests/e2e/slow_free.so", "SLOW_FREE_FILE": str(trigger(t, node))})
    close_large_session(t, c, [c.wait_leader()])
    close_large_session(t, c, c.followers())


if __name__ == "__main__":
    run_case(main)
