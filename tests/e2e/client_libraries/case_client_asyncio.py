#!/usr/bin/python3
"""In asyncio, a loss cancels the block and raises LockLost, and every other cancellation stays one.

With Python 3.11, clients/asyncio_programs.py also uses tasks that count no cancellations, as in earlier versions.
HOLDFAST_TEST_PYTHON selects another interpreter."""
# seconds: 10
# sanitized: no
import os
import sys

from client_drivers import DRIVERS, ROOT, run
from cluster import run_case
from gateway import PATIENT, Gateway


def main(t):
    gateway = Gateway(t.cluster(1).start(), "gateway", PATIENT).wait_ready()
    python = os.environ.get("HOLDFAST_TEST_PYTHON", sys.executable)
    print(run([python, "-B", DRIVERS / "asyncio_programs.py"], t.directory, PYTHONPATH=f"{ROOT}/tools/clients/python",
              HOLDFAST_URL=f"http://127.0.0.1:{gateway.port}"), end="")


if __name__ == "__main__":
    run_case(main)
