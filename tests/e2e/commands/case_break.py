#!/usr/bin/python3
"""A broken lock waits for its holder to stop, and `release` does not end another client's working hold."""
# seconds: 10
import os

from cluster import check, equal, run_case, wait_for
from gateway import Gateway, read_answer


def hold(c, name):
    return c.cli_json("show", name)["holds"][0]


def is_free(c, name):
    return c.cli("acquire", name, "--timeout", "60s", ok=False).returncode == 0


def broken_lock_is_shown_and_freed_by_now(c, g):
    token = c.cli_json("acquire", "lease", "--ttl", "1h")["token"]
    done = c.cli("break", "lease", "--token", token)
    check("--now" in done.stderr and "59m" in done.stderr, f"the time and the remedy are missing: {done.stderr}")
    equal((hold(c, "lease")["stopping"], hold(c, "lease")["broken_token"]), (True, token), "show --json")
    equal((g.get("/locks/lease").json["stopping"], g.get("/locks/lease").json["broken_token"]), (True, token), "HTTP")
    for command in ("show", "lease"), ("ls",):
        check("stopping" in c.cli(*command).stdout.split(), f"{command} does not show the state")
    for command in "renew", "release":
        for named in token, hold(c, "lease")["token"]:
            equal(c.cli(command, "lease", "--token", named, ok=False).returncode, 1, f"{command} of a broken lock")
    equal(c.cli("break", "lease", "--token", token - 1, "--now", ok=False).returncode, 1, "--now with another token")
    check(c.cli_json("break", "lease", "--token", token)["free_in_ms"] > 0, "a second break has freed the lock")
    check(not is_free(c, "lease"), "the lock has moved")
    equal(c.cli_json("break", "lease", "--token", token, "--now")["free_in_ms"], 0, "the delay after --now")
    check(is_free(c, "lease"), "--now has not freed the lock")


def holders_release_confirms_after_a_restart(c, g):
    token = g.acquire("http", "worker", ttl=3600).json["token"]
    check(g.post("break", {"lock_id": "http"}).json["free_in_ms"] > 0, "the break does not wait")
    c.cli("snapshot", "save", os.path.join(c.test.directory, "stopping.db"))
    c.nodes[1].kill()
    c.nodes[1].start()
    wait_for("the gateway", 60, lambda: g.get("/locks/http").status == 200)
    with g.send_acquire("http", "next", wait=60) as waiter:
        wait_for("the waiter", 60, lambda: g.get("/locks/http").json["waiters"] == 1)
        equal(g.renew("http", "worker").status, 409, "a renewal")
        equal(g.release("http", "other", token=token).status, 404, "another owner's release")
        equal(g.release("http", "worker", token=token - 1).status, 404, "the release of an earlier hold")
        check(hold(c, "http")["stopping"], "the lock has moved")
        equal(g.release("http", "worker", token=token).status, 404, "the holder's release")
        equal(read_answer(waiter).status, 200, "the waiter's response")
    equal(g.post("break", {"lock_id": "http", "free": "later"}).status, 400, "an unknown value")
    equal(g.post("break", {"lock_id": "http", "free": "now"}).json["free_in_ms"], 0, "the delay with now")
    check(is_free(c, "http"), "now has not freed the lock")


def broken_session_waits_too(c):
    with c.wait_leader().connect() as client:
        session = client.open_session(host="dead")["session_id"]
        client.acquire("session", "owner", ttl_ms=0)
        c.cli("break", "--session", session)
    check(not is_free(c, "session"), "the lock has moved")
    c.cli("break", "--host", "dead", "--now", "--yes")
    check(is_free(c, "session"), "--host --now has not freed the lock")


def release_spares_working_holds(c, g):
    with c.wait_leader().connect() as client:
        client.open_session()
        tokens = {"held": client.acquire("held", "owner", ttl_ms=0)["token"],
                  "used": g.acquire("used", "worker", ttl=3600).json["token"]}
        for name, token in tokens.items():
            for option in ("--token", token), ("--owner", hold(c, name)["owner"]):
                done = c.cli("release", name, *option, "--timeout", "60s", ok=False)
                check(done.returncode == 1 and "holdfast break" in done.stderr, f"release {name} {option}: {done}")
            equal(hold(c, name)["token"], token, f"the hold of {name}")
    g.renew("used", "worker", token=tokens["used"], handover="detach")
    c.cli("release", "used", "--token", tokens["used"])
    c.cli("release", "own", "--token", c.cli_json("acquire", "own", "--ttl", "1h")["token"])

    def record(name):
        return wait_for(f"the history of {name}", 60, lambda: [r for r in c.cli_json("history", name)["records"]
                                                               if r["end"] == "released"])[0]
    check(record("used")["released_by"].startswith("root on "), f"who released the lease: {record('used')}")
    check("released by root" in c.cli("history", "used").stdout, "the table omits who released the lease")
    check("released_by" not in record("own"), f"the holder's own release: {record('own')}")


def main(t):
    t.need_root()
    c = t.cluster(1).start()
    g = Gateway(c).wait_ready()
    broken_lock_is_shown_and_freed_by_now(c, g)
    holders_release_confirms_after_a_restart(c, g)
    broken_session_waits_too(c)
    release_spares_working_holds(c, g)


if __name__ == "__main__":
    run_case(main)
