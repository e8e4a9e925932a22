#!/usr/bin/python3
"""Reconfiguring a build directory adds ZooKeeper to peers-load if its client library was installed in the meantime."""
# seconds: 15
# sanitized: no
import os
import subprocess
from pathlib import Path

from cluster import check, run_case

ROOT = Path(__file__).resolve().parents[2]


def main(t):
    directory = Path(t.directory)
    build = directory / "build"
    header = directory / "zookeeper/zookeeper.h"
    # The mock library takes precedence over one that is installed on this machine.
    environment = dict(os.environ, CPATH=t.directory, LIBRARY_PATH=t.directory)

    def enables_zookeeper(*command):
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
        check(done.returncode == 0, f"{command}: {done.stdout}{done.stderr}")
        return "-DLOAD_ZOOKEEPER" in (build / "build.ninja").read_text()

    header.parent.mkdir()
    header.write_text("#error not installed\n")
    check(not enables_zookeeper("meson", "setup", "-Dtests=false", build, ROOT), "enabled without a usable header")
    header.write_text("")
    subprocess.run(["ar", "rc", directory / "libzookeeper_st.a"], check=True)
    check(enables_zookeeper("ninja", "-C", build, "reconfigure"), "still disabled after the library was installed")


if __name__ == "__main__":
    run_case(main)
