#!/usr/bin/python3
"""After the clocks of all nodes jump forward, the history has the new time, and no node reports a wrong clock."""
# seconds: 8
import time
from datetime import datetime

from cluster import run_case, wait_for
from simulated_time import HOUR, Clock, run_job


def main(t):
    c = t.cluster(3)
    clocks = {node: Clock(t, f"clock{number}", wall=-HOUR) for number, node in c.nodes.items()}
    for node, clock in clocks.items():
        node.start(clock.env)

    def error_of_history():
        run_job(c, "job", at_least=None)
        return time.time() - datetime.fromisoformat(c.cli_json("history", "job")["records"][0]["start"]).timestamp()

    def is_off(node):
        return node.process.text().count("clock is off") > node.process.text().count("clock is right again")

    leader = c.wait_leader()
    wait_for("the old time", 60, lambda: error_of_history() > HOUR / 2, 0.2)
    clocks[leader].set_wall(0)
    wait_for("the first node to notice its step", 60, lambda: is_off(leader))
    for clock in clocks.values():
        clock.set_wall(0)
    wait_for("the new time", 60, lambda: abs(error_of_history()) < HOUR / 2, 0.2)
    wait_for("all nodes to agree", 60, lambda: not any(map(is_off, clocks)))


if __name__ == "__main__":
    run_case(main)
