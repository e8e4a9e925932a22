#!/usr/bin/python3
"""The Python, Node.js and Go examples of docs/guides/leader-election.md elect one leader and follow it.

Each language is the first leader of one election, so that each is partitioned, is killed and steps down once."""
# seconds: 30
# sanitized: no
import contextlib
from concurrent.futures import ThreadPoolExecutor

from client_drivers import LIMIT_S, install, make_repository
from client_examples import EXAMPLES, Candidate, build_program
from client_scenarios import START, url_of, wait_waiters
from cluster import check, equal, run_case, wait_for
from gateway_faults import Partitions


def wait_elected(candidates, previous_token):
    """Wait until one candidate leads and all follow it.  Return the leader and its token."""
    leaders = wait_for("a leader", LIMIT_S, lambda: [candidate for candidate in candidates if candidate.token])
    equal(len(leaders), 1, "the number of leaders")
    leader, token = leaders[0], leaders[0].token
    check(token > previous_token, "the fencing token did not increase")
    for candidate in candidates:
        candidate.wait_leader(leader.name)
        check(candidate is leader or not candidate.token, f"{candidate.name} also leads")
    return leader, token


def run_election(t, number, commands):
    cluster = t.cluster(0)
    with START:
        cluster.add_node(number)
        network = Partitions(cluster)
    with contextlib.ExitStack() as stack:
        gateways = {}
        for language, argv in commands:
            gateway = network.start_gateway(f"{number}-{language}")
            candidate = stack.enter_context(Candidate(argv, url_of(gateway), f"{language}:{number}"))
            if gateways:
                wait_waiters(gateway, "service/leader", len(gateways))
            gateways[candidate] = gateway
            first, token = wait_elected(gateways, 0)

        network.partition(gateways[first])
        second, token = wait_elected(gateways.keys() - {first}, token)
        check(not first.token, f"{first.name} still leads after {second.name} was elected")
        first.wait_leader("unknown")
        network.reconnect(gateways[first])
        first.wait_leader(second.name)

        second.process.kill()
        third, token = wait_elected(gateways.keys() - {second}, token)

        third.step_down()
        check(gateways[third].get("/locks/service/leader").json.get("version") != token, "the lock was not released")
        last, _ = wait_elected(gateways.keys() - {second, third}, token)
        last.step_down()


def main(t):
    t.need_root()
    repository, commands = make_repository(t), []
    for language, example in EXAMPLES.items():
        commands.append((language, build_program(install(t, language, repository), "leader", example.read_text())))
    with ThreadPoolExecutor(len(commands)) as pool:
        elections = [pool.submit(run_election, t, i + 1, commands[i:] + commands[:i]) for i in range(len(commands))]
    for election in elections:
        election.result()


if __name__ == "__main__":
    run_case(main)
