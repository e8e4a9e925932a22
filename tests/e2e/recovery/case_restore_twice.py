#!/usr/bin/python3
"""Each restore of one backup outranks the data that it replaces, or warns if that data is gone."""
# seconds: 5
import os
import shutil

from cluster import check, equal, run_case

ERA_GAP = 10**14


def main(t):
    c = t.cluster(1, tls=True).start()
    node, backup = c.nodes[1], os.path.join(t.directory, "backup.db")
    c.cli("snapshot", "save", backup)
    for keeps_data, era in (True, 1), (True, 2), (False, 1):
        node.process.end()
        os.rename(node.data, node.data + ".old")
        if not keeps_data:
            shutil.rmtree(node.data + ".old")
        restore = node.start(options=["--restore", backup, "--restore-wait", "0", "--take-over"]).process
        equal(restore.wait(60), 0, "the status of the restore")
        check(keeps_data or "fencing tokens can decrease" in restore.last_text(), "the restore does not warn")
        shutil.rmtree(node.data + ".old", ignore_errors=True)
        equal(c.start().wait_leader().status(60)["last_index"] // ERA_GAP, era, "the era")


if __name__ == "__main__":
    run_case(main)
