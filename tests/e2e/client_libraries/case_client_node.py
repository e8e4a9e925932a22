#!/usr/bin/python3
"""The Node.js client validates options, disposes of locks, orders notes, shares connections and notices a suspend."""
# seconds: 20
# sanitized: no
import os
import shutil
import sys
from pathlib import Path

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
from client_checks import start_service  # noqa: E402
from client_drivers import DRIVERS, install, make_repository, run  # noqa: E402
from cluster import run_case  # noqa: E402


def main(t):
    project = Path(install(t, "node", make_repository(t))[-1]).parent
    run(["node", shutil.copy(DRIVERS / "checks.mjs", project)], project, **start_service(t))


if __name__ == "__main__":
    run_case(main)
