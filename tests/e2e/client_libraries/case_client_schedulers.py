#!/usr/bin/python3
"""All clients provide what a framework's adapter needs: at_least with a plain release, keys and bounded waits.

case_clients.py describes the drivers.  The field `op` of a job selects the call:

lock     Acquires the lock, and releases it with a separate call.  With `failed`, that call reports a failure.
keys     Prints "keys JSON" with the key of each string in `names`.  clients/keys.json has the expected results.
details  Prints "details JSON" with the lock's `waiters` and its `expires` in Unix seconds."""
# seconds: 15
# sanitized: no
import json
import os
import re
import socket
import time
from contextlib import ExitStack
from datetime import datetime
from hashlib import sha256
from pathlib import Path

from client_drivers import DRIVERS, LIMIT_S, ROOT, install_drivers
from client_job_checks import HOUR, check_hour_left, pool, results
from client_scenarios import Trial, run_concurrently, run_scenario, start_gateway, wait_waiters
from cluster import Test, check, equal, run_case, wait_for
from faulty_proxy import FaultyProxy

KEYS: dict[str, str] = json.loads((DRIVERS / "keys.json").read_text())


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t: Test) -> None:
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")
        self.mount = self.cluster.mount("a")


def release_keeps_the_lock_for_at_least(t: Trial) -> None:
    t.start(op="lock", atLeast=HOUR, ttl=5 * HOUR).held().release()
    t.start(op="lock", atLeast=HOUR).expect("error busy")
    check_hour_left(t, t.name)
    equal(results(t), [(True, False, True)], "the history")


def failed_release_keeps_the_lock_for_at_least(t: Trial) -> None:
    t.start(op="lock", atLeast=HOUR, failed=True).held().release()
    check_hour_left(t, t.name)
    equal(results(t), [(True, True, True)], "the history")


def exception_in_a_block_fails_the_job(t: Trial) -> None:
    t.start(atLeast=HOUR, fail=True).held().release("error busy")
    equal(results(t), [(True, True, True)], "the history")


def failed_release_frees_an_ordinary_lock(t: Trial) -> None:
    t.start(op="lock", failed=True).held().release()
    t.check_free()
    equal([failed for _, failed, _ in results(t)], [True], "the failures in the history")


def release_after_at_least_frees_the_lock(t: Trial) -> None:
    job = t.start(op="lock", atLeast=0.1).held()
    time.sleep(0.2)
    check_hour_left(t, t.name, 1 / 6)
    job.release()
    t.check_free()


def at_least_applies_to_a_set_after_a_wait(t: Trial) -> None:
    names = pool(t)
    t.gateway.acquire(names[0], "rival")
    job = t.start(op="lock_all", names=names, atLeast=HOUR, ttl=5 * HOUR, wait=600)
    wait_waiters(t.gateway, names[0], 1)
    t.gateway.release(names[0], "rival")
    job.held().release()
    for name in names:
        check_hour_left(t, name)


def release_within_at_least_reports_a_break(t: Trial) -> None:
    job = t.start(op="lock", atLeast=HOUR).held()
    t.break_lock()
    job.release("error lost")


def negative_at_least_is_an_error(t: Trial) -> None:
    check("30 days" in t.start(op="lock", atLeast=-1).expect("error 0"), "the error does not give the range")


def keys_match_the_table(t: Trial) -> None:
    equal(t.start(op="keys", names=list(KEYS)).value("keys"), list(KEYS.values()), "the keys")


def get_returns_expiry_and_waiters(t: Trial) -> None:
    name = f"{t.name}/{KEYS['t/x']}"
    expiry = datetime.fromisoformat(t.gateway.acquire(name, "rival", HOUR).json["expires_at"]).timestamp()
    t.start(name=name, wait=600)
    wait_waiters(t.gateway, name.replace("%", "%25"), 1)
    details = t.start(op="details", name=name).value("details")
    check(details["waiters"] == 1 and abs(details["expires"] - expiry) < LIMIT_S, f"get returned {details}")


def tools_name_the_holder(t: Trial) -> None:
    holder = t.start(atLeast=HOUR).held()
    label = f"{Path(t.argv[-1]).name} ({holder.process.pid}) on {socket.gethostname()[:32]} via "
    for command in "show", "history":
        output = t.service.cluster.cli(command, t.name).stdout
        check(label in output and "pid 0" not in output, f"{command} does not name {label!r}: {output}")


def outage_ends_a_wait_before_the_timeout(t: Trial) -> None:
    """A client that adds its timeout of an hour to the wait never responds within the test's limit."""
    t.gateway.acquire(t.name, "rival")
    for job, responses in ({}, 2), ({"op": "lock_all"}, 0), ({"op": "lock_any"}, 1):
        proxy = FaultyProxy(t.gateway, lambda _, n, forward, last=responses: forward() if n <= last else (503, {}))
        line = t.start(proxy.url, names=[t.name], wait=1, timeout=HOUR, **job).expect("error")
        # On a slow host, the wait can end before the outage starts.
        check("error unavailable" in line or (responses and "error busy" in line), f"the wait ended with {line!r}")


def call_without_a_wait_outlasts_a_short_outage(t: Trial) -> None:
    proxy = FaultyProxy(t.gateway, lambda _, n, forward: forward() if recovered else (503, {}))
    recovered = False
    holder = t.start(proxy.url)
    wait_for("a request", LIMIT_S, lambda: proxy.requests)
    time.sleep(2.5)
    recovered = True
    holder.held().release()


def wait_directory_gives_the_same_lock(t: Trial) -> None:
    """The guide's function names the locks.  All stay held, so no key conflicts with another."""
    guide: dict = {}
    exec(re.search(r"^def key\(.*?(?=```)", (ROOT / "docs/guides/locking-from-code.md").read_text(), re.S | re.M)[0],
         {"re": re, "sha256": sha256}, guide)
    os.mkdir(t.service.mount.path(t.name))
    with ExitStack() as held:
        for text in KEYS:
            held.enter_context(open(t.service.mount.path(t.name, ".wait=60s", guide["key"](text)), "r+b", 0))
        names = [f"{t.name}/{key}" for key in KEYS.values()]
        t.start(op="lock_any", names=names).expect("error busy")
    for name in names:
        equal(t.gateway.acquire(name, "rival", wait=60).status, 200, f"status of acquiring {name}")


def malformed_owner_stays_text(t: Trial) -> None:
    t.gateway.acquire(t.name, "\x1b[2J@web1-42-0123456789abcdef")
    output = t.service.cluster.cli("show", t.name).stdout
    check("\x1b" not in output and "on web1" not in output, f"show printed {output!r}")


SCENARIOS = (outage_ends_a_wait_before_the_timeout, call_without_a_wait_outlasts_a_short_outage,
             release_keeps_the_lock_for_at_least, failed_release_keeps_the_lock_for_at_least,
             failed_release_frees_an_ordinary_lock, release_after_at_least_frees_the_lock,
             at_least_applies_to_a_set_after_a_wait, release_within_at_least_reports_a_break,
             negative_at_least_is_an_error, keys_match_the_table, get_returns_expiry_and_waiters, tools_name_the_holder)


def main(t: Test) -> None:
    t.need_fuse()
    commands = install_drivers(t)
    service = Service(t)
    failures = run_concurrently(service, commands, SCENARIOS)
    # Go has no blocks, and a try-with-resources statement does not pass its exception to close().
    with_blocks = {language: argv for language, argv in commands.items() if language not in ("go", "java")}
    failures += run_concurrently(service, with_blocks, [exception_in_a_block_fails_the_job])
    language, argv = next(iter(commands.items()))
    failures += [run_scenario(service, argv, language, scenario)
                 for scenario in (wait_directory_gives_the_same_lock, malformed_owner_stays_text)]
    check(not any(failures), "\n".join(filter(None, failures)))


if __name__ == "__main__":
    run_case(main)
