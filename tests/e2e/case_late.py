#!/usr/bin/python3
"""Answers that come late, or never: nobody is told that he holds what may be another's, and no lock is left behind
that nobody knows of."""
# seconds: 30
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case, wait_for  # noqa: E402
from gateway import PATIENT, Gateway, problem, read_answer, request  # noqa: E402
from proxy import LateAnswers  # noqa: E402


class Bench:
    """One node behind a relay; `direct` is the way around that."""

    def __init__(self, t):
        self.t = t
        self.cluster = t.cluster(1)
        self.relay = LateAnswers()
        node = self.cluster.nodes[1]
        behind = t.free_port("127.0.0.1")
        self.direct = f"127.0.0.1:{behind}"
        self.relay.listen(node.client_port, behind)
        node.start(options=("--listen", f"{node.raft_address},{self.direct}"))
        self.cluster.wait_leader()

    def cli(self, *words, **options):
        return self.cluster.cli(*words, cluster=self.direct, ok=False, **options)

    def start(self, *words):
        """The CLI, behind the relay."""
        argv = [self.t.program("holdfast"), *words, "--cluster", self.cluster.addresses()]
        return subprocess.Popen(argv, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def is_free(self, name):
        return self.cli("show", name).returncode == 66

    def over(self, name, ask):
        """Ask for a short lease behind the relay; the answer comes when another owner has the lock."""
        answers = []
        self.relay.keep_from(name)
        caller = threading.Thread(target=lambda: answers.append(ask()))
        caller.start()
        wait_for(f"an answer for {name}", 60, lambda: self.relay.held)
        next_ = self.cli("acquire", name, "--ttl", "10m", "--owner", "second", "--wait", "60s")
        equal(next_.returncode, 0, f"another owner gets {name}: {next_.stderr}")
        self.relay.let_go()
        caller.join()
        check("second" in self.cli("show", name).stdout, f"{name}: its new owner lost it")
        return answers[0]


def over_http(bench, g):
    for name, more in (("late", {}), ("late-wait", {"wait": 3})):
        a = bench.over(name, lambda n=name, m=more: g.acquire(n, "first", ttl=1, **m))
        check("retry-after" in a.headers, f"{name}: Retry-After")
        problem(a, 503, "no-majority", f"{name}: a lease that was over")
    equal(g.acquire("late-renew", "first", ttl=3).status, 200, "acquire")
    a = bench.over("late-renew", lambda: g.renew("late-renew", "first", ttl=1))
    problem(a, 503, "no-majority", "a renewal that was over")


def one_of_several(bench, g, direct):
    """An owner asks for one of two locks, and again elsewhere while the first request is at work, which believes then
    that it has none: both get the same one."""
    names = ("late-b", "late-a")
    answers = []

    def ask(gateway, lock_ids):
        answers.append(gateway.post("acquire-any", {"lock_ids": lock_ids, "owner_id": "twice", "ttl": 60}))

    bench.relay.keep_from("late-a")
    caller = threading.Thread(target=ask, args=(g, names))
    caller.start()
    wait_for("who has them", 60, lambda: bench.relay.held)
    ask(direct, names[::-1])
    bench.relay.let_go()
    caller.join()
    granted = answers[0].json.get("lock_id")
    equal({(a.status, a.json.get("lock_id")) for a in answers}, {(200, granted)}, f"both answers: {answers}")
    equal(len({a.json["token"] for a in answers}), 1, "tokens")
    wait_for("the other one to be given back", 60, lambda: any(map(bench.is_free, names)), 0.1)
    equal(direct.release(granted, "twice").status, 200, "release")


def after_a_wait(bench, g, direct):
    """One of two locks is granted to who waits for both, but the gateway hears of it when another owner has it: it goes
    on waiting, and gets the other lock."""
    names = ("waited-a", "waited-b")
    for name in names:
        equal(direct.acquire(name, "first").status, 200, name)
    s = g.socket()
    body = {"lock_ids": names, "owner_id": "waits", "ttl": 3, "wait": 600}
    s.sendall(request("POST", "/locks/acquire-any", body))
    wait_for("it to wait", 60, lambda: all(direct.get("/locks/" + name).json["waiters"] == 1 for name in names))
    bench.relay.keeps = True
    equal(direct.release("waited-a", "first").status, 200, "release")
    equal(direct.acquire("waited-a", "second", wait=60).status, 200, "who has it when that is over")
    bench.relay.let_go()
    equal(direct.release("waited-b", "first").status, 200, "release")
    answer = read_answer(s)
    equal((answer.status, answer.json.get("lock_id")), (200, "waited-b"), f"the answer: {answer}")
    equal(direct.get("/locks/waited-a").json["owner_id"], "second", "who has the first one")
    s.close()


def by_cli(bench):
    def run(*words):
        p = bench.start(*words, "--timeout", "60s")
        out, err = p.communicate(timeout=60)
        return p.returncode, out, err

    code, out, err = bench.over("late-cli", lambda: run("acquire", "late-cli", "--ttl", "1s"))
    equal((code, out, len(err.splitlines())), (75, "", 1), f"acquire of a lease that was over: {err}")
    equal(bench.cli("acquire", "late-cli-renew", "--ttl", "3s", "--owner", "first").returncode, 0, "acquire")
    code, out, err = bench.over("late-cli-renew", lambda: run("renew", "late-cli-renew", "--owner", "first"))
    equal((code, out), (75, ""), f"renewal that was over: {err}")


def given_back(bench):
    """The answer comes when the CLI has given up: by its time-out, and by a signal."""
    for name, number, wanted in (("late-timeout", None, 75), ("late-signal", signal.SIGINT, 130)):
        bench.relay.keep_from(name)
        p = bench.start("acquire", name, "--ttl", "1d", "--timeout", "4s" if number is None else "60s")
        wait_for(f"{name} to be held", 60, lambda n=name: bench.relay.keeps and not bench.is_free(n), 0.1)
        if number is not None:
            p.send_signal(number)
        first = p.stderr.readline()
        check(first, "it says that it gives up")
        bench.relay.let_go()
        out, err = p.communicate(timeout=60)
        equal((p.returncode, out, err), (wanted, "", ""), f"{name}: {first}")
        check(bench.is_free(name), f"{name}: what was granted too late is left behind")


def taken_away(bench):
    """What was granted is gone when the CLI asks again for the answer that was lost: it is acquired anew."""
    bench.relay.keep_from("late-anew")
    p = bench.start("acquire", "late-anew", "--ttl", "10m", "--timeout", "60s")
    wait_for("late-anew to be held", 60, lambda: bench.relay.keeps and not bench.is_free("late-anew"), 0.1)
    lost = json.loads(bench.cli("show", "late-anew", "--json").stdout)["holds"][0]["token"]
    equal(bench.cli("break", "--now", "late-anew", "--token", lost).returncode, 0, "break")
    bench.relay.let_go(lose=True)
    out, err = p.communicate(timeout=60)
    check(p.returncode == 0 and int(out) > lost, f"acquire: {(p.returncode, out, err)}, not a token above {lost}")
    check(out.strip() in bench.cli("show", "late-anew").stdout, "it is not held")


def never(bench):
    """No answer at all: the CLI says that the lock may be held, and how to give it back."""
    bench.relay.keep_from("ghost")
    p = bench.start("acquire", "ghost", "--ttl", "1d", "--timeout", "4s")
    out, err = p.communicate(timeout=60)
    equal((p.returncode, out), (75, ""), f"no answer: {err}")
    check(not bench.is_free("ghost"), "it was granted")
    found = re.search(r"holdfast (release ghost --owner [^\s'\"`]+)", err)
    check(found, f"how to release it: {err}")
    equal(bench.cli(*shlex.split(found[1])).returncode, 0, found[1])
    check(bench.is_free("ghost"), "it was released")
    bench.relay.let_go()


def main(t):
    bench = Bench(t)
    g = Gateway(bench.cluster, options=PATIENT).wait_ready()
    over_http(bench, g)
    direct = Gateway(bench.cluster, "direct", PATIENT, nodes=bench.direct).wait_ready()
    one_of_several(bench, g, direct)
    after_a_wait(bench, g, direct)
    by_cli(bench)
    given_back(bench)
    taken_away(bench)
    never(bench)


if __name__ == "__main__":
    run_case(main)
