#!/usr/bin/python3
"""All listings show a lease's host, or "via" and the gateway's host.  `break --host` spares HTTP holds."""
# seconds: 4
import contextlib
import socket

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway
from listed_holders import listed, on_terminal
from screen import Screen

HOST = socket.gethostname()


def check_listings(t, c, m, g, name, is_http):
    phrase, word, via = (f" via {HOST}", f"via:{HOST}", HOST) if is_http else (f" on {HOST}", HOST, None)
    check(phrase in c.cli("show", name).stdout, f"show {name}")
    check(phrase in on_terminal(t, c, 250, "ls", name)[1], f"ls {name} on a terminal")
    equal(c.cli("ls", name).stdout.splitlines()[1].split()[6], word, f"ls {name} to a pipe")
    equal(m.read(name)["host"], word, f"the lock report of {name}")
    hold = listed(c, name)
    equal((hold["origin_host"], hold.get("via")), (HOST, via), f"show {name} --json")
    for hold in g.get(f"/locks/{name}").json, g.get(f"/locks?prefix={name}").json["locks"][0]:
        equal((hold["host"], hold.get("via")), (HOST, via), f"{name} over HTTP")
    with contextlib.closing(Screen([t.program("holdfast"), "top", name, "--cluster", c.addresses()], width=250)) as s:
        s.wait(f"the host of {name} in top", lambda s: phrase in s.text())


def break_host(c):
    return [hold["path"] for hold in c.cli_json("break", "--now", "--host", HOST, "--yes")["holds"]]


def main(t):
    t.need_fuse()
    c = t.cluster(1).start()
    c.wait_files()
    m = c.mount("a")
    g, stopping = (Gateway(c, name, PATIENT).wait_ready() for name in "12")
    equal(g.acquire("live", "me").status, 200, "acquire over HTTP")
    equal(stopping.acquire("orphaned", "me").status, 200, "acquire over HTTP")
    stopping.process.end()
    c.cli("acquire", "cli", "--ttl", "10m")
    c.cli("acquire", "disguised", "--ttl", "10m", "--owner", "http//me")
    wait_for("the sessions to end", 60, lambda: listed(c, "cli")["host"] == listed(c, "orphaned")["host"] == "")
    for name in "live", "orphaned", "cli", "disguised":
        check_listings(t, c, m, g, name, is_http=name in ("live", "orphaned"))
    with g.send_acquire("live", "next", wait=600):
        equal(listed(c, "live", "waiters")["via"], HOST, "the waiter in show --json")
        check(f"  next via {HOST}" in c.cli("show", "live").stdout, "the waiter in show")
        equal(g.get("/locks/live?details").json["queue"][0]["via"], HOST, "the waiter over HTTP")
    equal(break_host(c), ["cli", "disguised"], "the broken holds")
    done = c.cli("break", "--host", HOST, "--yes", "--timeout", "60s", ok=False)
    check(done.returncode == 66 and "gateway" in done.stderr, f"break --host with only HTTP holds: {done}")
    for name in "live", "orphaned":
        equal(g.renew(name, "me").status, 200, f"renew {name}")


if __name__ == "__main__":
    run_case(main)
