#!/usr/bin/python3
"""A backup can outlast --timeout while the node writes its snapshot, and an abandoned one leaves nothing behind."""
# seconds: 10
import glob
import os
import pathlib
import subprocess
import time

from cluster import check, equal, run_case, wait_for

TIMEOUT_S = 5


def main(t):
    c = t.cluster(1)
    node, delay = c.nodes[1], pathlib.Path(t.directory, "delay")
    exports = os.path.join(node.data, "incoming-")
    # The library polls for the file's removal, so the snapshot thread uses CPU time, as for a large table.
    node.start(env={"LD_PRELOAD": t.program("failio.so"), "FAILIO_DIR": exports, "FAILIO_CALL": "write",
                    "FAILIO_FILE": str(delay), "FAILIO_HANG": "1",
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
    c.wait_files()

    def start_backup():
        wait_for("the previous export to end", 60, lambda: not glob.glob(exports + "*"))
        delay.touch()
        backup = subprocess.Popen([t.program("holdfast"), "snapshot", "save", os.path.join(t.directory, "locks.db"),
                                   "--cluster", c.addresses(), "--timeout", f"{TIMEOUT_S}s"])
        wait_for("the export to begin", 60, lambda: glob.glob(exports + "*"))
        return backup

    with start_backup() as backup:
        time.sleep(2)  # The node reports progress once a second.
        backup.terminate()
    delay.unlink()

    with start_backup() as backup:
        time.sleep(TIMEOUT_S + 1)
        is_waiting = backup.poll() is None
        delay.unlink()
    check(is_waiting, "the backup did not wait for the snapshot")
    equal(backup.returncode, 0, "the backup's exit status")


if __name__ == "__main__":
    run_case(main)
