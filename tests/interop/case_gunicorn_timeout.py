#!/usr/bin/python3
"""With lost=, gunicorn survives the expiry of a lease that a timed-out worker has left behind."""
# seconds: 26
import contextlib
import http.client
import os
import shutil
import time
from pathlib import Path

from cluster import Missing, Process, check, equal, run_case, wait_for
from stopping_jobs import is_working

# The timeout also limits the start of a worker.
TIMEOUT_S = 20 if "HOLDFAST_TEST_SLOW" in os.environ else 5
GRACE_S = 1
APPLICATION = """
import os, time
def application(request, start_response):
    name = request["PATH_INFO"]
    if name != "/":
        open(os.environ["LOCKS"] + name, "x").close()
    if name == "/hung":
        time.sleep(600)
    start_response("200 OK", [])
    return [b"%d" % os.getpid()]
"""


def main(t):
    def request(path):
        """Return the ID of the worker that has served the request, or None."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection, \
                contextlib.suppress(ConnectionError):
            connection.request("GET", path)
            response = connection.getresponse()
            return int(response.read()) if response.status == 200 else None

    def wait_expired(name):
        wait_for(f"the loss of {name}", 120, lambda: f'lost" path="{name}"' in m.process.text())

    t.need_fuse()
    if not shutil.which("gunicorn"):
        raise Missing("gunicorn", "e2e")
    c = t.cluster(1).start()
    m = c.mount("a", options=f"lost=TERM,grace={GRACE_S}s,ttl={2 * TIMEOUT_S}s,session_ttl=10m,timeout=60s")
    Path(t.directory, "web.py").write_text(APPLICATION)
    port = t.free_port("127.0.0.1")
    server = Process(t, "gunicorn", ["gunicorn", "--chdir", t.directory, "--timeout", str(TIMEOUT_S),
                                     "--bind", f"127.0.0.1:{port}", "web"], {"LOCKS": m.dir})
    first = wait_for("the first worker", 120, lambda: request("/"), 0.2)
    equal(request("/hung"), None, "the response of the worker that times out")
    second = request("/")
    check(second not in (first, None), "gunicorn has not replaced its worker")
    wait_expired("hung")
    time.sleep(GRACE_S + 1)
    equal(request("/living"), second, "the worker after the expiry of its predecessor's lease")

    wait_expired("living")
    wait_for("the worker that has lost its lease to exit", 60, lambda: not is_working(second))
    time.sleep(GRACE_S + 1)
    check(request("/"), "gunicorn has exited with its worker")
    equal(server.end(), 0, "the exit status of gunicorn")


if __name__ == "__main__":
    run_case(main)
