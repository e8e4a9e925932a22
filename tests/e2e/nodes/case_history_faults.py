#!/usr/bin/python3
"""The history survives the loss of a node or a file, reports what it cannot recover, and never delays a lock."""
# seconds: 20
import os
import pathlib

from cluster import check, equal, run_case, wait_for
from commands.case_json import judge
from gateway import PATIENT, Gateway, problem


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


def wait_complete(c, tokens):
    """Every response on the way has either all holds or a gap."""
    def is_complete():
        if c.cli("history", "job", ok=False).returncode != 0:
            return False
        page = c.cli_json("history", "job")
        if not page["gaps"]:
            equal([record["token"] for record in page["records"]], tokens, "the holds of a history without gaps")
        return not page["gaps"]
    wait_for("a complete history", 120, is_complete, 0.1)


def corrupt(node):
    node.kill()
    for path in pathlib.Path(node.data).glob("history.db*"):
        path.write_bytes(b"\x55" * path.stat().st_size)


def faulty_file_does_not_affect_locks(c, g, tokens, **fault):
    node, trigger = c.nodes[1], pathlib.Path(c.test.directory, "fault")
    node.kill()
    node.start(env={"LD_PRELOAD": c.test.program("failio.so"), "FAILIO_DIR": node.data + "/history.db",
                    "FAILIO_CALL": "write", "FAILIO_FILE": str(trigger), **fault,
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
    make_leader(c, node)
    trigger.touch()
    for _ in range(2):
        add_holds(c, g, tokens)
        c.cli("history", "--timeout", "300ms", ok=False)  # A search makes the node write its records.
    trigger.unlink()
    wait_complete(c, tokens)


def main(t):
    c = t.cluster(3, options=("--snapshot-log-bytes", "8192")).start()
    g, tokens = Gateway(c, options=PATIENT).wait_ready(), []
    add_holds(c, g, tokens)
    first = c.wait_leader()
    corrupt(first)
    add_holds(c, g, tokens)
    wait_complete(c, tokens)
    make_leader(c, first.start())
    wait_complete(c, tokens)

    faulty_file_does_not_affect_locks(c, g, tokens, FAILIO_HANG="1")
    faulty_file_does_not_affect_locks(c, g, tokens)

    for node in c.nodes.values():
        node.kill()
    wait_complete(c.start(), tokens)

    for node in c.nodes.values():
        corrupt(node)
    c.start()
    wait_for("a new history", 120, lambda: c.cli("history", ok=False).returncode == 0, 0.1)
    page = c.cli_json("history", "job")
    judge(page, "history", "history")
    equal((page["records"], page["gaps"][0]["reason"], page["gaps"][0]["to"]), ([], "missed", page["complete_since"]),
          "the history after all copies are lost")

    for node in c.nodes.values():
        node.kill()
        node.start(options=("--history-mib", "0"))
    c.wait_leader()
    refused = c.cli("history", ok=False)
    check(refused.returncode == 1 and "history-mib" in refused.stderr, f"a disabled history: {refused}")
    problem(g.get("/history"), 501, "no-history", "a disabled history")


if __name__ == "__main__":
    run_case(main)
