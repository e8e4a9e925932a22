#!/usr/bin/python3
"""history, top, run, status and doctor tell an operator who holds a lock and what is wrong, in a normal terminal."""
# seconds: 8
import itertools
import os
import re
import subprocess
from pathlib import Path

from cluster import Skip, check, equal, run_case, wait_for
from simulated_time import run_job


def in_terminal(t, command, width):
    line = f"stty cols {width} rows 24; {t.program('holdfast')} {command}"
    return subprocess.run(["script", "-qec", line, "/dev/null"], stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, env=dict(os.environ, TZ="CET-1")).stdout


def history_always_names_the_holder(t, c):
    run_job(c, "deploy/production", status=3)
    run_job(c, "deploy/" + "long" * 20, at_least=None)
    c.cli("break", "deploy/x", "--token", c.cli_json("acquire", "deploy/x", "--note", "n" * 99, "--ttl=10m")["token"])
    wait_for("the minimum hold time", 60, lambda: "finished" in c.cli("history", "deploy/production").stdout)
    equal(c.cli_json("history", "deploy/production")["records"][0]["end"], "expired", "the end in JSON")
    for width, (name, n_rows) in itertools.product((80, 120), {"deploy/production": 1, "deploy": 3}.items()):
        text = in_terminal(t, f"history {name}", width).partition("\n\n")[0]
        heading, *rows = text.splitlines()
        check(len(rows) == n_rows and all("root:" in row and len(row) <= width for row in rows), text)
        check({"START", "END", "JOB"} <= set(heading.split()) and "exit 3" in text and "expired" not in text, text)
    for name, is_known in ("deploy", True), ("delpoy", False):
        equal(f"No hold of {name} " in c.cli("history", name).stdout, not is_known, f"the remark on {name}")


def top_and_run_name_the_holder_as_ls_does(t, c, mount):
    with subprocess.Popen(["flock", mount.path("job"), "sh", "-c", "echo; cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        for command in "ls job", "top --once", "run --wait 0 job -- true":
            # run falls back to the owner string if the cluster is slow.
            wait_for(command, 60, lambda: f"root: flock ({holder.pid}) on a" in in_terminal(t, command, 120))
        check(all(len(row) <= 60 for row in in_terminal(t, "top --once", 60).splitlines()[2:]), "top is too wide")
        check("quota" not in c.cli("status").stdout, "status lists a quota that is nearly unused")
        check(any(quota["largest"] for quota in c.cli_json("status")["quotas"]), "the JSON output lacks the usage")


def doctor(t, setup):
    script = f"{setup}; PATH={t.directory}/bin:$PATH {t.program('holdfast')} doctor --json || true"
    return re.findall(r'"finding": "(selinux|uutils-mkdir)"',
                      subprocess.check_output(["unshare", "--mount", "sh", "-ec", script], text=True))


def doctor_warns_about_a_faulty_mkdir(t):
    program = Path(t.directory, "bin/mkdir")
    program.parent.mkdir()
    for version, is_faulty in (("mkdir 0.0.17", True), ("mkdir (uutils coreutils) 0.8.0", True),
                               ("toybox 0.8.9", False),
                               ("mkdir (uutils coreutils) 0.12.0", False), ("mkdir (GNU coreutils) 9.1", False)):
        program.write_text(f"#!/bin/sh\necho '{version}'\n")
        program.chmod(0o755)
        equal("uutils-mkdir" in doctor(t, "true"), is_faulty, f"the finding for {version}")


def doctor_reports_a_missing_selinux_rule(t):
    for enforces, module, findings in (1, "other", ["selinux"]), (1, "holdfast", []), (0, "other", []):
        equal(doctor(t, f"""mount -t tmpfs none /sys/fs; mount -t tmpfs none /var/lib
            mkdir -p /run/systemd/system /sys/fs/selinux /var/lib/selinux/targeted/active/modules/400/{module}
            printf {enforces} >/sys/fs/selinux/enforce"""), findings, f"findings with {module}, enforce={enforces}")
    os.rmdir("/run/systemd/system")


def main(t):
    t.need_root()
    t.need_fuse()
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("needs its own mount and PID namespaces; use tests/cases")
    c = t.cluster(1).start()
    mount = c.mount("a", options="host=a,timeout=60s")
    os.environ["HOLDFAST_MOUNT"] = mount.dir
    history_always_names_the_holder(t, c)
    top_and_run_name_the_holder_as_ls_does(t, c, mount)
    doctor_warns_about_a_faulty_mkdir(t)
    doctor_reports_a_missing_selinux_rule(t)


if __name__ == "__main__":
    run_case(main)
