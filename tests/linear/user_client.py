#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Administrators who change the cluster's users, and clients that try every password.

    user_client.py --program FILE --nodes LIST --tls DIR --gateways HOST:PORT,... --seed N --log FILE

Two administrators work on the same user, so that their commands race.  After SIGTERM, which must follow the last
fault, each password is tried once more at each gateway.  logins.py checks the history.
"""
import argparse
import base64
import concurrent.futures
import http.client
import itertools
import json
import random
import signal
import subprocess
import threading
import time

CHANGES_PER_USER = 12  # A removal with an unknown outcome excuses every later 401, so names are not used for long.
VERBS = ("add", "add", "rotate", "rotate", "finish", "set", "remove")
EXIT_REFUSED = 1
RECENT_LOGINS = 6
stopping = threading.Event()


class Workload:
    def __init__(self, options, log):
        self.options = options
        self.log = log
        self.gateways = options.gateways.split(",")
        self.logins = []  # The number of a login is its index plus one.
        self.mutex = threading.Lock()
        self.n_changes = itertools.count()

    def record(self, **row):
        self.log.write((json.dumps(row) + "\n").encode())

    def change(self, verb, user, more_paths=()):
        """Run one command.  Return the number of the login that it printed, or 0."""
        o = self.options
        words = ["rotate", user, "--finish"] if verb == "finish" else [verb, user]
        for path in (user, *more_paths) if verb in ("add", "set") else ():
            words += ["--path", path]
        begin = time.monotonic_ns()
        done = subprocess.run([o.program, "user", *words, "--cluster", o.nodes, "--tls", o.tls, "--timeout", "4s"],
                              capture_output=True, text=True, timeout=120, check=False)
        end = time.monotonic_ns()
        assert done.returncode >= 0, f"holdfast user {verb} died of signal {-done.returncode}: {done.stderr}"
        outcome = {0: "ok", EXIT_REFUSED: "refused"}.get(done.returncode, "unknown")
        with self.mutex:
            login = len(self.logins) + 1 if outcome == "ok" and verb in ("add", "rotate") else 0
            self.record(verb=verb, user=user, outcome=outcome, begin=begin, end=end, login=login)
            if login:
                self.logins.append(done.stdout.strip())
        return login

    def probe(self, login, gateway, is_outside=False, is_final=False):
        """Acquire a lock with a login.  Return the status, or 0 without a response."""
        text = self.logins[login - 1]
        body = {"lock_id": ("outside" if is_outside else text.split(":")[0]) + "/probe", "owner_id": "probe", "ttl": 3}
        connection = http.client.HTTPConnection(gateway, timeout=8)
        begin = time.monotonic_ns()
        try:
            connection.request("POST", "/locks/acquire", json.dumps(body),
                               {"Authorization": "Basic " + base64.b64encode(text.encode()).decode()})
            status = connection.getresponse().status
        except (http.client.HTTPException, OSError):
            status = 0
        finally:
            connection.close()
        self.record(login=login, gateway=gateway, status=status, begin=begin, end=time.monotonic_ns(),
                    is_outside=is_outside, is_final=is_final)
        return status

    def administer(self, rng):
        while not stopping.wait(rng.uniform(0, 0.1)):
            n = next(self.n_changes)
            verb = rng.choice(VERBS) if n % CHANGES_PER_USER else "add"
            login = self.change(verb, f"team{n // CHANGES_PER_USER}", ["shared"] * rng.randrange(2))
            if login:
                self.probe(login, rng.choice(self.gateways))  # The gateway's copy cannot have this login yet.

    def try_logins(self, rng, gateway):
        while not stopping.wait(0.04):
            n = len(self.logins)
            if n > 0:
                first = max(1, n - RECENT_LOGINS) if rng.random() < 0.7 else 1
                self.probe(rng.randint(first, n), gateway, is_outside=rng.random() < 0.1)

    def finish(self, pool):
        """Try each login at gateways that have accepted a newer user, and so know all changes."""
        def repeat(what, attempt):
            deadline = time.monotonic() + 30
            while not (result := attempt()):
                assert time.monotonic() < deadline, f"{what} still fails after the faults"
                time.sleep(0.1)
            return result

        def try_finally(login, gateway):
            repeat("a request", lambda: self.probe(login, gateway, is_final=True) in (200, 401))

        names = (f"last{i}" for i in itertools.count())
        last = repeat("user add", lambda: self.change("add", next(names)))
        for gateway in self.gateways:
            repeat("a new login", lambda: self.probe(last, gateway) == 200)
        pairs = itertools.product(range(1, last), self.gateways)
        for future in [pool.submit(try_finally, *pair) for pair in pairs]:
            future.result()


def main():
    parser = argparse.ArgumentParser()
    for name in ("program", "nodes", "tls", "gateways", "log"):
        parser.add_argument("--" + name, required=True)
    parser.add_argument("--seed", type=int, required=True)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    rngs = (random.Random(options.seed * 1000 + i) for i in itertools.count())
    with open(options.log, "ab", buffering=0) as log, concurrent.futures.ThreadPoolExecutor(32) as pool:
        workload = Workload(options, log)
        futures = [pool.submit(workload.administer, next(rngs)) for _ in range(2)]
        futures += [pool.submit(workload.try_logins, next(rngs), gateway) for gateway in workload.gateways]
        while not stopping.wait(0.2) and not any(future.done() for future in futures):
            pass
        stopping.set()
        for future in futures:
            future.result()
        workload.finish(pool)


if __name__ == "__main__":
    main()
