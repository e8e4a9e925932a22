#!/usr/bin/python3
"""Each CLI command for locks and each HTTP route has a row in tools/bench/width.py, and a failed operation fails it.

`tests/run benchmarks` runs all rows."""
# seconds: 25
# sanitized: no
import os
import re
import subprocess
from pathlib import Path

from cluster import check, equal, run_case

ROOT = Path(__file__).resolve().parents[3]


def width(t, *options, status=0, env=None):
    done = subprocess.run([ROOT / "tools/bench/width.py", t.build, *options], capture_output=True, text=True, env=env,
                          timeout=600, check=False)
    equal(done.returncode, status, f"the exit status of width.py {options} ({done.stdout}{done.stderr})")
    return done


def every_operation_has_a_row(t):
    rows = [line.split("\t") for line in width(t, "--list").stdout.splitlines()]
    equal(len({name for name, _ in rows}), len(rows), "the number of distinct row names")
    table = re.findall(r'\.name = "([\w-]+)",(.*?)\.group = (\w+)', (ROOT / "tools/cli/help/commands.c").read_text(),
                       re.S)
    commands = {name: ".by_gateway" in fields for name, fields, group in table
                if group in ("RUN", "LOCKS", "INSPECT")}
    endpoints = re.findall(r"\bENDPOINT_(\w+)", (ROOT / "tools/gateway/core/metrics.h").read_text())
    check(commands.get("run") and "ACQUIRE" in endpoints, f"cannot parse the sources: {commands}, {endpoints}")
    for interface, operations in (("CLI, mount", commands), ("CLI, cluster", commands),
                                  ("CLI, gateway", filter(commands.get, commands)),
                                  ("HTTP", map(str.lower, endpoints))):
        covered = {operation for name, operation in rows if name.startswith(f"{interface}: ")}
        equal(sorted(set(operations) - covered), [], f"operations of {interface} without a row in width_bench")


def counts_are_per_operation(t):
    output = width(t, "--only", "lease: O_EXCL, close|cluster: show", "--locks", "20", "--samples", "40").stdout
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in output.splitlines() if "`" in line]
    equal([row[0] for row in rows[:2]], ["files: lease: `O_EXCL`, close", "CLI, cluster: `show PATH`"], "the rows")
    fuse, _, commands = map(float, rows[0][5:8])
    check(fuse >= 3 and 1 <= commands < 2, f"an O_EXCL needs one command and at least three FUSE requests: {output}")
    ratios = [float(row[-1].replace(" ", "")) for row in rows[-2:]]
    equal(ratios, sorted(ratios, reverse=True), "the ratios to the floor in the last table")


def failed_operation_fails_the_run(t):
    program = Path(t.directory, "cat")
    program.write_text('#!/bin/sh\ncase $1 in */mnt-*) echo refused >&2; exit 1;; esac\nexec /bin/cat "$@"\n')
    program.chmod(0o755)
    done = width(t, "--only", "files: cat", "--locks", "1", status=1,
                 env={**os.environ, "PATH": f"{t.directory}:{os.environ['PATH']}"})
    check(re.search(r"files: `cat`, per lock: .* status 1 instead of 0: refused", done.stderr), done.stderr)


def main(t):
    every_operation_has_a_row(t)
    for invalid in (["--depth", "4"], ["--locks", "0"], ["--only", "no such row"], ["--only", "("]):
        width(t, *invalid, status=2)
    t.need_root()
    t.need_fuse()
    counts_are_per_operation(t)
    failed_operation_fails_the_run(t)


if __name__ == "__main__":
    run_case(main)
