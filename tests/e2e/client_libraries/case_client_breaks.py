#!/usr/bin/python3
"""In all clients, a broken lock moves when the work under it has ended, and its holder is no longer reported.

case_clients.py and case_client_jobs.py describe the drivers, whose work continues after a loss until its input ends."""
# seconds: 15
# sanitized: no
from client_drivers import install_drivers
from client_job_checks import HOUR, pool
from client_scenarios import run_concurrently, start_gateway
from cluster import check, equal, run_case
from faulty_proxy import FaultyProxy


class Service:
    def __init__(self, t):
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")


def check_break(t, names, /, **job):
    """The leases last an hour, so only a release can free them."""
    proxy = FaultyProxy(t.gateway)
    holder = t.start(proxy.url, ttl=HOUR, **job)
    if job.get("op") == "lock_any":
        holder.value("granted")
    holder.held()
    equal(t.gateway.post("break", {"lock_id": names[0]}).status, 200, "the status of the break")
    holder.set_note("notices the break", "error lost")
    for name in names:
        t.start(name=name).expect("error busy")
    equal(proxy.bodies("release"), [], "the releases during the work")
    holder.release("error lost")
    for name in names:
        equal(t.gateway.acquire(name, "next").status, 200, f"the status of acquiring {name} after the work")


def lock_moves_after_the_work(t):
    check_break(t, [t.name])


def job_moves_after_the_work(t):
    check_break(t, [t.name], op="run_once", atLeast=HOUR)


def set_moves_after_the_work(t):
    check_break(t, pool(t), op="lock_all", names=pool(t))


def pool_moves_after_the_work(t):
    check_break(t, pool(t), op="lock_any", names=pool(t), count=len(pool(t)))


def wait_holders(watch, name, owners):
    while True:
        state = watch.value("state")
        seen = [holder["owner"] for holder in state["locks"].get(name, [])]
        check(not any(owner.startswith("stopping/") for owner in seen), f"a watch reports {seen}")
        if state["current"] and seen == owners:
            return


def broken_holder_is_not_reported(t):
    tokens = [t.gateway.acquire(t.name, owner, HOUR, mode="shared").json["token"] for owner in ("first", "second")]
    watch = t.start(op="watch")
    wait_holders(watch, t.name, ["first", "second"])
    for token, owners in zip(tokens, (["second"], [])):
        equal(t.gateway.post("break", {"lock_id": t.name, "token": token}).status, 200, "the status of the break")
        wait_holders(watch, t.name, owners)
        wait_holders(t.start(op="watch", prefix=True), t.name, owners)
        info = t.start(op="get").value("info")
        equal([holder["owner"] for holder in info["holders"]] if info else [], owners, "the holders")
    equal(t.show().json.get("stopping"), True, "the lock waits for its holders")


def main(t):
    failures = run_concurrently(Service(t), install_drivers(t), (
        lock_moves_after_the_work, job_moves_after_the_work, set_moves_after_the_work, pool_moves_after_the_work,
        broken_holder_is_not_reported))
    check(not failures, "\n".join(failures))


if __name__ == "__main__":
    run_case(main)
