#!/usr/bin/python3
"""holdfast policy check: decisions, explanations, --role, --certificate, --json, exit codes.  Asks no cluster."""
# seconds: 1
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case  # noqa: E402

POLICY = {
    "version": 1,
    "roles": {
        "reader": {"allow": [{"verbs": ["read"], "paths": ["/"]}]},
        "deployer": {"allow": [{"verbs": ["acquire"], "paths": ["/deploy"]}],
                     "deny": [{"verbs": ["acquire"], "paths": ["/deploy/frozen"]}]},
    },
    "bindings": [{"subject": "*", "roles": ["reader"]},
                 {"certificate": "mount/host-*", "roles": ["deployer"]}],
}


def mount_points(t, run):
    """A rule for /locks/... gets a warning, and PATH means the lock that a process would take at that path."""
    file = os.path.join(t.directory, "mounts.json")
    for rule, warns, denied, allowed in [
        ("/locks/frozen", True, "locks/frozen/db", "/locks/frozen/db"),
        ("/locks", True, "locks", "/locks/"),
        ("locks/frozen", False, "/locks/locks/frozen/db", "frozen/db"),
        ("/frozen", False, "/locks/frozen/", "locks/frozen"),
        ("/locksmith", False, "/locksmith/a", "/locks/mith/a"),
    ]:
        role = {"allow": [{"verbs": ["read"], "paths": ["/"]}], "deny": [{"verbs": ["read"], "paths": [rule]}]}
        with open(file, "w") as f:
            json.dump({"version": 1, "roles": {"r": role}}, f)
        for path, code in ((denied, 1), (allowed, 0)):
            done = run(file, "ci", "read", path, "--role", "r")
            equal((done.returncode, "warning" in done.stderr), (code, warns), f"rule {rule}, path {path}: {done}")
    with open(file, "w") as f:
        json.dump({"version": 1, "roles": {"r": {"allow": [{"verbs": ["admin"], "paths": ["/a"]}]}}}, f)
    equal(run(file, "ci", "admin", "a", "--role", "r").returncode, 1, "admin is checked on the root")


def main(t):
    file = os.path.join(t.directory, "policy.json")
    with open(file, "w") as f:
        json.dump(POLICY, f)

    def run(*words):
        env = {k: v for k, v in os.environ.items() if not k.startswith("HOLDFAST_")}
        return subprocess.run([t.program("holdfast"), "policy", "check", *words], env=env,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60,
                              check=False)

    mount_points(t, run)
    for words, code, keywords in [
        (("ci", "read", "a"), 0, ("reader", "*")),
        (("ci", "acquire", "deploy/x"), 1, ("ci", "deploy/x")),
        (("ci", "acquire", "deploy/x", "--role", "deployer"), 0, ("deployer", "subject")),
        (("ci", "acquire", "deploy/x", "--role", "a", "--role", "deployer"), 0, ("deployer",)),
        (("ci", "acquire", "deploy/frozen/x", "--role", "deployer"), 1, ("deployer", "deploy/frozen")),
        (("mount/host-7", "acquire", "/deploy/x"), 1, ("mount/host-7",)),
        (("mount/host-7", "acquire", "/deploy/x", "--certificate"), 0, ("mount/host-*",)),
        (("mount/host-7", "acquire", "/deploy", "--certificate"), 1, ("deploy/frozen", "above")),
        (("mount/host-7", "acquire", "/deploy/frozen/a", "--certificate"), 1,
         ("deployer", "mount/host-*", "acquire", "deploy/frozen")),
        (("mount/host-7", "read", "a", "--certificate"), 1, ("mount/host-7", "read")),
        (("gateway/host-7", "acquire", "deploy/x", "--certificate"), 1, ("gateway/host-7", "deploy")),
        (("ci", "read", "a/../b"), 1, ("a/../b", "path")),
    ]:
        done = run(file, *words)
        equal(done.returncode, code, f"exit code of {words}")
        check(done.stdout.startswith("denied" if code else "allowed") and all(k in done.stdout for k in keywords),
              f"{words}: {done.stdout}{done.stderr}")

    for words, code in [
        ((file, "ci", "write", "a"), 2),
        ((file, "ci", "read"), 2),
        ((file, "ci", "read", "a", "b"), 2),
        ((file, "ci", "read", "a", "--token", "1"), 2),
        ((file, "host-7", "read", "a", "--certificate"), 2),
        ((file + ".none", "ci", "read", "a"), 66),
        (("/dev/null", "ci", "read", "a"), 65),
    ]:
        done = run(*words)
        equal(done.returncode, code, f"exit code of {words}")
        check(done.stderr.startswith("holdfast: ") and not done.stdout, f"{words}: {done}")

    with open(file + ".bad", "w") as f:
        f.write('{"version": 1,\n"roles": {"r": {}},\n"bindings": [\n'
                '{"certificate": "host-7", "roles": ["r"]}]}\n')
    done = run(file + ".bad", "ci", "read", "a")
    check(done.returncode == 65 and "line 4" in done.stderr, f"the line of a mistake: {done}")

    # However it was saved; and what can hardly be meant is told.
    doubtful = json.dumps(POLICY, ensure_ascii=False, indent=1).replace("/deploy/frozen", "/deploy/\u200bfrozen")
    with open(file + ".saved", "w", encoding="utf-8-sig", newline="\r\n") as f:
        f.write(doubtful)
    done = run(file + ".saved", "ci", "acquire", "deploy/frozen", "--role", "deployer")
    check(done.returncode == 0 and done.stdout.startswith("allowed"), f"saved by Notepad: {done}")
    check("warning" in done.stderr and "U+200B" in done.stderr and "line" in done.stderr, f"a doubt: {done}")
    done = run(file + ".saved", "ci", "read", "a", "--json")
    check(not done.stderr and "U+200B" in json.loads(done.stdout)["warnings"][0], f"a doubt in JSON: {done}")
    with open(file + ".saved", "w", encoding="utf-16") as f:
        f.write(doubtful)
    done = run(file + ".saved", "ci", "read", "a")
    check(done.returncode == 65 and "UTF-16" in done.stderr, f"UTF-16: {done}")

    done = run(file, "ci", "acquire", "deploy/x", "--role", "deployer", "--json")
    shown = json.loads(done.stdout)
    equal((shown["allowed"], shown["subject"], shown["roles"], shown["verb"], shown["path"]),
          (True, "ci", ["deployer"], "acquire", "deploy/x"), "--json")
    equal(json.loads(run(file, "ci", "break", "a", "--json").stdout)["allowed"], False, "--json")


run_case(main)
