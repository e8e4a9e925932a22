#!/usr/bin/python3
"""During an outage, every system call waits for exactly one lookup, whether or not the kernel repeats it.

The test counts the queries that time out.  Two for one call mean that a repeated LOOKUP waited again, which can happen
only on older kernels (tests/stress/old_kernel).  None means that a retry was mistaken for a repeated LOOKUP."""
# seconds: 20
import errno
import os
import re
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from cluster import Failed, equal, expect_errno, run_case, wait_for

LIMIT_S = 120
QUERY_TIMEOUTS = 'holdfast_client_request_failures_total{kind="query",reason="timeout"}'
# Each call gets its own cached name, because an older kernel drops the name after the first failure.
CALLS = {
    "directory": lambda path: os.stat(path + "/job"),
    "removed": os.rmdir,
    "read": lambda path: os.open(path, os.O_RDONLY),
    "created": lambda path: os.open(path, os.O_CREAT | os.O_RDWR),
    ".holdfast/locks/viewed": os.stat,
}


def persist(function):
    """Call `function` until it does not time out, because timeout= is short for a slow host."""
    def attempt():
        try:
            return [function()]
        except TimeoutError:
            return None
    return wait_for("a response from the cluster", LIMIT_S, attempt)[0]


class Outage:
    def __init__(self, t, c, name, options=""):
        self.node = c.nodes[1].process
        self.address = f"127.0.0.1:{t.free_port('127.0.0.1')}"
        self.mount = c.mount(name, options=f"files,session_ttl=10m,timeout=500ms,bg,http={self.address}{options}")
        # An open descriptor keeps the name in the kernel's cache.
        self.fds = [persist(lambda n=n: os.open(self.mount.path(n), os.O_RDONLY)) for n in CALLS]

    def metric(self, name):
        # Reading .holdfast/metrics would add requests of this thread between two calls.
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://{self.address}/metrics", timeout=LIMIT_S) as response:
            found = re.search(f"^{re.escape(name)} (\\d+)$", response.read().decode(), re.M)
        if not found:
            raise Failed(f"the mount has no metric {name}")
        return int(found[1])

    def begin(self):
        self.node.stop()
        wait_for("the mount to detect the outage", LIMIT_S, lambda: self.metric("holdfast_client_in_touch") == 0)

    def end(self):
        self.node.cont()
        wait_for("the mount to reconnect", LIMIT_S, lambda: self.metric("holdfast_client_in_touch") == 1)

    def timeouts_of(self, call, name):
        before = self.metric(QUERY_TIMEOUTS)
        expect_errno(errno.ETIMEDOUT, lambda: call(self.mount.path(name)), f"a call on {name}")
        return self.metric(QUERY_TIMEOUTS) - before

    def close(self):
        for fd in self.fds:
            os.close(fd)


def each_call_waits_once(outage):
    outage.begin()
    got = {name: [outage.timeouts_of(call, name) for _ in range(2)] for name, call in CALLS.items()}
    equal(got, {name: [1, 1] for name in CALLS}, "timeouts of a call on a cached name and of its retry")
    got = {name: outage.timeouts_of(call, "uncached") for name, call in CALLS.items()}
    equal(got, {name: 1 for name in CALLS}, "timeouts of consecutive calls on an uncached name")
    outage.end()


def concurrent_calls_wait_once(outage):
    persist(lambda: os.stat(outage.mount.path("directory")))
    outage.begin()
    before = outage.metric(QUERY_TIMEOUTS)
    with ThreadPoolExecutor(4) as pool:
        errors = [pool.submit(os.stat, outage.mount.path(name)) for name in ("directory", "a", "b", "c")]
    equal([future.exception().errno for future in errors], [errno.ETIMEDOUT] * 4, "errors of concurrent calls")
    equal(outage.metric(QUERY_TIMEOUTS) - before, 4, "timeouts of four concurrent calls")
    outage.end()


def retry_after_outage_is_sent(outage):
    """The first call after the outage succeeds, or on a slow host waits for its own timeout."""
    outage.begin()
    for _ in range(3):
        equal(outage.timeouts_of(os.stat, "unused"), 1, "timeouts of a call in a retry loop")
    outage.end()
    before = outage.metric(QUERY_TIMEOUTS)
    try:
        os.stat(outage.mount.path("unused"))
    except TimeoutError:
        equal(outage.metric(QUERY_TIMEOUTS) > before, True, "the failed call has queried the cluster")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    c.wait_files()
    setup = c.mount("setup", options="persist,session_ttl=10m,timeout=60s")
    for name in ("directory", "removed", "viewed"):
        os.mkdir(setup.path(name))
    for name in ("read", "created", "unused"):
        open(setup.path(name), "w").close()

    outage = Outage(t, c, "default")
    each_call_waits_once(outage)
    concurrent_calls_wait_once(outage)
    retry_after_outage_is_sent(outage)
    outage.close()

    # While the root's attributes are cached, a new call starts with a LOOKUP, as a repeated one does.
    outage = Outage(t, c, "cached", ",dircache=1h")
    retry_after_outage_is_sent(outage)
    outage.close()


if __name__ == "__main__":
    run_case(main)
