#!/usr/bin/python3
"""Tree locks over HTTP: a conflict names the blocking lock and its holder, in every protocol.  Also tests two shared
holders that both upgrade."""
# seconds: 8
from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, SHORT_TTL, Gateway, problem, read_answer, request

TREE = "deploy/.holdfast"


def refused(answer, owner, blocker, what):
    """Check that the conflict names the holder, and the blocking lock if it is not the requested one."""
    equal((answer.status, answer.json["lock_acquired"], answer.json["owner_id"], answer.json.get("blocked_by")),
          (409, False, owner, blocker), f"{what}: {answer}")


def tree_lock_blocks_locks_inside(g):
    """While a tree is locked, other owners cannot lock a path in it, and the error gives the reason."""
    equal(g.acquire(TREE, "ops", ttl=600).status, 200, "the tree")
    for name in ("deploy/web", "deploy/eu/west/web"):
        refused(g.acquire(name, "ci"), "ops", TREE, name)
        refused(g.acquire(name, "ci", wait=0.1), "ops", TREE, f"{name}, after a wait")
        free = problem(g.get("/locks/" + name), 404, "free", f"GET {name}")
        equal(free["blocked_by"], TREE, f"GET {name}")
    any_of = g.post("acquire-any", {"lock_ids": ["deploy/a", "deploy/b"], "owner_id": "ci", "ttl": 30, "wait": 0.1})
    refused(any_of, "ops", TREE, "any of several")
    equal(any_of.json["lock_id"], "deploy/a", "which of them")
    refused(g.acquire("deploy/eu/.holdfast", "ci"), "ops", TREE, "a tree in it")
    refused(g.acquire(TREE, "ci"), "ops", None, "the tree itself")
    equal(g.acquire("deploy", "ci").status, 409, "a directory")
    equal(g.acquire("deploy/web", "ops").status, 200, "its owner locks in it")
    check("blocked_by" not in g.get("/locks/deploy/web").json, "what is held itself")
    listed = {lock["lock_id"] for lock in g.get("/locks?prefix=deploy").json["locks"]}
    equal(listed, {TREE, "deploy/web"}, "the list")
    refused(g.acquire("deploy/web", "ci"), "ops", None, "both are held")
    equal((g.release("deploy/web", "ops").status, g.release(TREE, "ops").status), (200, 200), "release")
    equal(set(problem(g.get("/locks/deploy/web"), 404, "free", "free")), {"type", "title", "status", "detail"}, "free")


def lock_inside_blocks_the_tree_lock(g):
    """Request a tree lock while the same owner or another owner holds a lock inside the tree."""
    equal(g.acquire("deploy/eu/web", "ci").status, 200, "a lock in it")
    for owner in ("ops", "ci"):
        refused(g.acquire(TREE, owner), "ci", "deploy/eu/web", f"the tree, for {owner}")
    equal(problem(g.get("/locks/" + TREE), 404, "free", "GET")["blocked_by"], "deploy/eu/web", "GET of the tree")
    refused(g.acquire("deploy/eu/web", "ops"), "ci", None, "the lock itself")
    waiter = g.send_acquire(TREE, "ops", wait=60)
    wait_for("the waiter", 60, lambda: g.get("/locks/deploy/eu/web").status == 200 and
             g.get("/metrics").body.count(b"holdfast_gateway_waiting 1"))
    equal(g.release("deploy/eu/web", "ci").status, 200, "release")
    equal(read_answer(waiter).status, 200, "it gets the tree")
    waiter.close()
    equal(g.release(TREE, "ops").status, 200, "release")
    for owner, name in (("a", TREE), ("b", TREE), ("c", "deploy/web")):
        equal(g.acquire(name, owner, mode="shared").status, 200, f"{owner} shares")
    refused(g.acquire("deploy/other", "d"), "a", TREE, "what is not shared")
    for owner, name in (("a", TREE), ("b", TREE), ("c", "deploy/web")):
        equal(g.release(name, owner).status, 200, "release")


def tree_lock_rejects_a_limit(g):
    for what, body in (("acquire", {"lock_id": TREE}), ("acquire-any", {"lock_ids": ["x", TREE]})):
        answer = problem(g.post(what, {**body, "owner_id": "ops", "ttl": 30, "limit": 2}), 400, "bad-request", what)
        check("limit" in answer["detail"], f"{what}: the error does not mention the limit: {answer}")


def tree_lock_blocks_fleetlock_and_terraform(g):
    """One tree lock blocks all reboots or all Terraform runs, after waiting for those in progress."""
    def refusals():
        answer = g.call("POST", "/fleetlock/v1/pre-reboot", {"client_params": {"id": "web7", "group": "default"}},
                        headers={"fleet-lock-protocol": "true"})
        yield problem(answer, 409, "held", "a reboot")["value"]
        answer = g.call("POST", "/terraform/prod", {"ID": "1"})
        equal(answer.status, 423, f"Terraform: {answer}")
        yield answer.json["ID"]

    trees, waiters = ("fleetlock", "terraform"), []
    for tree in trees:
        equal(g.acquire(tree + "/under-way", "early").status, 200, tree)
        waiters.append(g.send_acquire(tree + "/.holdfast", "ops", wait=60))
        wait_for(f"the operator to wait for {tree}", 60,
                 lambda tree=tree: g.acquire(tree + "/try", "try", ttl=1).status == 409)
    for tree, why in zip(trees, refusals()):
        check("wait" in why and "early" not in why, f"{tree}, while the operator waits: {why}")
    for tree, waiter in zip(trees, waiters):
        equal(g.release(tree + "/under-way", "early").status, 200, tree)
        equal(read_answer(waiter).status, 200, f"the operator has {tree}")
        waiter.close()
    for tree, why in zip(trees, refusals()):
        check(tree in why and "ops" in why, f"{tree}: the refusal names the tree and its holder: {why}")
    for tree in trees:
        equal(g.release(tree + "/.holdfast", "ops").status, 200, tree)


def second_upgrade_is_refused(g, h):
    """The second of two upgrades is refused because it would deadlock."""
    for owner in ("one", "two"):
        equal(g.acquire("pair", owner, mode="shared").status, 200, f"{owner} shares")
    first = g.send_acquire("pair", "one", wait=60)
    wait_for("the first", 60, lambda: g.get("/locks/pair").json["waiters"] == 1)
    body = {"owner_id": "two", "ttl": 30, "wait": 30}
    for what, locks in (("acquire", {"lock_id": "pair"}), ("acquire-any", {"lock_ids": ["other", "pair"]})):
        answer = problem(h.post(what, {**locks, **body}), 409, "deadlock", what)
        equal((answer["lock_acquired"], answer["owner_id"]), (False, None), what)
        equal(answer.get("lock_id"), "pair" if "lock_ids" in locks else None, what)
    equal(g.get("/locks/pair").json["n_holds"], 2, "shared holds after the refused upgrades")
    equal(h.get("/locks/other").status, 404, "status of the pool's other lock")
    equal(h.release("pair", "two").status, 200, "the second gives up")
    equal(read_answer(first).status, 200, "the first has it alone")
    first.close()
    equal(g.get("/locks/pair").json["mode"], "exclusive", "alone")
    equal(g.release("pair", "one").status, 200, "release")


def upgrade_stays_queued_after_expiry(g, h):
    """An upgrade stays queued when the owner's shared lease expires."""
    for what, locks in (("acquire", {"lock_id": "pair"}), ("acquire-any", {"lock_ids": ["pair"]})):
        equal(g.acquire("pair", "one", mode="shared", ttl=SHORT_TTL).status, 200, "one shares")
        equal(g.acquire("pair", "two", mode="shared").status, 200, "two shares")
        s = g.socket()
        s.sendall(request("POST", "/locks/" + what, {**locks, "owner_id": "one", "ttl": 30, "wait": 30}))
        wait_for("the wait", 60, lambda: h.get("/locks/pair").json["waiters"] == 1)
        wait_for("the end of its lease", 60, lambda: h.get("/locks/pair").json["n_holds"] == 1)
        wait_for("the request to be queued again", 60, lambda: h.get("/locks/pair").json["waiters"] == 1)
        equal(h.release("pair", "two").status, 200, "release")
        answer = read_answer(s)
        equal(answer.status, 200, f"{what}: {answer}")
        s.close()
        equal(g.release("pair", "one").status, 200, "release")


def all_of_it(g, h):
    tree_lock_blocks_locks_inside(g)
    lock_inside_blocks_the_tree_lock(g)
    tree_lock_rejects_a_limit(g)
    tree_lock_blocks_fleetlock_and_terraform(g)
    second_upgrade_is_refused(g, h)
    upgrade_stays_queued_after_expiry(g, h)


def main(t):
    c = t.cluster(1).start()
    g, h = (Gateway(c, name, PATIENT).wait_ready() for name in ("1", "2"))
    wait_for("the level of tree locks", 60, lambda: c.cli_json("status")["level"] >= 3, 0.1)
    all_of_it(g, h)
    for x in (g, h):
        equal(x.process.end(), 0, "exit status")


if __name__ == "__main__":
    run_case(main)
