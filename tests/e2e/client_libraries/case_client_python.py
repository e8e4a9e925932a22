#!/usr/bin/python3
"""The Python client handles threads, fork, signals, cancellation and exit, and supports an editable install.

Each function of clients/python_programs.py runs in its own process.  It must print nothing and leave no lock."""
# seconds: 20
# sanitized: no
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from client_drivers import DRIVERS, LIMIT_S, ROOT, run
from cluster import equal, run_case, wait_for
from gateway import PATIENT, Gateway

PROGRAMS = DRIVERS / "python_programs.py"


def install_editable(t):
    """Return the interpreter of a virtual environment that imports the client from a copy of its source."""
    source = shutil.copytree(ROOT / "tools/clients/python", Path(t.directory, "source"))
    run([sys.executable, "-m", "venv", "--without-pip", "--system-site-packages", "venv"], t.directory)
    python = Path(t.directory, "venv/bin/python")
    run([python, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--no-cache-dir", "-e", source], source)
    equal(run([python, "-c", "import holdfast; print(holdfast.__path__[0])"], t.directory).strip(),
          str(source / "holdfast"), "the location of the package")
    return python


def main(t):
    gateway = Gateway(t.cluster(1).start(), "gateway", PATIENT).wait_ready()
    python = install_editable(t)

    def check_program(name):
        # Python 3.12 warns about every fork of a process that has threads.
        done = subprocess.run([python, "-W", "ignore:This process", PROGRAMS, name], capture_output=True, text=True,
                              env={**os.environ, "HOLDFAST_URL": f"http://127.0.0.1:{gateway.port}"}, timeout=LIMIT_S)
        equal((done.returncode, done.stderr), (0, ""), f"{name}: exit status and errors")
        wait_for(f"{name}: the release", LIMIT_S, lambda: not gateway.get(f"/locks?prefix={name}").json["locks"])

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(check_program, re.findall(r"^(?:async )?def (\w+)", PROGRAMS.read_text(), re.M)))


if __name__ == "__main__":
    run_case(main)
