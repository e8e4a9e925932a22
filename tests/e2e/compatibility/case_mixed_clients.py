#!/usr/bin/python3
"""Client libraries, gateways and nodes of the previous release and of the build work together in every combination.

case_clients.py describes the drivers."""
# seconds: 25
# released: yes
# sanitized: no
# quiet: yes
import copy
import importlib.util
import os
import signal
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import released
from client_drivers import LIMIT_S, Driver, install_drivers
from client_scenarios import SHORT_WAIT_S, run_concurrently, start_gateway, url_of
from cluster import check, equal, run_case, wait_for


def load_old_module(programs, name):
    spec = importlib.util.spec_from_file_location(name, Path(programs).parent / f"source/tests/e2e/lib/{name}.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def install_old_drivers(t, programs):
    """Install a release's clients with its own drivers, which use only the calls of that release."""
    test = copy.copy(t)
    test.directory = os.path.join(t.directory, "old-clients")
    os.mkdir(test.directory)
    drivers = load_old_module(programs, "client_drivers")
    drivers.java_client = load_old_module(programs, "java_client")  # The current module compiles the current client.
    return drivers.install_drivers(test)


def wait_queue_length(cluster, name, n):
    wait_for(f"{n} waiters for {name}", LIMIT_S, lambda: cluster.cli_json("show", name)["n_waiters"] == n, 0.1)


def waiter_gets_the_released_lock(t):
    """A wait that times out or is cancelled leaves the queue, and a set of locks is granted after a wait."""
    cluster, names = t.service.cluster, [t.name, f"{t.name}-second"]
    holder = t.start(wait=600).held()
    check(holder.owner in t.expire_wait(wait=SHORT_WAIT_S)[1], "the error does not name the holder")
    cancelled = t.start(wait=600)
    wait_queue_length(cluster, t.name, 1)
    waiter = t.start(op="lock_all", names=names, wait=600)
    wait_queue_length(cluster, t.name, 2)
    cancelled.process.send_signal(signal.SIGINT)
    cancelled.expect("error aborted")
    wait_queue_length(cluster, t.name, 1)
    check(waiter.lines.empty(), "the waiter returned while the lock was held")
    holder.release()
    check(waiter.held().token > holder.token, "the token did not increase")
    waiter.set_note("renewed")
    equal([hold["note"] for hold in t.show().json["holds"]], ["renewed"], "the notes after a renewal")
    waiter.release()
    t.check_free()


def check_combination(cluster, label, gateway, commands):
    named = {f"{label}-{language}": argv for language, argv in commands.items()}
    failures = run_concurrently(SimpleNamespace(cluster=cluster, gateway=gateway), named,
                                [waiter_gets_the_released_lock])
    check(not failures, "\n".join(failures))


def check_waits_survive(cluster, event, gateways, commands):
    """Queue a waiter of each client, call `event`, and check that each waiter then gets its lock."""
    with ExitStack() as stack:
        waiters = []
        for language, argv in commands.items():
            name = f"{event.__name__}-{language}"
            cluster.cli("acquire", name, "--owner", "rival", "--ttl", "10m")
            waiters.append(stack.enter_context(Driver(argv, url_of(*gateways), name, wait=600)))
        for waiter in waiters:
            wait_queue_length(cluster, waiter.name, 1)
        event()
        for waiter in waiters:
            check(waiter.lines.empty(), f"{waiter.name}: the waiter returned while the lock was held")
            cluster.cli("release", waiter.name, "--owner", "rival")
        for waiter in waiters:
            waiter.held().release()
            cluster.cli("acquire", waiter.name, "--owner", "rival")  # Fails if the wait left a second hold.


def main(t):
    programs = released.programs()
    old_clients, new_clients = install_old_drivers(t, programs), install_drivers(t)
    c = t.cluster(1)
    old = released.with_programs(c, programs)
    node = released.start_node(old, c.nodes[1])
    c.wait_leader()
    released.wait_newest_level(c)
    old_gateway, new_gateway = start_gateway(old, "old"), start_gateway(c, "new")

    def check_mixed_gateways(nodes):
        check_combination(c, f"{nodes}-old-gateway-new", old_gateway, new_clients)
        check_combination(c, f"{nodes}-new-gateway-old", new_gateway, old_clients)

    def node_upgrade():
        equal(node.process.end(), 0, "exit status of the old node")
        released.start_node(c, node, ["--level-wait", "100ms"])
        c.wait_leader()
        released.wait_newest_level(c)

    def failover_to_old_gateway():
        new_gateway.process.kill()

    check_mixed_gateways("old-node")
    check_combination(c, "old-node-new-gateway-new", new_gateway, new_clients)
    check_waits_survive(c, node_upgrade, [new_gateway],
                        {**new_clients, **{f"old-{language}": argv for language, argv in old_clients.items()}})
    check_mixed_gateways("new-node")
    check_combination(c, "new-node-old-gateway-old", old_gateway, old_clients)
    check_waits_survive(c, failover_to_old_gateway, [new_gateway, old_gateway], new_clients)


if __name__ == "__main__":
    run_case(main)
