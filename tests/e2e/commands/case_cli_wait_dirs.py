#!/usr/bin/python3
"""The CLI refuses paths through wait directories, and `doctor` finds the names that they hide."""
# seconds: 3
import json
import os
import subprocess
from pathlib import Path

from cluster import check, equal, run_case


def holdfast(t, *arguments, cwd="/"):
    return subprocess.run([t.program("holdfast"), *arguments], cwd=cwd, capture_output=True, text=True, timeout=90,
                          check=False)


def paths_are_refused(t, m):
    os.mkdir(m.path("d"))
    paths = [("/", m.path(directory, form, "job")) for directory in ("", "d") for form in (".wait=30s", ".wait=typo")]
    for cwd, path in [*paths, (m.dir, ".wait=0/job"), (m.path(".wait=0"), "job")]:
        for command in (["run", path, "--", "echo", "ran"], ["acquire", path], ["show", path], ["ls", path]):
            done = holdfast(t, *command, cwd=cwd)
            check(done.returncode != 0 and not done.stdout and "wait directory" in done.stderr, f"in {cwd}: {done}")
    equal(holdfast(t, "run", m.path("x.wait=0"), "--", "echo", "ran").stdout, "ran\n", "a name that only resembles one")


def ordinary_names_stay_usable(t, c, plain):
    done = holdfast(t, "run", plain.path(".wait=1s"), "--", "echo", "ran")
    equal((done.stdout, done.stderr), ("ran\n", ""), "a path with nowaitdirs")
    done = holdfast(t, "run", "--cluster", c.addresses(), ".wait=1s/job", "--", "echo", "ran")
    check(done.returncode == 2 and "lock of its own" in done.stderr, f"a name: {done}")


def doctor_reports_hidden_names(t, c, plain):
    def findings():
        return str(json.loads(holdfast(t, "doctor", "--json", "--cluster", c.addresses()).stdout)["findings"])

    path = Path(plain.path("d", ".wait=5s"))
    for create, remove in ((path.mkdir, path.rmdir), (lambda: path.write_text("text", encoding="ascii"), path.unlink)):
        check("wait-names" not in findings(), "a finding without a hidden name")
        create()
        check("d/.wait=5s" in findings(), "no finding for a hidden name")
        remove()


def main(t):
    t.need_fuse()
    c = t.cluster(1).start()
    m, plain = c.mount("a"), c.mount("b", options="nowaitdirs")
    paths_are_refused(t, m)
    ordinary_names_stay_usable(t, c, plain)
    doctor_reports_hidden_names(t, c, plain)


run_case(main)
