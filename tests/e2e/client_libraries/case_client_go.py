#!/usr/bin/python3
"""The Go client keeps the caller's context values, stops a watch with its context and notices a suspend."""
# seconds: 20
# sanitized: no
import shutil
from pathlib import Path

from client_drivers import DRIVERS, install, make_repository, run_go
from client_scenarios import start_gateway, url_of
from cluster import run_case


def main(t):
    project = Path(install(t, "go", make_repository(t))[-1]).parent
    shutil.copy(DRIVERS / "checks_test.go", project)
    url = url_of(start_gateway(t.cluster(1).start(), "plain"))
    run_go(["test", "-count=1", "-vet=off", ".", "holdfast.invalid/holdfast"], project, HOLDFAST_URL=url)


if __name__ == "__main__":
    run_case(main)
