#!/usr/bin/python3
"""docs/guides/existing-programs.md: libraries that lock with files."""
# seconds: 70
# sanitized: no
import os
import shutil

import npm
from cluster import run_case
from works_with import run
from works_with_libraries import PROGRAMS


def main(t):
    packages = os.path.join(npm.install(t, "npm"), "node_modules")
    run(t, PROGRAMS, lambda machine: shutil.copytree(packages, machine.root + "/root/node_modules"))


if __name__ == "__main__":
    run_case(main)
