#!/usr/bin/python3
"""The Node.js client validates options, disposes of locks, orders notes, shares connections and notices a suspend."""
# seconds: 20
# sanitized: no
import shutil
from pathlib import Path

from client_drivers import DRIVERS, install, make_repository, run
from client_scenarios import start_gateway, url_of
from cluster import run_case


def main(t):
    project = Path(install(t, "node", make_repository(t))[-1]).parent
    url = url_of(start_gateway(t.cluster(1).start(), "plain"))
    run(["node", shutil.copy(DRIVERS / "checks.mjs", project)], project, HOLDFAST_URL=url)


if __name__ == "__main__":
    run_case(main)
