#!/usr/bin/python3
"""promtool accepts the alert rules, each rule fires when it should, and each links to a section of the manual."""
# seconds: 30
# sanitized: no
import os
import shutil
import subprocess

from cluster import Missing, equal, run_case

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.join(HERE, "..", "..")
RULES = os.path.join(ROOT, "packaging", "prometheus", "holdfast.rules.yml")


def main(_):
    if not shutil.which("promtool"):
        raise Missing("prometheus", "interop")
    for argv in (["promtool", "check", "rules", RULES],
                 ["promtool", "test", "rules", "rules.test.yml", "slow.test.yml"],
                 ["./test_annotations.py", RULES, ROOT]):
        done = subprocess.run(argv, cwd=os.path.join(HERE, "prometheus"), capture_output=True, text=True, check=False)
        equal(done.returncode, 0, f"exit status of {' '.join(argv)}\n{done.stdout}{done.stderr}")


if __name__ == "__main__":
    run_case(main)
