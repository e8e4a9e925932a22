#!/usr/bin/python3
"""One cause gives one page, every real loss gives an alert, and nothing planned gives any.

Each row of TABLE happens on a protected cluster with TLS and an HTTPS gateway, while its metrics are recorded.
promtool replays them through the shipped rules at several phases of the scrape, and continues the final state for some
minutes.  A real Alertmanager then routes the resulting alerts as the manual says.  A real Prometheus runs with the
shipped files, in which only the clients' addresses differ, and must deliver the page of an outage itself.

Each group of rows is a case with its own cluster.  To run single rows:

    HOLDFAST_TEST_ROWS="failover throttles" tests/cases paging-planned
"""
# variants: planned dead_nodes no_quorum losses loops leaks
# seconds: 250
# sanitized: no
import json
import os
import resource
import shlex
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from alert_replay import LEAD_S, SCRAPE_S, Recording, replay
from cluster import check, equal, run_case, wait_for
from machines import Machines
from monitored_cluster import HOSTS, MOUNTS, NODES, MonitoredCluster
from programs import require

ROOT = Path(__file__).resolve().parents[2]
GROUP_WAIT_S = 30  # Alertmanager's default.  It delivers no alert that ends sooner.
QUOTAS = "quota holds=200\\nquota sessions=20\\nquota directories=200\\nquota files=100\\n"
RETRY = """try: fcntl.flock(open(f"/locks/busy{os.getuid()}"), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError: pass"""
LOSS = "holdfast_node_lock_loss_timestamp_seconds"


# ---- Steps that rows share ----

def as_user(uid, command):
    return f"setpriv --reuid {uid} --regid {uid} --clear-groups sh -c {shlex.quote(command)}"


def start_holder(c, host, name, command):
    """Start a command that holds the lock `name` until stop()."""
    c.start(host, f"exec setsid -w sh -c {shlex.quote('echo $$ >/tmp/holder; exec ' + command)}")
    if name:
        c.type("a", f"until holdfast history {name} | grep -qw held; do sleep 0.2; done")


def stop(c, host):
    c.type(host, "kill -- -$(cat /tmp/holder) || true")


def start_flock(c, host, uid):
    start_holder(c, host, f"job{uid}", as_user(uid, f"flock /locks/job{uid} sleep 600"))


def kill_node(c, host):
    c.type(host, "kill -KILL $(cat /run/holdfastd.pid)")


def start_nodes(c, hosts):
    for command in [c.start(host, "systemctl start holdfastd") for host in hosts]:
        equal(command.wait(60), 0, "the exit status of systemctl start")


def wait_until_healthy(r):
    r.wait_for_samples()
    wait_for("all nodes, mounts and gateways to be ready", 120, lambda: (
        r.latest("holdfast_node_ready") == [1] * 3 and r.latest("holdfast_node_voters_in_touch") == [3]
        and r.latest("holdfast_client_in_touch") == [1] * 3 and r.latest("holdfast_gateway_ready") == [1]
        and not any(r.latest("holdfast_mount_session_state", 'state="jeopardy"'))), 0.2)


def leader(c):
    members = json.loads(c.type("a", "holdfast member list --json"))["members"]
    return next(NODES[member["id"] - 1] for member in members if member["leader"])


def wait_for_loss(c, r, user, name):
    """Also follow the runbook of HoldfastLostHolds."""
    wait_for(f"the nodes to report the loss of {user}", 120, lambda: r.latest(LOSS, f'user="{user}"'), 0.2)
    c.type("a", f"until holdfast history --failed | grep -q {name}; do sleep 0.5; done")


# ---- Rows ----

def failover(c, _):
    start_flock(c, "web2", 2001)
    kill_node(c, host := leader(c))
    c.type("web1", "flock /locks/after-failover true")
    time.sleep(SCRAPE_S)
    start_nodes(c, [host])
    stop(c, "web2")


def rolling_upgrade(c, r):
    """Each installation takes 45 s, so a voter is missing for over two minutes in all."""
    start_flock(c, "web2", 2002)
    for host in sorted(NODES, key=leader(c).__eq__):
        c.type(host, f"holdfast member check {NODES.index(host) + 1} && systemctl stop holdfastd")
        time.sleep(45)
        start_nodes(c, [host])
        wait_until_healthy(r)
    c.type("web1", "systemctl restart holdfast-gateway")
    for host in MOUNTS:
        c.type(host, "systemctl restart holdfast-mount@locks")
    stop(c, "web2")


def throttles(c, _):
    c.type("web1", as_user(2003, """set -eC
        for round in 1 2 3 4; do
            for i in 1 2 3 4 5; do echo renew 1s >/locks/mail$i; ! (: >/locks/mail$i) 2>/dev/null || true; done
            holdfast run --at-least 1s /locks/report -- true
            while ls /locks | grep -qE 'mail|report'; do sleep 0.2; done
        done"""))


def node_down(c, r):
    kill_node(c, "c")
    wait_for("the leader to miss the node", 60, lambda: r.latest("holdfast_node_voters_in_touch") == [2], 0.2)


def outage(kind, seconds, uid, c, r):
    """web1 is idle, and web2 has a lock, which `protect` keeps for 45 s."""
    c.type("web1", "flock /locks/idle true")
    start_flock(c, "web2", uid)
    r.wait_for_samples()
    if kind == "dead":
        for host in NODES:
            kill_node(c, host)
        time.sleep(seconds)
        start_nodes(c, NODES)
    else:
        c.link(NODES, NODES, drop=True)
        time.sleep(seconds)
        c.link(NODES, NODES, drop=False)
    wait_until_healthy(r)
    stop(c, "web2")
    c.type("a", "until holdfast history | grep -qiE 'outage|no leader'; do sleep 0.5; done")  # From the runbook.
    wait_for("the page from the real Prometheus", 120, lambda: live_pages(c), 0.5)


def partition(uid, c, r):
    """Prometheus still reaches web2, but the nodes do not."""
    if uid:
        start_flock(c, "web2", uid)
        r.wait_for_samples()
    c.link(["web2"], NODES, drop=True)
    wait_for("web2 to be cut off", 120, lambda: r.latest("holdfast_client_in_touch", "web2") == [0], 0.2)
    if uid:
        wait_for_loss(c, r, f"web2:{uid}", f"job{uid}")


def lost_run(c, r):
    start_holder(c, "web2", "nightly", as_user(2010, "holdfast run /locks/nightly -- sleep 600"))
    c.link(["web2"], NODES, drop=True)
    wait_for_loss(c, r, "web2:2010", "nightly")
    c.link(["web2"], NODES, drop=False)
    wait_until_healthy(r)


def lost_library(c, r):
    shutil.copytree(ROOT / "tools/clients/python/holdfast", c.machines["web2"].root + "/root/holdfast")
    program = "import holdfast, time; lock = holdfast.Client().lock('pay/invoices', ttl=6); time.sleep(600)"
    start_holder(c, "web2", "pay/invoices", "env PYTHONPATH=/root HOLDFAST_URL=https://web1:8443 "
                 f"HOLDFAST_CA_FILE=/etc/holdfast-ca.crt HOLDFAST_BASIC_AUTH={c.add_user('pay')} "
                 f"python3 -c \"{program}\"")
    c.link(["web2"], ["web1"], drop=True)
    wait_for_loss(c, r, "http/pay", "pay/invoices")
    stop(c, "web2")


def wait_until_counted(c, r, metric, user, label, count):
    """Also follow the runbook: `holdfast status` names the user."""
    wait_for(f"{metric} to count {count} for {user}", 120,
             lambda: max(r.latest(metric, f'user="{user}"', f'"{label}"'), default=0) >= count, 0.2)
    c.type("a", f"until holdfast status | grep -qw {user}; do sleep 0.5; done")


def http_bug(bug, label, count, c, r):
    client = c.machines["web2"].copy(Path(__file__).with_name("prometheus") / "buggy_client.py", "/root")
    start_holder(c, "web2", None, f"env LOGIN={c.add_user(bug)} {client} {bug}")
    metric = "holdfast_node_quota_used" if label == "holds" else "holdfast_node_top_users"
    wait_until_counted(c, r, metric, f"http/{bug}", label, count)


def mount_loop(uid, label, statement, c, r):
    program = f"import fcntl, os\nfor _ in range(1200):\n    {statement}"
    c.type("web1", as_user(uid, f"flock /locks/busy{uid} python3 -c {shlex.quote(program)}"))
    wait_until_counted(c, r, "holdfast_node_top_users", f"web1:{uid}", label, 1000)


def leak(uid, quota, count, command, c, r):
    c.type("web1", as_user(uid, f"for i in $(seq {count}); do {command}; done; true"))
    wait_until_counted(c, r, "holdfast_node_quota_used", f"web1:{uid}", quota, count)


def stops_reading(c, r):
    """The events of a lease with a long name exceed the buffer of a reader that never reads."""
    start_holder(c, "web2", None, as_user(2024, """exec 3</locks/.holdfast/events; set -C
        { for i in $(seq 3000); do printf '%0250d\\n' $i; done; } >/locks/$(printf %0250d 0); sleep 600"""))
    wait_until_counted(c, r, "holdfast_node_top_users", "web2:2024", "stalled", 1)


@dataclass
class Row:
    cause: Callable[[MonitoredCluster, Recording], None]
    page: str | None = None
    warnings: tuple[str, ...] = ()  # Each is the alert's name and its user, lock or instance.
    lasts: bool = False  # The cluster is not healthy at the end.
    repeats: bool = False
    minutes: int = 8  # The time for which the replay continues.
    phases: range = range(3, SCRAPE_S, 7)


def outage_row(kind, seconds, uid, *warnings):
    return Row(partial(outage, kind, seconds, uid), "HoldfastNoLeader", warnings, minutes=14 if warnings else 4,
               phases=range(3, SCRAPE_S, 5) if warnings else range(SCRAPE_S))


def bug_row(cause, *warnings):
    return Row(cause, warnings=warnings, repeats=True, minutes=7, phases=range(1))


def http_row(bug, label, count, alert, *more):
    return bug_row(partial(http_bug, bug, label, count), f"{alert} http/{bug}", *more)


def leak_row(uid, quota, count, command, alert, *more):
    return bug_row(partial(leak, uid, quota, count, command), f"{alert} web1:{uid}", *more)


TABLE = {
    "planned": {
        "failover": Row(failover, minutes=2, phases=range(SCRAPE_S)),
        "upgrade": Row(rolling_upgrade),
        "throttles": Row(throttles, repeats=True, minutes=24 * 60, phases=range(1))},
    "dead_nodes": {
        "dead_30s": outage_row("dead", 30, 2004),
        "dead_90s": outage_row("dead", 90, 2005, "HoldfastLostHolds web2:2005"),
        "one_node": Row(node_down, "HoldfastNoMajoritySoon", ("HoldfastNodeDown c:7200",), lasts=True)},
    "no_quorum": {
        "no_quorum_30s": outage_row("partitioned", 30, 2006),
        "no_quorum_90s": outage_row("partitioned", 90, 2007, "HoldfastLostHolds web2:2007")},
    "losses": {
        "idle_host": Row(partial(partition, None), None, ("HoldfastClientCutOff web2:7201",), lasts=True),
        "library": Row(lost_library, None, ("HoldfastLostHolds http/pay",)),
        "run": Row(lost_run, None, ("HoldfastLostHolds web2:2010", "HoldfastJobFailed nightly")),
        "mount": Row(partial(partition, 2009), "HoldfastHostLostLocks", (
            "HoldfastLostHolds web2:2009", "HoldfastJeopardy web2:7201", "HoldfastClientCutOff web2:7201"),
            lasts=True)},
    # The metrics have the three top users of each measure, so the rows with the most requests come first.
    "loops": {
        "listings": http_row("listings", "requests", 1000, "HoldfastNoisyUser"),
        "history": http_row("history", "requests", 1000, "HoldfastNoisyUser"),
        "mount_listings": bug_row(partial(mount_loop, 2025, "requests", "os.listdir('/locks')"),
                                  "HoldfastNoisyUser web1:2025"),
        "mount_retries": bug_row(partial(mount_loop, 2026, "refusals", RETRY), "HoldfastNoisyUser web1:2026"),
        "retries": http_row("retries", "refusals", 1000, "HoldfastNoisyUser"),
        "passwords": http_row("passwords", "refusals", 1000, "HoldfastNoisyUser",
                              "HoldfastDenied web1:8443", "HoldfastRateLimited web1:8443")},
    "leaks": {
        "watches": http_row("watches", "open", 1000, "HoldfastNoisyUser"),
        "connections": http_row("connections", "open", 1000, "HoldfastNoisyUser"),
        "stops_reading": bug_row(stops_reading, "HoldfastNoisyUser web2:2024"),
        "waiters": http_row("waiters", "holds", 180, "HoldfastLockTableFull"),
        "leases": leak_row(2020, "holds", 180, "set -C; echo renew 1d >/locks/lease$i", "HoldfastLockTableFull"),
        "directories": leak_row(2021, "directories", 180, "mkdir /locks/directory$i", "HoldfastLockTableFull"),
        "files": leak_row(2022, "files", 90, "echo text >/locks/file$i", "HoldfastFilesFull"),
        "sessions": leak_row(2023, "sessions", 18, "holdfast run --ttl 1d /locks/crash -- sh -c 'kill -9 $PPID'",
                             "HoldfastLockTableFull", "HoldfastJobFailed crash")},
}


# ---- Checks ----

def describe(labels):
    subject = labels.get("user") or labels.get("lock") or labels.get("instance")
    return " ".join(filter(None, (labels["severity"], labels["alertname"], subject)))


def live_pages(c):
    """The disk of the test's host may really be full."""
    return [describe(alert["labels"]) for message in c.messages for alert in message["alerts"]
            if message["receiver"] == "pager" and alert["labels"]["cluster"] == "main"
            and alert["labels"]["alertname"] != "HoldfastDiskFull"]


def check_delivery(c, name, alerts, row):
    """Alertmanager sends the page to the pager, and one ticket for each kind of warning."""
    def received():
        return sorted((message["receiver"], message["groupLabels"]["alertname"]) for message in c.messages
                      if message["groupLabels"]["cluster"] == name)

    expected = {("tickets", warning.split()[0]) for warning in row.warnings}
    if row.page:
        expected.add(("pager", row.page))
    if alerts:
        check(c.call(9093, "/api/v2/alerts", [{"labels": alert.labels | {"cluster": name}} for alert in alerts]),
              "Alertmanager has refused the alerts")
        wait_for(f"the notifications of {name}", 60, lambda: len(received()) >= len(expected))
    equal(received(), sorted(expected), f"the notifications of {name}")


def run_row(c, name, row):
    c.link(HOSTS, HOSTS, drop=False)
    with Recording(c.monitor, c.targets) as r:
        wait_until_healthy(r)
    with Recording(c.monitor, c.targets) as r:
        row.cause(c, r)
        if not row.lasts:
            wait_until_healthy(r)
    if row.repeats:
        stop(c, "web2")
    expected = sorted([f"page {row.page}"] * bool(row.page) + [f"warning {warning}" for warning in row.warnings])
    seconds = (LEAD_S + int(r.end - r.start) + 60 * row.minutes) // SCRAPE_S * SCRAPE_S
    for phase in row.phases:
        for is_staggered in (False, True) if phase % 4 == 3 else (False,):
            alerts = replay(c.t.directory, r.input_series(phase, is_staggered, seconds, row.repeats), seconds)
            where = f"{name}, scraped at phase {phase} s{' in turn' * is_staggered}"
            equal(sorted(describe(alert.labels) for alert in alerts), expected, f"the alerts of {where}")
            for alert in alerts:
                check(alert.starts == 1 and alert.seconds > GROUP_WAIT_S, f"{where}: not delivered once: {alert}")
                if alert.labels["alertname"] == "HoldfastLostHolds":
                    equal(alert.labels.get("host"), "web2", f"the host that lost the lock in {where}")
    check_delivery(c, name, alerts, row)
    print(f"{name}: {', '.join(expected) or 'no alert'}", flush=True)


def main(t):
    check(len(t.arguments) == 1 and t.arguments[0] in TABLE, f"name one of the groups {', '.join(TABLE)}")
    group = TABLE[t.arguments[0]]
    selected = os.environ.get("HOLDFAST_TEST_ROWS", "").split() or list(group)
    check(set(selected) <= set(group), f"HOLDFAST_TEST_ROWS: the rows of this group are {', '.join(group)}")
    require("interop", "prometheus", "promtool", "prometheus-alertmanager")
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with Machines(t, HOSTS) as machines:
        c = MonitoredCluster(t, machines, QUOTAS if t.arguments[0] == "leaks" else "")
        for name in filter(selected.__contains__, group):
            run_row(c, name, group[name])
        start_nodes(c, NODES)
        c.link(HOSTS, HOSTS, drop=False)
        wait_for("Prometheus to scrape every target", 120, lambda: len(
            (c.call(9090, "/api/v1/query?query=up==1") or {}).get("data", {}).get("result", [])) == len(c.targets), 0.5)
        allowed = {f"page {group[name].page}" for name in selected}
        check(set(live_pages(c)) <= allowed, f"the real Prometheus has sent the pages {live_pages(c)}")


if __name__ == "__main__":
    run_case(main)
