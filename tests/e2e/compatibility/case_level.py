#!/usr/bin/python3
"""Versions and feature levels as operators see them, and the rise of old data to feature level 10.

This covers `holdfast status`, its --check for scripts, and `holdfast cluster level` with --hold and --release."""
# seconds: 30
import json
import os
import re
import subprocess

from cluster import check, equal, run_case, wait_for
from released import hold_level, stored_cluster

LOWEST_LEVEL = 10  # A node serves at no lower feature level.
NO_RISE = ("--level-wait", "1h")  # Longer than the test, so a rise cannot be the result of waiting.


def problems(c):
    """Return the exit status of --check and its problems as (type, node), ignoring a full disk of this machine."""
    done = c.cli("status", "--check", "--json", ok=False)
    found = [(p["problem"], p.get("node")) for p in json.loads(done.stdout)["problems"]]
    relevant = [p for p in found if p[0] != "disk"]
    return (0 if done.returncode == 1 and found and not relevant else done.returncode), relevant


def status_text(c, *options):
    """Return the output of `holdfast status`, waiting out an election (exit status 69)."""
    def with_leader():
        done = c.cli("status", *options, ok=False)
        check(done.returncode in (0, 69), f"holdfast status: exit {done.returncode}: {done.stderr}")
        return done.returncode == 0 and done.stdout
    return wait_for("a leader", 60, with_leader, 0.1)


def status(c):
    return json.loads(status_text(c, "--json"))


def nodes_in(text):
    return [int(number) for number in re.findall(r"\bnode (\d+)", text)]


def level_line(text):
    return next(line for line in text.splitlines() if line.startswith("level:"))


def holders(c):
    return {n["id"]: n.get("level_held") for n in c.cli_json("cluster", "level")["nodes"]}


def programs_report_one_version(t, c):
    """All programs and outputs report the same version."""
    s = status(c)
    versions = {n["version"] for n in s["nodes"]}
    equal(len(versions), 1, f"versions: {versions}")
    version = versions.pop()
    for program in ("holdfast", "holdfastd", "mount.holdfast", "holdfast-gateway"):
        told = subprocess.run([t.program(program), "--version"], capture_output=True, text=True, timeout=60, check=True)
        equal(told.stdout, f"{program} {version}\n", "--version")
    lines = status_text(c).splitlines()
    check(lines[0].endswith("VERSION") and lines[1].endswith(version), f"the column: {lines}")


def new_cluster_has_the_newest_level(c):
    wait_for("the newest level", 60, lambda: (s := status(c))["level"] == s["level_newest"], 0.1)
    s = status(c)
    equal((s["level_rises_ms"], s["level_kept_by"]), (0, []), "the time until a rise, and its obstacles")
    equal(level_line(status_text(c)), f"level: {s['level']}", "the level")
    equal(holders(c), {1: False, 2: False, 3: False}, "holders")


def hold_is_reported(c):
    equal(nodes_in(c.cli("cluster", "level", "--hold").stdout), [1, 2, 3], "nodes that confirm the hold")
    equal(holders(c), {1: True, 2: True, 3: True}, "holders")
    wait_for("--check to accept a held level", 60, lambda: problems(c) == (0, []), 0.1)


def release_names_an_unreachable_node(c):
    """An unreachable node may hold the feature level, so --release does not complete and names that node."""
    away = c.followers()[0]
    away.kill()
    wait_for("--check to report the node", 60, lambda: problems(c) == (1, [("away", away.id)]), 0.1)
    lines = c.cli("status", "--check", ok=False).stdout
    check(away.id in nodes_in(lines), f"--check does not name node {away.id}: {lines}")
    status_text(c)  # Without --check the exit status is 0.
    done = c.cli("cluster", "level", "--release", ok=False)
    equal(done.returncode, 69, f"release without one: {done.stdout}{done.stderr}")
    equal(nodes_in(done.stderr), [away.id], f"nodes in {done.stderr!r}")
    away.start()
    away.wait_ready()
    equal(holders(c), {number: number == away.id for number in c.nodes}, "holders after the node's restart")
    equal(nodes_in(c.cli("cluster", "level", "--release").stdout), [1, 2, 3], "nodes that confirm the release")
    equal(holders(c), {1: False, 2: False, 3: False}, "holders")


def lost_quorum_is_reported(c):
    for node in c.followers():
        node.kill()
    wait_for("the leader to give up", 60, lambda: problems(c)[0] == 69, 0.1)
    found = problems(c)[1]
    check(("majority", None) in found, f"the lost quorum is not among the problems: {found}")
    lines = c.cli("status", "--check", ok=False).stdout
    check("1 of 3" in lines, f"--check does not count the voters: {lines}")


def held_old_data_is_refused(c, level):
    """The hold promises a rollback, which the rise to the lowest level would prevent."""
    hold_level(c)
    for node in [*c.nodes.values()] * 2:  # The second start would succeed if the first had raised the level.
        check(node.start().process.wait(60) != 0, f"node {node.id} reports success")
        message, marker = node.process.last_text(), os.path.join(node.data, "level-held")
        check(f"feature level {level} " in message and marker in message, f"the level or remedy is missing: {message}")
    for node in c.nodes.values():
        os.unlink(os.path.join(node.data, "level-held"))


def old_data_rises_immediately(c):
    """The rise needs only a quorum, and precedes the first command.  A hold then no longer prevents a start."""
    *quorum, late = c.nodes.values()
    for node in quorum:
        node.start()
    c.cli("acquire", "first-command", "--timeout", "60s")
    equal(c.wait_leader().wait_ready()["level"], LOWEST_LEVEL, "the level after the first command")
    late.start()
    c.wait_digests_equal()
    # With all nodes connected, a cluster that is younger than --level-wait rises further.
    check(late.wait_ready()["level"] >= LOWEST_LEVEL, "the node that started later has too low a level")
    c.cli("cluster", "level", "--hold")
    stop(c)
    c.start().wait_digests_equal()
    equal(holders(c), {1: True, 2: True, 3: True}, "holders after a restart")


def stop(c):
    for node in c.nodes.values():
        node.process.shut_down()


def main(t):
    for version, level in ("0.1.0", 0), ("0.9.0", 9):
        c = stored_cluster(t, version, NO_RISE)
        held_old_data_is_refused(c, level)
        old_data_rises_immediately(c)
        stop(c)
    c = t.cluster(3, tls=True).start()
    programs_report_one_version(t, c)
    new_cluster_has_the_newest_level(c)
    hold_is_reported(c)
    release_names_an_unreachable_node(c)
    for wrong in (["cluster"], ["cluster", "fly"], ["cluster", "level", "--hold", "--release"], ["ls", "--check"]):
        equal(c.cli(*wrong, ok=False).returncode, 2, f"holdfast {' '.join(wrong)}")
    lost_quorum_is_reported(c)


if __name__ == "__main__":
    run_case(main)
