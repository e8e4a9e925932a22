#!/usr/bin/python3
"""Versions and levels as operators see them: `holdfast status`, its --check for scripts, and `holdfast cluster
level` with --hold and --release."""
# seconds: 10
import json
import os
import re
import subprocess
import time

from cluster import check, equal, run_case, wait_for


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


def wait_until_held_by(c, numbers):
    """Wait until the only obstacle to a higher level is an operator's hold on these nodes."""
    def only_these():
        reasons = status(c)["level_kept_by"]
        return nodes_in(" ".join(reasons)) == numbers and all("operator" in reason for reason in reasons)
    wait_for(f"the level to be held by nodes {numbers}", 60, only_these, 0.1)


def holders(c):
    return {n["id"]: n.get("level_held") for n in c.cli_json("cluster", "level")["nodes"]}


def held_from_the_start(t):
    """Start a cluster that is held at feature level 0, as after an upgrade.  Each node stores the hold in a file."""
    c = t.cluster(3, tls=True, options=["--level-wait", "1s"])
    for node in c.nodes.values():
        os.mkdir(node.data)
        with open(os.path.join(node.data, "level-held"), "w"):
            pass
    c.start()
    c.cli("acquire", "used", "--timeout", "60s")  # An unused cluster has no state to roll back to.
    return c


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


def held_level_is_reported(c):
    wait_until_held_by(c, [1, 2, 3])
    s = status(c)
    equal((s["level"], s["level_rises_ms"]), (0, 0), "level, rises")
    line = level_line(status_text(c))
    equal(re.findall(r"\d+", line), ["0", str(s["level_newest"]), "1", "2", "3"], f"levels and nodes in {line!r}")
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
    line = level_line(c.cli("cluster", "level").stdout)
    check(away.id in nodes_in(line), f"node {away.id} is not named as an obstacle: {line}")
    away.start()
    away.wait_ready()
    wait_until_held_by(c, [away.id])
    time.sleep(2)  # Twice --level-wait.  A level never falls, so one look afterwards is enough.
    equal(status(c)["level"], 0, "level: one holder is enough")


def level_rises_after_release(c):
    c.cli("cluster", "level", "--release")
    newest = status(c)["level_newest"]
    wait_for("the level to rise", 60, lambda: status(c)["level"] == newest, 0.1)
    equal(level_line(status_text(c)), f"level: {newest}", "the level")
    equal(holders(c), {1: False, 2: False, 3: False}, "holders")
    equal(nodes_in(c.cli("cluster", "level", "--hold").stdout), [1, 2, 3], "nodes that confirm the hold")
    equal(holders(c), {1: True, 2: True, 3: True}, "holders")


def lost_quorum_is_reported(c):
    for node in c.followers():
        node.kill()
    wait_for("the leader to give up", 60, lambda: problems(c)[0] == 69, 0.1)
    found = problems(c)[1]
    check(("majority", None) in found, f"the lost quorum is not among the problems: {found}")
    lines = c.cli("status", "--check", ok=False).stdout
    check("1 of 3" in lines, f"--check does not count the voters: {lines}")


def main(t):
    c = held_from_the_start(t)
    programs_report_one_version(t, c)
    held_level_is_reported(c)
    release_names_an_unreachable_node(c)
    level_rises_after_release(c)
    for wrong in (["cluster"], ["cluster", "fly"], ["cluster", "level", "--hold", "--release"], ["ls", "--check"]):
        equal(c.cli(*wrong, ok=False).returncode, 2, f"holdfast {' '.join(wrong)}")
    lost_quorum_is_reported(c)


if __name__ == "__main__":
    run_case(main)
