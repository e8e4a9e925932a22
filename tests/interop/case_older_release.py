#!/usr/bin/python3
"""Upgrades that meet programs of 0.9.0, the last release before the oldest one that can connect.

docs/operations/upgrade.md describes each step and each recovery."""
# seconds: 60
# sanitized: no
import os
import socket
import subprocess
import time
from pathlib import Path

import released
from cluster import Process, check, equal, run_case, wait_for
from leader import STABLE_LEADER


def replace(node, cluster):
    node.process.shut_down()
    released.start_node(cluster, node)


def start_job(t, cluster, mount, name):
    started = Path(t.directory, name + ".started")
    job = Process(t, name, [cluster.test.program("holdfast"), "run", "--ttl", "10m", mount.path(name), "--",
                            "sh", "-c", f"touch {started}; exec sleep 600"])
    wait_for(f"the start of {name}", 60, started.exists)
    return job


def rolling_upgrade_finds_old_programs_in_time(t, oldest):
    """A job on a mount of 1.0.0 connects only to the leader, so only a transfer of leadership reveals it."""
    new = t.cluster(3, options=STABLE_LEADER)
    previous, old = released.with_programs(new, released.programs()), released.with_programs(new, oldest)
    for node in new.nodes.values():
        released.start_node(previous, node)
    leader = new.wait_leader()
    old_mount = old.mount("old", options="host=old-mount,ttl=10m,session_ttl=10m")
    mount = previous.mount("previous", options="session_ttl=10m")
    jobs = [start_job(t, old, mount, "job"), start_job(t, previous, mount, "current-job")]
    os.close(old_mount.acquire("lease"))
    holds = {name: mount.token(name) for name in ("job", "current-job", "lease")}

    upgraded = new.followers()[0]
    replace(upgraded, new)
    new.wait_digests_equal()
    new.cli("leader", "transfer", upgraded.id)

    def check_names_both():
        done = new.cli("status", "--check", ok=False)
        programs = ("mount.holdfast/0.9.0 on host old-mount,", f" holdfast/0.9.0 on host {socket.gethostname()},")
        return done.returncode == 1 and all(program in done.stdout for program in programs)

    wait_for("both programs in the check", 60, check_names_both, 0.2)
    time.sleep(2)  # As in the manual: the programs must outlast repeated refusals.
    new.cli("leader", "transfer", leader.id)
    wait_for("the old mount", 60, lambda: old_mount.try_acquire("after"))
    equal({name: mount.token(name) for name in holds}, holds, "the tokens after the check")
    equal([job.alive() for job in jobs], [True, True], "which jobs still run")

    done = subprocess.run([t.program("holdfast"), "run", old_mount.path("new-cli"), "--", "true"],
                          capture_output=True, text=True, check=False)
    check(done.returncode != 0 and "(0.9.0" in done.stderr and "Holdfast 1.0.0" in done.stderr,
          f"the CLI does not refuse the old mount: {done}")
    for job in jobs:
        job.end()
    for program in (old_mount, mount, *new.nodes.values()):
        program.close()


def partly_upgraded_cluster_recovers(t, oldest):
    new = t.cluster(3, options=STABLE_LEADER)
    old = released.with_programs(new, oldest)
    for node in new.nodes.values():
        node.data += "-old"
        released.start_node(old, node)
    last = new.wait_leader()
    first, second = new.followers()
    tokens = {"before": old.cli_json("acquire", "--ttl", "1h", "before")["token"]}

    # One upgraded node is isolated, and can be rolled back.
    replace(first, new)
    wait_for("the refusal of the old leader", 60, lambda: "which is too old" in first.process.last_text())
    tokens["isolated"] = old.cli_json("acquire", "--ttl", "1h", "isolated")["token"]
    replace(first, old)
    new.wait_digests_equal()

    # Two upgraded nodes serve without the third, which joins them once it is upgraded.
    for node in (first, second):
        replace(node, new)
    tokens["quorum"] = new.cli_json("acquire", "--ttl", "1h", "quorum")["token"]
    check(old.cli("acquire", "quorum", "--timeout", "2s", ok=False).returncode != 0, "the old node grants a lock")
    done = new.cli("status", "--check", ok=False)
    check(done.returncode != 0 and "holdfastd/0.9.0" in done.stdout, f"the check does not name the old node: {done}")
    replace(last, new)
    new.wait_digests_equal()
    wait_for("a healthy cluster", 60, lambda: all(p["problem"] == "outdated"
                                                  for p in new.cli_json("status", ok=False)["problems"]))
    new.cli("leader", "transfer", last.id)
    equal({lock["path"]: lock["holds"][0]["token"] for lock in new.cli_json("ls")["locks"]}, tokens, "the leases")


def main(t):
    t.need_fuse()
    oldest = released.programs(released.RELEASES["0.9.0"])
    rolling_upgrade_finds_old_programs_in_time(t, oldest)
    partly_upgraded_cluster_recovers(t, oldest)


if __name__ == "__main__":
    run_case(main)
