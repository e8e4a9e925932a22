"""Nodes whose clocks a test can set, or advance by days."""
import os
import struct
import subprocess
import time
import urllib.request

from cluster import equal

MINUTE, HOUR, DAY = 60, 3600, 86400


class Clock:
    """The clocks of the processes that start with `env`.  `wall` is the error of their wall clock, in seconds."""

    def __init__(self, t, name="clock", wall=0):
        path = os.path.join(t.directory, name)
        self.fd, self.wall, self.skipped = os.open(path, os.O_RDWR | os.O_CREAT), wall, 0
        self.env = {"LD_PRELOAD": t.program("clockio.so"), "CLOCKIO_FILE": path,
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        self.set_wall(wall)

    def set_wall(self, seconds):
        self.wall = seconds
        os.pwrite(self.fd, struct.pack("qqq", int(seconds * 1e9), 0, int(self.skipped * 1e9)), 0)

    def skip_to(self, moment):
        self.skipped += max(0, moment - self.now())
        self.set_wall(self.wall)

    def now(self):
        return time.time() + self.wall + self.skipped


def job_metrics(address):
    """Return the node's job metrics that do not depend on the time of the scrape."""
    with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as response:
        lines = response.read().decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if line.startswith(("holdfast_job_last", "holdfast_job_int")))


def run_job(c, name, status=0, at_least="1s"):
    options = ["--cluster", c.addresses(), "--timeout=60s", "--ttl=5m", *["--at-least", at_least] * bool(at_least)]
    done = subprocess.run([c.test.program("holdfast"), "run", *options, name, "--", "sh", "-c", f"exit {status}"],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
    equal(done.returncode, status, f"the exit status of {name} ({done.stderr})")
