#!/usr/bin/python3
"""Locking for Terraform's `http` backend: every method and response, retries and malformed requests."""
# seconds: 1
import re

from cluster import check, equal, run_case
from gateway import LONG_TIMEOUT, Gateway, problem
from gateway_logins import basic, let_in


def info(lock_id, **more):
    return {"ID": lock_id, "Operation": "OperationTypeApply", "Info": "", "Who": "ann@web1", "Version": "1.11.4",
            "Created": "2026-12-24T10:00:00.5Z", "Path": "", **more}


def methods_follow_the_protocol(g):
    """Cover every response of every method."""
    ann, bob, path = basic("ann"), basic("bob"), "/terraform/eu/prod"

    def ask(method, body, who=ann, where=path):
        return g.call(method, where, body, headers=who)

    first = ask("LOCK", info("id-1"))
    equal(first.status, 200, f"LOCK: {first}")
    check(85000000 < first.json["expires_in_ms"] <= 86400000, f"for a day: {first}")
    equal(ask("LOCK", info("id-1")).json["token"], first.json["token"], "a repeated LOCK")
    for method in ("LOCK", "POST", "PUT"):
        other = ask(method, info("id-2"), bob)
        equal((other.status, other.json["ID"], other.json["Who"], other.json["Operation"]),
              (423, "id-1", "ann@web1", "OperationTypeApply"), f"{method}: locked")
        check(re.fullmatch(r"\d{4}-\d\d-\d\dT[\d:.]+Z", other.json["Created"]), f"since when: {other}")
    other = ask("UNLOCK", info("id-2"))
    equal((other.status, other.json["ID"]), (409, "id-1"), "UNLOCK with another ID")
    problem(ask("UNLOCK", info("id-1"), bob), 403, "other-subject", "UNLOCK by another subject")
    problem(ask("UNLOCK", None, bob), 403, "other-subject", "the same without an ID")
    equal(ask("UNLOCK", info("id-1")).json, {"released": True}, "UNLOCK")
    for body in (None, info("id-1")):  # terraform force-unlock, by an operator.
        equal(ask("LOCK", info("id-1")).status, 200, "LOCK")
        forced = ask("UNLOCK", body, basic("operator"))
        equal((forced.status, forced.json.get("n_broken")), (200, 1), f"UNLOCK with break permission: {forced}")
    equal(ask("LOCK", info("id-1")).status, 200, "it was free")
    equal(ask("UNLOCK", info("id-2"), basic("operator")).status, 409, "an operator's error")
    equal(ask("UNLOCK", info("id-1")).json, {"released": True}, "UNLOCK")
    equal(ask("UNLOCK", info("id-1")).json, {"released": False}, "a repeated UNLOCK")
    for body in (None, {}, info("")):
        equal(ask("POST", info("id-3")).status, 200, "POST")
        equal(ask("DELETE", body).json, {"released": True}, f"DELETE without an ID: {body}")
    equal(ask("DELETE", None).json, {"released": False}, "DELETE of a free lock")

    token = g.acquire("terraform/eu/prod", "by-hand", headers=ann, note="no JSON").json["token"]
    other = ask("LOCK", info("id-4"))
    equal((other.status, other.json["ID"], other.json["Info"]), (423, "by-hand", "no JSON"), "held by other means")
    equal(g.release("terraform/eu/prod", "by-hand", headers=ann, token=token).status, 200, "release")
    equal(g.acquire("terraform/dir/x", "me", headers=ann).status, 200, "a lock below")
    other = ask("LOCK", info("id-5"), where="/terraform/dir")
    check(other.status == 423 and "/.holdfast" in other.json["ID"], f"a directory: {other}")
    equal(g.release("terraform/dir/x", "me", headers=ann).status, 200, "release")

    for what, body in {"nothing": None, "no ID": {}, "a state": {"version": 4}, "a list": [], "no JSON": b"{",
                       "a number": info(7), "a long ID": info("x" * 65)}.items():
        problem(ask("LOCK", body), 400, "bad-request", what)
    for name in ("", "a//b", "a/../b", "%zz", "a/"):
        problem(ask("LOCK", info("id-6"), where="/terraform/" + name), 400, "bad-lock-id", name)
    problem(ask("LOCK", info("id-6"), {}), 401, "unauthorized", "without a password")
    wrong = ask("GET", None)
    problem(wrong, 405, "method", "GET: no state is kept here")
    equal(wrong.headers["allow"], "LOCK, POST, PUT, UNLOCK, DELETE", "what it allows")
    equal(g.get("/locks?prefix=terraform/", headers=ann).json["locks"], [], "nothing is left")


def main(t):
    names = dict.fromkeys(("ann", "bob", "operator"), "/terraform")
    options = (*let_in(t, names, operators=["operator"]), *LONG_TIMEOUT)
    g = Gateway(t.cluster(1).start(), options=options).wait_ready()
    methods_follow_the_protocol(g)
    equal(g.process.end(), 0, "exit status")


if __name__ == "__main__":
    run_case(main)
