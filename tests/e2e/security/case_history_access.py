#!/usr/bin/python3
"""The history shows only what policies and file modes let the caller read, also for names that no longer exist."""
# seconds: 5
import json
import os
import subprocess

from case_node_policy import policy, write
from cluster import check, equal, run_case
from gateway import Gateway
from gateway_logins import basic, let_in
from jobs import as_user, public_copy


def hold(m, name, mode, note):
    fd = os.open(m.path(name), os.O_CREAT | os.O_EXCL | os.O_WRONLY, mode)
    os.write(fd, note + b"\n")
    os.close(fd)
    os.unlink(m.path(name))


def check_visible(argv, names):
    for option, key in ((), "records"), (["--summary"], "summary"):
        text = subprocess.run([*argv, "--json", *option], check=True, capture_output=True, timeout=90).stdout
        equal(sorted(row["path"] for row in json.loads(text)[key]), names, f"{key} of {argv}")


def main(t):
    t.need_root()
    t.need_fuse()
    file = os.path.join(t.directory, "nodes.json")
    write(file, json.dumps(policy(**{"mount/host-a": [("read acquire", "/")]})))
    c = t.cluster(1, tls=True, options=("--policy", file)).start()
    c.wait_files()
    m, cli = c.mount("a"), public_copy(t, t.program("holdfast"), "holdfast")
    os.mkdir(m.path("web"), 0o755)
    os.mkdir(m.path("closed"), 0o700)
    hold(m, "web/public", 0o644, b"visible")
    hold(m, "web/private", 0o600, b"secret")
    hold(m, "closed/inside", 0o644, b"secret")
    os.rmdir(m.path("closed"))
    os.mkdir(m.path("closed"), 0o755)

    check_visible([cli, "history", "--mount", m.dir], ["closed/inside", "web/private", "web/public"])
    check_visible(as_user(4711, cli, "history", "--mount", m.dir), ["web/public"])
    check_visible(as_user(4711, cli, "history", "--mount", m.dir, "closed/inside"), [])
    check_visible([cli, "history", "--cluster", c.addresses(), "--tls", c.tls("client/alice")],
                  ["web/private", "web/public"])

    tls = ("--tls", c.tls("client/test"))
    body = Gateway(c, "open", options=("--no-auth", *tls)).wait_ready().get("/history").body
    check(b"visible" in body and b"secret" not in body, f"notes without authentication: {body}")
    g = Gateway(c, options=(*let_in(t, {"ann": "/closed"}), *tls)).wait_ready()
    equal(g.get("/history").status, 401, "status without a password")
    for query, names in ("", ["closed/inside"]), ("?path=web", []):
        equal([row["lock_id"] for row in g.get("/history" + query, headers=basic("ann")).json["records"]], names, query)


if __name__ == "__main__":
    run_case(main)
