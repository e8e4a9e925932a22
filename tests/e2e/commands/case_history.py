#!/usr/bin/python3
"""The history, the metrics and the audit log show who held a lock, how the hold ended, and the result of a job."""
# seconds: 8
import fcntl
import os
import socket
import urllib.request

import prometheus
from audit import Audit
from cluster import check, equal, run_case, wait_for
from gateway import Gateway, problem
from history_records import columns, records, start_run


def jobs_have_their_results(c, metric):
    equal(start_run(c, "jobs/a", "--", "true").wait(60), 0, "exit status")
    equal(start_run(c, "--at-least=10m", "--note=why", "jobs/a", "--", "sh", "-c", "exit 3").wait(60), 3, "exit status")
    second, first = records(c, "jobs")
    equal(columns([first, second], "program", "end", "exit_status", "failed", "job", "host"),
          [("true", "released", 0, False, True, socket.gethostname()),
           ("sh", "held", 3, True, True, socket.gethostname())], "the runs")
    check("why" in second["note"] and second["run_ms"] <= second["duration_ms"], f"the second run: {second}")
    equal(columns(records(c, "--failed"), "token"), [(second["token"],)], "failed runs")
    equal(columns(records(c, "--at", first["start"]), "token"), [(first["token"],)], "holds at the first start")
    equal(records(c, "--at", "1h") + records(c, "job"), [], "holds an hour ago, and of a prefix of the name")
    check(0 < metric("holdfast_job_last_success_timestamp_seconds", "jobs/a")
          < metric("holdfast_job_last_failure_timestamp_seconds", "jobs/a"), "the last run is not a failure")
    equal(metric("holdfast_job_age_seconds", "jobs/a"), 0, "age of a finished job")
    check("exit 3" in c.cli("history", "jobs/a").stdout, "the table lacks the exit status")


def each_ending_is_recorded(c, m, audit):
    c.cli("acquire", "expired", "--ttl=1s")
    c.cli("break", "broken", "--token", c.cli_json("acquire", "broken", "--ttl=10m")["token"])
    with open(m.path("released"), "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        equal(columns(records(c, "released"), "end", "pid", "kind"), [("held", os.getpid(), "flock")], "present holds")
        fcntl.flock(f, fcntl.LOCK_SH)
    for name, event in (("expired", "expire"), ("broken", "break"), ("released", "release")):
        line = audit.one(["1"], event=event, path=name)
        equal(columns(records(c, name), "end", "failed", "token"),
              [(name, name != "released", int(line["token"]))], name)
    equal(columns(records(c, "released"), "mode", "downgraded"), [("exclusive", True)], "the downgraded lock")
    check(socket.gethostname() in records(c, "broken")[0]["broken_by"], "the record does not say who broke the lock")


def waiters_name_their_blocker(c, g, metric):
    holder = start_run(c, "deploy/web", "--", "sleep", "600")
    wait_for("the holder", 60, lambda: records(c, "deploy/web"))
    for options, is_named in ((["--wait=100ms"], True), (["--wait=100ms", "--quiet"], False)):
        refused = start_run(c, *options, "deploy/web", "--", "true")
        equal((refused.wait(60), "sleep" in refused.last_text()), (75, is_named), f"run {options}")
    waiter = start_run(c, "--tree", "deploy", "--", "true")
    wait_for("the waiter to name the holder", 60, lambda: "sleep" in waiter.last_text())
    shown, = c.cli_json("show", "deploy/.holdfast", ok=False)["waiters"]
    equal((shown["blocker"]["path"], shown["blocker"]["hold"]["program"]), ("deploy/web", "sleep"), "the blocker")
    equal(g.get("/locks?blocked=true").json["blocked"][0]["blocker"]["lock_id"], "deploy/web", "the blocker over HTTP")
    for name in ("holdfast_blocking_hold_age_seconds", "holdfast_job_age_seconds"):
        check(metric(name, "deploy/web") > 0, f"{name} is 0")
    holder.end()
    equal(waiter.wait(60), 0, "exit status of the waiter")
    equal({(row["path"], row["waited_ms"] > 0) for row in c.cli_json("history", "--summary")["summary"][:2]},
          {("deploy/.holdfast", True), ("deploy/web", True)}, "the names with the longest waits")
    equal(columns(records(c, "deploy/web"), "path", "exit_status", "failed", "stopped"),
          [("deploy/.holdfast", 0, False, None), ("deploy/web", 143, False, True)], "the tree lock and the stopped job")


def summary_counts_present_holds_and_all_waits(c):
    def totals():
        row, = c.cli_json("history", "--summary", "busy")["summary"]
        return row

    c.cli("acquire", "busy", "--ttl=10m")
    equal(start_run(c, "--wait=300ms", "busy", "--", "true").wait(60), 75, "exit status")
    first = totals()
    check(first["n_holds"] == 1 and 0 < first["waited_ms"] <= first["held_ms"], f"after a timeout: {first}")
    waiter = start_run(c, "busy", "--", "true")
    wait_for("the present wait", 60, lambda: totals()["waited_ms"] > first["waited_ms"])
    waiter.end()
    equal(c.cli_json("history", "busy")["gaps"], [], "the gaps")


def server_filters_the_records(g):
    def names(query):
        return [row["lock_id"] for row in g.get("/history?" + query).json["records"]]

    equal(names("find=WHY+jobs"), ["jobs/a"], "the holds with both words")
    for path in "/locks/jobs/a", "/mnt/cluster/locks/jobs/", "/jobs/a":
        equal(names(f"find={path}"), ["jobs/a"] * 2, f"the holds of the path {path}")
    equal(names("find=/locks/jobs/x") + names("find=locks/jobs/a"), [], "the holds of other paths")
    equal(names("jobs=latest"), ["retried", "hangs", "deploy/.holdfast", "deploy/web", "jobs/a"], "the jobs")
    equal(names("jobs=all&find=hangs"), ["hangs"] * 2, "the runs")
    equal(names("jobs=all&path=busy") + names("since=1w&until=yesterday"), [], "other holds, and older ones")
    equal(columns(g.get("/history?jobs=latest&path=jobs").json["records"], "alert"), [("failed",)], "the alert")


def at_most_stops_all_descendants(c):
    reader, writer = os.pipe()
    script = f"trap '' TERM; exec >/proc/{os.getpid()}/fd/{writer}; setsid sleep 600 & sleep 600"
    equal(start_run(c, "--at-most=500ms", "--grace=200ms", "hangs", "--", "sh", "-c", script).wait(60), 124, "status")
    os.close(writer)
    os.set_blocking(reader, False)
    equal(os.read(reader, 1), b"", "the pipe that the descendants had open")
    equal(start_run(c, "--at-most=10m", "--wait=0", "hangs", "--", "true").wait(60), 0, "exit status of the next run")
    equal(columns(records(c, "hangs"), "exit_status", "end"), [(0, "released"), (124, "released")], "the runs")


def release_on_failure_allows_one_success(c):
    job = "--wait=0", "--at-least=10m", "--release-on-failure", "retried", "--"
    equal([start_run(c, *job, command).wait(60) for command in ("false", "true", "true")], [1, 0, 75], "exit statuses")


def pages_cover_all_records(c, g):
    found, cursor = [], ""
    while cursor is not None:
        page = g.get(f"/history?limit=2&since=1h&cursor={cursor}").json
        found, cursor = found + page["records"], page["cursor"]
        equal(page["gaps"], [], "gaps")
    equal(columns(found, "lock_id", "token", "start"), columns(records(c), "path", "token", "start"), "records")
    for query in ("since=soon", "at=1h&since=2h", "path=/a", "cursor=x", "other=1", "since=1h&until=2h", "jobs=1",
                  "jobs=latest&at=1h", "step=x", "find=" + "x" * 257):
        problem(g.get("/history?" + query), 400, "bad-request", query)
    equal(c.cli("history", "--since=soon", ok=False).returncode, 2, "exit status for an invalid time")


def main(t):
    t.need_fuse()
    audit, address = Audit(t), f"127.0.0.1:{t.free_port('127.0.0.1')}"
    c = t.cluster(1, options=("--audit", audit.path("1"), "--http", address)).start()
    c.wait_files()

    def metric(name, lock):
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as response:
            return prometheus.parse(response.read().decode())[name].value(lock=lock)

    g = Gateway(c).wait_ready()
    jobs_have_their_results(c, metric)
    each_ending_is_recorded(c, c.mount("a"), audit)
    waiters_name_their_blocker(c, g, metric)
    at_most_stops_all_descendants(c)
    release_on_failure_allows_one_success(c)
    summary_counts_present_holds_and_all_waits(c)
    server_filters_the_records(g)
    pages_cover_all_records(c, g)


if __name__ == "__main__":
    run_case(main)
