#!/usr/bin/python3
"""`break --user` breaks all holds of one user and none of another, also of holds that record no user."""
# seconds: 4
import released
from cluster import check, equal, run_case
from gateway import LONG_TIMEOUT, Gateway
from gateway_logins import basic, let_in

LEAKED = 1200  # More than a page of the listing, and than the requests in flight.


def held(c):
    return sorted(lock["path"] for lock in c.cli_json("ls")["locks"])


def broken(c, user):
    return sorted(hold["path"] for hold in c.cli_json("break", "--now", "--user", user, "--yes")["holds"])


def refused(c, status, *arguments):
    done = c.cli("break", *arguments, "--timeout", "60s", ok=False)
    equal(done.returncode, status, f"break {arguments}: {done.stderr}")
    return done


def acquire(client, paths, owner, uid, ttl_ms=600000):
    result = client.command("acquire", paths, f2=1, f7=owner, f9=2, f13=ttl_ms, f20=42, f21=uid)
    equal(result["code"], "ok", f"acquire {paths}")
    return result["token"]


def check_http_users(t, c):
    g = Gateway(c, "1", (*let_in(t, {"alice": "/", "alice2": "/"}), *LONG_TIMEOUT)).wait_ready()
    for first in range(0, LEAKED, 16):
        body = {"lock_ids": [f"leak/{first + i}" for i in range(16)], "owner_id": "me", "ttl": 600}
        equal(g.post("acquire-all", body, headers=basic("alice")).status, 200, "acquire as alice")
    equal(g.acquire("similar", "me", headers=basic("alice2")).status, 200, "acquire as alice2")
    c.cli("acquire", "disguised", "--ttl", "10m", "--owner", "http/alice/me")

    check("use http/alice" in refused(c, 2, "--user", "alice").stderr, "the advice for a bare login")
    refused(c, 2, "--user", "web1:alice")
    refused(c, 2, "--user", "http/alice", "--host", "web1")
    refused(c, 2, "--user", "http/alice", "--json")
    refused(c, 66, "--user", "http/ali", "--yes")
    done = refused(c, 1, "--user", "http/alice")
    check(f"To break {LEAKED} holds of http/alice" in done.stderr, f"the prompt: {done.stderr}")
    equal(done.stdout.splitlines()[101:], [f"and {LEAKED - 100} more, {LEAKED} holds in all"], "the table's end")
    equal(len(broken(c, "http/alice")), LEAKED, "the broken holds")
    equal(held(c), ["disguised", "similar"], "the remaining locks")


def check_local_users(c):
    with c.nodes[1].connect() as web1, c.nodes[1].connect() as web2:
        web1.open_session(host="web1")
        token = acquire(web1, ["local/moved"], "job", 1000)
        web1.command("session-close")
        web1.open_session(host="web1")
        web2.open_session(host="web2")
        acquire(web1, ["local/bound"], "job", 1000, ttl_ms=0)
        acquire(web1, ["local/colleague"], "job", 10000, ttl_ms=0)
        acquire(web2, ["local/namesake"], "web2:42:1000:0123456789abcdef", 1000)
        equal(web2.command("renew", ["local/moved"], f8=token)["code"], "ok", "renew from another host")

        equal(broken(c, "web2:1000"), ["local/namesake"], "the holds of web2:1000")
        equal(broken(c, "web1:1000"), ["local/bound", "local/moved"], "the holds of web1:1000")
        check("local/colleague" in held(c), "the hold of web1:10000 was broken")


def check_stored_holds_without_a_user(t):
    """Holds from below feature level 5 record no user, so `break` infers it from their host, uid and owner."""
    c = released.stored_cluster(t, "0.1.0").start()
    mine = [lock["path"] for lock in c.cli_json("ls", "--timeout", "60s")["locks"]
            if lock["holds"][0]["owner"].startswith("fixture/")]
    moved, *others = mine
    with c.wait_leader().connect() as web2:
        web2.open_session(host="web2")
        equal(web2.command("renew", [moved], f8=web2.tokens(moved)[0])["code"], "ok", "renew from another host")
        check("skipping 1 lease" in refused(c, 66, "--user", "web2:0", "--yes").stderr, "the warning")
        refused(c, 66, "--user", "fixture:1", "--yes")
        equal(broken(c, "fixture:0"), sorted(others), "the holds of fixture:0")
        check(moved in held(c), "a lease whose user is unknown was broken")


def main(t):
    c = t.cluster(1).start()
    check_http_users(t, c)
    check_local_users(c)
    check_stored_holds_without_a_user(t)


if __name__ == "__main__":
    run_case(main)
