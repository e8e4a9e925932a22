#!/usr/bin/python3
"""holdfast run with TLS, where the mount authorizes the acquire that opens an ordinary user's session."""
# seconds: 5
# sanitized: no
import os

from cluster import equal, run_case
from run_entries import (QuietBench, SocketClient, finished_run_emits_a_release_event,
                         uncontended_run_acquires_with_the_open)


def acquire_checks_directory_permissions(bench):
    """The mount checks the directory's mode for an acquire that arrives with the open."""
    for mode, granted in ((0o755, False), (0o777, True)):
        directory = f"mode{mode:o}"
        os.mkdir(bench.mount.path(directory))
        os.chmod(bench.mount.path(directory), mode)
        with SocketClient(bench.mount) as client:
            result = client.open_with(f"{directory}/x")
        equal((result["session_id"] != 0, result["token"] != 0), (True, granted), f"session and grant in {directory}")
        equal(len(bench.show(f"{directory}/x")["holds"]), int(granted), f"holds in {directory}")


def retried_open_gets_the_first_session(bench):
    """A retry on a new connection gets the first session, and may use it."""
    with SocketClient(bench.mount) as first, SocketClient(bench.mount) as second:
        opened = first.open_with("retried")
        equal(second.open_with("retried")["session_id"], opened["session_id"], "session of the retry")
        second.session_id = opened["session_id"]
        second.command("session-close")
    equal(bench.show("retried")["holds"], [], "holds after the close")


def main(t):
    t.need_root()
    t.need_fuse()
    bench = QuietBench(t, tls=True)
    for part in (uncontended_run_acquires_with_the_open, finished_run_emits_a_release_event,
                 acquire_checks_directory_permissions,
                 retried_open_gets_the_first_session):
        part(bench)


if __name__ == "__main__":
    run_case(main)
