#!/usr/bin/python3
"""All nodes export the same job metrics after random runs, restarts, snapshots and a new node.  A wrong clock, a bad
file and a take-over hide no hold."""
# seconds: 25
import os
import subprocess
import time

from cluster import Failed, check, equal, run_case, wait_for
from gateway import PATIENT, Gateway
from history_records import add_holds, columns, corrupt, make_leader, records
from seed import rng
from simulated_time import HOUR, Clock, job_metrics, run_job

ADDRESSES = {}


def start(node, env=None, options=()):
    address = ADDRESSES.setdefault(node.id, f"127.0.0.1:{node.cluster.test.free_port('127.0.0.1')}")
    return node.start(options=("--http", address, *options), env=env)


def wait_for_equal_metrics(c):
    def are_equal():
        try:
            found = [job_metrics(ADDRESSES[node.id]) for node in c.nodes.values()]
        except OSError:
            return False
        for metrics in found:
            equal(float(metrics.get('holdfast_job_last_failure_timestamp_seconds{lock="good"}', 0)), 0, "a failure")
        differences[:] = [sorted(metrics.items() ^ found[0].items()) for metrics in found]
        return found[0] and not any(differences)

    differences = []
    records(c)
    try:
        wait_for("equal metrics on all nodes", 120, are_equal, 0.1)
    except Failed:
        print("differences from the first node:", *differences, sep="\n")
        raise


def metrics_do_not_depend_on_the_order_of_records(c, g):
    choices = rng()
    for _ in range(4):
        node = choices.choice(list(c.nodes.values()))
        choices.choice((node.kill, lambda: corrupt(node)))()
        for _ in range(16):
            run_job(c, choices.choice("aaab"), choices.choice((0, 0, 1)), choices.choice(("", "10ms", "10ms", "50ms")))
        run_job(c, "good")
        if choices.random() < 0.8:
            add_holds(c, g, [])
        start(node)
        wait_for_equal_metrics(c)
    new = c.add_node(4)
    new.joining = True
    c.cli("member", "add", start(new).member, cluster=c.addresses(1, 2, 3))
    wait_for_equal_metrics(c)


def wrong_clock_hides_no_hold(c):
    def hold(name):
        token = c.cli_json("acquire", name, "--ttl=10m")["token"]
        moments[name] = int(time.time()) + 1
        time.sleep(max(0, moments[name] + 0.1 - time.time()))
        c.cli("release", name, "--token", token)
        for each, moment in moments.items():
            for period in ("--since", "1h"), ("--at", f"@{moment}"):
                equal(len(records(c, each, *period)), 1, f"the holds of {each} with {period}")
            equal(records(c, each, "--until", "1h"), [], f"the holds of {each} an hour ago")

    moments, clock = {}, Clock(c.test, wall=-8 * HOUR)
    make_leader(c, c.nodes[1])
    hold("before")
    c.nodes[2].kill()
    time.sleep(0.6)  # Cluster time omits this idle period, and the next leader's clock cannot tell its length.
    make_leader(c, start(c.nodes[2], clock.env))
    hold("during")
    clock.set_wall(0)
    make_leader(c, c.nodes[1])
    hold("after")


def another_node_responds_for_a_bad_file(c):
    node, expected = c.nodes[3], columns(records(c, "a"), "token")
    trigger = os.path.join(c.test.directory, "fault")
    for fault in {"FAILIO_HANG": "1"}, {}:
        node.kill()
        make_leader(c, start(node, {**Clock(c.test).env, "LD_PRELOAD": c.test.program("failio.so"), **fault,
                                    "FAILIO_DIR": node.data + "/history.db", "FAILIO_CALL": "write",
                                    "FAILIO_FILE": trigger}))
        open(trigger, "w").close()
        run_job(c, "other")
        equal(columns(records(c, "a"), "token"), expected, f"the holds with the fault {fault}")
    wait_for("the report", 60, lambda: "node 3 cannot store" in c.cli("status", "--check", ok=False).stdout, 0.1)


def take_over_keeps_the_history(c):
    make_leader(c, c.nodes[1])
    expected = columns(records(c, "a"), "token", "start")
    for node in c.nodes.values():
        node.kill()
    os.rename(c.nodes[1].data, old := os.path.join(c.test.directory, "old"))
    new = c.test.cluster(1)
    subprocess.run(new.nodes[1].argv(("--restore", old, "--take-over", "--restore-wait", "0")), check=True)
    new.start().wait_leader()
    check(expected, "there are no records")
    equal(columns(records(new, "a"), "token", "start"), expected, "the holds after the take-over")


def main(t):
    c = t.cluster(3, options=("--snapshot-log-bytes", "8192"))
    for node in c.nodes.values():
        start(node)
    c.wait_files()
    metrics_do_not_depend_on_the_order_of_records(c, Gateway(c, options=PATIENT).wait_ready())
    wrong_clock_hides_no_hold(c)
    another_node_responds_for_a_bad_file(c)
    take_over_keeps_the_history(c)


if __name__ == "__main__":
    run_case(main)
