"""Records the metrics of real programs, and replays them through the shipped alert rules with promtool.

A recording has a sample for each second, so one recording gives every phase of the 15 s scrape."""
import bisect
import contextlib
import http.client
import json
import re
import socket
import ssl
import subprocess
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from cluster import check, wait_for

SHIPPED = Path(__file__).resolve().parents[3] / "packaging/prometheus"
RULES = SHIPPED / "holdfast.rules.yml"
SCRAPE_S, STEP_S, LEAD_S = 15, 5, 60
# These describe the speed and the disk of the test's host.  prometheus/rules.test.yml tests their rules.
HOST_METRICS = re.compile(r"holdfast_disk_|holdfast_node_health|.*_duration_seconds")
METRICS = {name for name in re.findall(r"\b(?:holdfast|process)_\w+", RULES.read_text("utf-8"))
           if not HOST_METRICS.match(name)}
SUBJECT = re.compile(r'\b(?:user|lock)="[^"]*"')


@dataclass
class Target:
    job: str
    instance: str
    address: str
    tls: ssl.SSLContext | None

    def scrape(self):
        """Return the values of the series that the rules use, with the labels that Prometheus adds."""
        labels = f'cluster="main",job="{self.job}",instance="{self.instance}"'
        name, port = self.instance.split(":")
        try:
            with contextlib.closing(http.client.HTTPConnection(name, int(port))) as connection:
                connection.sock = socket.create_connection((self.address, int(port)), 10)
                if self.tls:
                    connection.sock = self.tls.wrap_socket(connection.sock, server_hostname=name)
                connection.request("GET", "/metrics")
                text = connection.getresponse().read().decode()
        except (OSError, http.client.HTTPException):
            return {f"up{{{labels}}}": 0}
        found = re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.M)
        return {f"up{{{labels}}}": 1} | {f"{metric}{{{labels},{own}}}": float(value)
                                         for metric, own, value in found if metric in METRICS}


class Recording:
    """Scrapes the targets from a network.Host for the duration of a `with` block."""

    def __init__(self, host, targets):
        self.samples = [[] for _ in targets]  # (time, values) for each target.
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.record, args=(host, *pair), daemon=True)
                        for pair in zip(targets, self.samples)]
        self.start = self.end = time.time()

    def record(self, host, target, samples):
        with host.inside():
            while not self.done.is_set():
                began = time.time()
                samples.append((began, target.scrape()))
                self.done.wait(began + 1 - time.time())

    def wait_for_samples(self):
        now = time.time()
        wait_for("a sample of each target", 60, lambda: all(s and s[-1][0] >= now for s in self.samples))

    def latest(self, metric, *labels):
        """Return the newest values of the metric's series that contain these texts."""
        return [value for samples in self.samples for series, value in samples[-1][1].items()
                if series.startswith(metric + "{") and all(label in series for label in labels)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.wait_for_samples()
        return self

    def __exit__(self, *_):
        self.wait_for_samples()
        self.end = time.time()
        self.done.set()
        for thread in self.threads:
            thread.join()

    def values_at(self, samples, moment, repeats):
        """The first sample also stands for earlier times, and the last for later times.

        If the activity `repeats`, then it recurs every minute: counters continue to grow, and jobs to run."""
        values = samples[max(0, bisect.bisect(samples, moment, key=lambda sample: sample[0]) - 1)][1]
        if not repeats or moment <= self.end:
            return values
        later, values = moment - self.end, dict(values)
        for series in values:
            if "_total{" in series:
                values[series] += (values[series] - samples[0][1].get(series, 0)) * later / 60
            elif series.startswith("holdfast_job_last") and values[series]:
                values[series] += later
        return values

    def input_series(self, phase, is_staggered, seconds, repeats):
        """Return what a Prometheus would have stored.  Users and jobs that precede the recording are left out."""
        zero = self.start - LEAD_S + phase  # promtool's time starts at 0.
        earlier = {subject for samples in self.samples for subject in SUBJECT.findall(" ".join(samples[0][1]))}
        result = []
        for number, samples in enumerate(self.samples):
            offset = number * STEP_S % SCRAPE_S * is_staggered
            scrapes = [self.values_at(samples, zero + at, repeats) for at in range(offset, seconds, SCRAPE_S)]
            for series in {series for values in scrapes for series in values}:
                if earlier.isdisjoint(SUBJECT.findall(series)):
                    shift = zero * ("_timestamp_seconds{" in series)
                    words = [f"{values[series] - shift:.3f}" if series in values else "stale" for values in scrapes]
                    gap = " _" * (SCRAPE_S // STEP_S - 1) + " "
                    result.append({"series": series, "values": "_ " * (offset // STEP_S) + gap.join(words)})
        return result


@dataclass
class Alert:
    labels: dict[str, str]
    seconds: float  # The total time for which it fired.
    starts: int


def replay(directory, series, seconds):
    """Return the alerts that fire within these seconds."""
    step = SCRAPE_S if seconds < 3600 else 20 * SCRAPE_S
    firing = 'ALERTS{alertstate="firing"}'
    queries = [f"count_over_time({firing}[{seconds}s])",
               f"count_over_time(({firing} unless {firing} offset {step}s)[{seconds}s:{step}s])"]
    file = Path(directory, "replay.yml")
    file.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": f"{step}s", "tests": [{
        "interval": f"{STEP_S}s", "input_series": series,
        "promql_expr_test": [{"expr": query, "eval_time": f"{seconds}s"} for query in queries]}]}), "utf-8")
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return []
    # promtool prints the result of a query only if it is unexpected, so the file expects no alert.
    output = done.stdout + done.stderr
    results = [dict(re.findall(r"\{(.*?)\} ([\d.E+]+)", line)) for line in re.findall(r"got: ?(.*)", output)]
    check(len(results) == len(queries) and all(results), f"promtool failed:\n{output}")
    return [Alert(dict(re.findall(r'(\w+)="([^"]*)"', labels)), float(count) * step, int(float(results[1][labels])))
            for labels, count in results[0].items()]
