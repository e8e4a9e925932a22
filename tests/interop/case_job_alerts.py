#!/usr/bin/python3
"""promtool evaluates the job alerts on the metrics of a real node, over months of simulated time."""
# seconds: 35
# sanitized: no
import contextlib
import json
import sqlite3
import subprocess
from pathlib import Path

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway
from history_records import records, start_run
from programs import require
from simulated_time import DAY, HOUR, Clock, job_metrics, run_job

RULES = Path(__file__).resolve().parents[2] / "packaging/prometheus/holdfast.rules.yml"
WEEKDAYS = [day for day in range(26) if day % 7 < 5]
# The hours of the runs, the hour from which the pattern has repeated, and the hours after which a stop must alert.
SCHEDULES = {
    "hourly": ([*range(10), *range(58, 70)], 59, 2),
    "nightly": ([24 * day for day in range(6)], 0, 37),
    "weekday": ([24 * day for day in WEEKDAYS], 15 * 24, 109),
    "office": ([24 * day + hour for day in WEEKDAYS for hour in range(9, 18, 2)], 15 * 24, 97),
    "monthly": ([24 * day for day in (0, 31, 59, 90, 120, 151)], 0, 47 * 24),
}


def main(t):
    require("interop", "promtool")
    clock, address, tests = Clock(t), f"127.0.0.1:{t.free_port('127.0.0.1')}", []
    c = t.cluster(1, options=("--http", address, "--history-age", "2d"))
    c.nodes[1].start(env=clock.env)
    c.wait_files()

    def expect(name, *alerts):
        """promtool's time starts at 0, so the present moves there.  The value 0, which means never, moves too."""
        records(c, "none")  # A query waits until the node has stored its records.
        series = [{"series": key, "values": f"{float(value) - clock.now() * ('timestamp' in key):.3f}"}
                  for key, value in job_metrics(address).items() if f'"{name}"' in key]
        samples = [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts]
        tests.append({"name": f"{name} {len(tests)}", "interval": "1m", "input_series": series, "promql_expr_test": [
            {"expr": 'count by (alertname) (ALERTS{alertname=~"HoldfastJob.*"})', "exp_samples": samples}]})

    for name, (hours, repeated, late) in SCHEDULES.items():
        begin = clock.now()
        for hour in hours:
            clock.skip_to(begin + hour * HOUR)
            if hour >= repeated:
                expect(name)
            run_job(c, name)
        clock.skip_to(clock.now() + late * HOUR)
        expect(name, "HoldfastJobOverdue")

    service = start_run(c, "service", "--", "sh", "-c", "echo ready-$?; exec sleep 600")
    wait_for("the service", 60, lambda: "ready-0" in service.last_text())
    service.end()
    expect("service")
    run_job(c, "manual", 143, at_least="")
    run_job(c, "monthly", 1)
    expect("manual", "HoldfastJobFailed")
    clock.skip_to(clock.now() + DAY + HOUR)
    expect("manual")
    expect("monthly", "HoldfastJobFailed")

    # A service retries unique names through a gateway, as the libraries do.  The first failure of a new job alerts.
    g = Gateway(c, options=PATIENT).wait_ready()
    for i in range(2 * 680):
        token = g.acquire(f"cart-{i // 2}", f"worker-{i}", job="scheduled").json["token"]
        equal(g.release(f"cart-{i // 2}", f"worker-{i}", token=token, outcome="failed").status, 200, "release")
    run_job(c, "new", 1)
    expect("new", "HoldfastJobFailed")
    expect("/other jobs of http/", "HoldfastJobFailed")

    # The user of the real jobs runs more unique names than it has slots for: 500 for any job, and 100 for failed ones.
    for i in range(610):
        run_job(c, f"order-{i}", 1)
    c.nodes[1].kill()
    c.nodes[1].start(env=clock.env)
    c.wait_files()
    expect("order-0", "HoldfastJobFailed")
    expect("monthly", "HoldfastJobFailed")
    names = {key.split('"')[1] for key in job_metrics(address)}
    check(580 <= sum(name.startswith("order-") for name in names) <= 600, f"the exported names are {names}")
    check(630 <= sum(name.startswith("cart-") for name in names) <= 650, f"the exported names are {names}")
    [others] = [name for name in names if name.startswith("/other jobs of ") and "http/" not in name]
    expect("order-609")
    expect(others, "HoldfastJobFailed")
    c.nodes[1].kill()
    with contextlib.closing(sqlite3.connect(Path(c.nodes[1].data, "history.db"))) as db:
        db.execute("DROP TABLE job_series")  # After an upgrade from version 0.9.0, the file has no such table.
    c.nodes[1].start(env=clock.env)
    c.wait_files()
    clock.skip_to(clock.now() + 47 * DAY)
    expect("monthly", "HoldfastJobFailed", "HoldfastJobOverdue")
    expect(others)

    file = Path(t.directory, "tests.yml")
    file.write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, check=False)
    check(done.returncode == 0, done.stdout + done.stderr)


if __name__ == "__main__":
    run_case(main)
