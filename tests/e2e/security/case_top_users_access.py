#!/usr/bin/python3
"""A client reports only the top users that it may speak for, and sees them only if it may read the root."""
# seconds: 30
import contextlib
import json
import os
import subprocess

from cluster import check, equal, run_case, wait_for
from jobs import public_copy
from wire import Client, decode, field, one

REQUESTS, REFUSALS, OPEN, STALLED = range(4)
USER = 60001
HELLO, QUERY, PING, STATUS = 2, 4, 6, 0
POLICY = {"version": 1,
          "roles": {"web": {"allow": [{"verbs": ["read", "acquire"], "paths": ["web"]}]},
                    "admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": "client/test", "roles": ["admin"]},
                       *({"certificate": name, "roles": ["web"]} for name in ("mount/*", "gateway/g", "client/eve"))]}


class Reporter(Client):
    """A client that sends top users, as a mount or gateway does."""

    def __init__(self, c, identity, uid=None):
        """With a uid, the connection belongs to that one user."""
        self.more_hello = field(122, 1) if uid is None else field(120, 1) + field(121, uid)
        super().__init__(c.nodes[1].host, c.nodes[1].client_port, tls=c.tls(identity))

    def send(self, body):
        if self.id == 0:
            body = field(HELLO, one(decode(body), HELLO) + self.more_hello)
        super().send(body)

    def report(self, *users):
        """Each user is (measure, name, count)."""
        self.request(PING, b"".join(field(120, field(1, measure) + field(2, name) + field(3, count))
                                    for measure, name, count in users))


def top_users(c):
    return {measure: [[row["user"], row["used"]] for row in rows]
            for measure, rows in c.cli_json("status")["top_users"].items()}


def forged_and_invalid_names_are_dropped(c):
    mount, gateway, other_gateway, eve = (Reporter(c, name)
                                          for name in ("mount/web1", "gateway/g", "gateway/g", "client/eve"))
    without_rights, local_user = Reporter(c, "gateway/unknown"), Reporter(c, "mount/web1", uid=8)

    def report():
        without_rights.report((STALLED, "http/forged", 9))
        local_user.report((STALLED, "web1:9", 9))
        mount.report((REQUESTS, "web1:7", 700), (STALLED, "web2:7", 9), (STALLED, "http/forged", 9),
                     (STALLED, "address/192.0.2.1", 9), (STALLED, "web1", 9), (STALLED, b"web1:\xff", 9),
                     (STALLED, "web1:" + "9" * 200, 9), (4, "web1:8", 900))
        eve.report((REFUSALS, "web1:7", 30), (STALLED, "http/forged", 9))
        gateway.report((REQUESTS, "http/alice", 400), (OPEN, "http/\x1b[2J", 20))
        other_gateway.report((REQUESTS, "http/alice", 500))

    expected = {"requests": [["http/alice", 900], ["web1:7", 700]], "refusals": [["client/eve:7", 30]],
                "open": [["http/\x1b[2J", 20]], "stalled": []}

    def has_all_reports():
        report()
        top = top_users(c)
        return top["requests"][:1] == expected["requests"][:1] and top

    equal(wait_for("the reports", 120, has_all_reports, 0.5), expected, "the top users")
    for words in ["status"], ["top", "--once"]:
        wait_for("an escaped name", 120, lambda words=words: report() or "http/\\x1b[2J" in c.cli(*words).stdout, 0.5)
    check(120 not in decode(one(eve.query(STATUS), 8)), "a client that may not read the root sees the names")
    wait_for("the reports to expire", 120, lambda: not any(top_users(c).values()), 1)


def a_client_that_stops_reading_is_named_by_its_certificate(c):
    def is_named():
        with contextlib.suppress(OSError):  # The node disconnects the client at 16 MiB of unread output.
            for _ in range(1000):
                client.send_request(QUERY, field(1, STATUS))
        return top_users(c)["stalled"]

    with Reporter(c, "client/eve", uid=7) as client:
        equal([user for user, _ in wait_for("a stalled client", 120, is_named, 0.5)], ["client/eve:7"], "its user")


def commands_through_a_mount_count_toward_their_uid(t, c):
    def is_named():
        for _ in range(10):
            argv = [holdfast, "run", "--wait", "0", "--timeout", "60s", m.path("web", "held"), "--", "true"]
            done = subprocess.run(argv, user=USER, capture_output=True, text=True, timeout=120, check=False)
            equal(done.returncode, 75, f"the exit status for a held lock ({done.stderr})")
        return [user for user, _ in top_users(c)["refusals"]]

    holdfast = public_copy(t, t.program("holdfast"), "holdfast")
    c.cli("acquire", "--ttl", "1h", "web/held")
    m = c.mount("a", options="timeout=60s,session_ttl=10m,allow_other")
    os.chmod(m.path("web"), 0o777)
    equal(wait_for("a refused user", 120, is_named, 0.5), [f"host-a:{USER}"], "the refused users")


def main(t):
    t.need_root()
    t.need_fuse()
    path = os.path.join(t.directory, "policy.json")
    with open(path, "w", encoding="utf-8") as f:
        json.dump(POLICY, f)
    c = t.cluster(1, options=["--policy", path], tls=True).start()
    forged_and_invalid_names_are_dropped(c)
    a_client_that_stops_reading_is_named_by_its_certificate(c)
    commands_through_a_mount_count_toward_their_uid(t, c)


if __name__ == "__main__":
    run_case(main)
