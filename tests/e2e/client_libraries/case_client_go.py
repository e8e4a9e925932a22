#!/usr/bin/python3
"""The Go client keeps the caller's context values, stops a watch with its context and notices a suspend."""
# seconds: 20
# sanitized: no
import shutil
from pathlib import Path

from client_checks import start_service
from client_drivers import DRIVERS, install, make_repository, run_go
from cluster import run_case


def main(t):
    project = Path(install(t, "go", make_repository(t))[-1]).parent
    shutil.copy(DRIVERS / "checks_test.go", project)
    run_go(["test", "-count=1", "-vet=off", ".", "holdfast.invalid/holdfast"], project, **start_service(t))


if __name__ == "__main__":
    run_case(main)
