#!/usr/bin/python3
"""The guide's setups for Celery with Django, node-cron and a stand-in for gocron run a task once per period.

The schedulers fire every second and out of phase, so each period has attempts by both hosts at several offsets."""
# seconds: 90
# sanitized: no
import time
from concurrent.futures import ThreadPoolExecutor

from client_schedulers import celery, gocron, node_cron
from cluster import check, equal, run_case, wait_for
from frameworks import LIMIT_S, Application, kill_group
from gateway import PATIENT, Gateway


def start(gateway, framework, at_least):
    app = Application(gateway, f"{framework.__name__}{at_least}")
    url = f"http://{gateway.host}:{gateway.port}"
    return app, {host: app.start(host, framework(app, app.root / host, at_least), HOLDFAST_URL=url) for host in "ab"}


def wait_skips(hosts, count):
    """Wait until each host has skipped `count` more runs."""
    targets = {process: process.text().count("task skipped") + count for process in hosts.values()}
    for process, target in targets.items():
        wait_for(f"{process.name} to skip runs", LIMIT_S, lambda: process.text().count("task skipped") >= target)


def finished_run_excludes_the_rest_of_its_period(gateway, framework):
    app, hosts = start(gateway, framework, 600)
    app.wait_runs(1)
    wait_skips(hosts, 3)
    equal(len(app.runs()), 1, f"the number of runs of {app.name}")
    for process in hosts.values():
        kill_group(process)


def task_runs_again_in_later_periods(app, period_s):
    began, before = time.monotonic(), len(app.runs())
    app.wait_runs(before + 4)
    # The first of these runs can have acquired its lock before the measurement.
    check(time.monotonic() - began >= 2 * period_s, f"{app.name} ran more than once per period")


def long_run_excludes_until_killed(app, hosts, period_s):
    app.long.touch()
    app.wait_runs(1, "long-runs")
    wait_skips(hosts, 3 * period_s)
    runs = app.runs("long-runs")
    equal(len(runs), 1, f"the number of concurrent runs of {app.name}")
    kill_group(hosts.pop(runs[0]))
    app.wait_runs(2, "long-runs")
    kill_group(*hosts.values())


def check_framework(gateway, framework):
    finished_run_excludes_the_rest_of_its_period(gateway, framework)
    period_s = 2
    app, hosts = start(gateway, framework, period_s)
    wait_skips(hosts, 1)
    task_runs_again_in_later_periods(app, period_s)
    long_run_excludes_until_killed(app, hosts, period_s)


def main(t):
    gateway = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda framework: check_framework(gateway, framework), [celery, node_cron, gocron]))


if __name__ == "__main__":
    run_case(main)
