#!/usr/bin/python3
"""zsh and fish complete the commands and options of `holdfast`."""
# seconds: 3
# sanitized: no
import os
import subprocess

from cluster import equal, run_case
from programs import require

HERE = os.path.dirname(os.path.abspath(__file__))


def main(t):
    require("interop", "zsh", "fish")
    argv = [os.path.join(HERE, "..", "unit", "programs", "test_cli_help.py"), t.program("holdfast"), "OtherShells"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    equal(done.returncode, 0, f"exit status of the completion tests\n{done.stdout}{done.stderr}")


if __name__ == "__main__":
    run_case(main)
