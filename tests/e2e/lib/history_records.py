"""Create, read and damage the history of a cluster."""
import pathlib

from cluster import Process, equal, wait_for


def start_run(c, *words):
    return Process(c.test, "run", [c.test.program("holdfast"), "run", "--cluster", c.addresses(), "--ttl=5m", *words])


def records(c, *words):
    return c.cli_json("history", *words)["records"]


def columns(rows, *names):
    return [tuple(row.get(name) for name in names) for row in rows]


def add_holds(c, g, tokens):
    """Take and release a lock until the nodes have compacted the entries of all earlier holds."""
    index = c.wait_leader().status(60)["last_index"]
    tokens.insert(0, g.acquire("job", "me").json["token"])
    equal(g.release("job", "me").status, 200, "release")
    wait_for("a snapshot", 120, lambda: g.acquire("filler", "me", note="x" * 200) and all(
        node.status(60)["snapshot_index"] > index + 10 for node in c.nodes.values() if node.alive()), 0)


def make_leader(c, node):
    wait_for(f"node {node.id} to lead", 120,
             lambda: c.leader() is node or c.cli("leader", "transfer", node.id, ok=False).returncode == 0, 0.1)


def corrupt(node):
    node.kill()
    for path in pathlib.Path(node.data).glob("history.db*"):
        path.write_bytes(b"\x55" * path.stat().st_size)
