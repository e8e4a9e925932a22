#!/usr/bin/python3
"""The history survives the loss of a node or a file, reports what it cannot recover, and never delays a lock."""
# seconds: 20
import os
import pathlib

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway, problem
from history_records import add_holds, corrupt, make_leader
from json_shapes import judge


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
