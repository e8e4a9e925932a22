#!/usr/bin/python3
"""A gateway accepts the password of a bcrypt or SHA-crypt hash, and never the hash itself."""
# seconds: 2
import json
import os
from concurrent.futures import ThreadPoolExecutor

from cluster import check, equal, run_case
from gateway import Gateway
from password_hashes import HASHES, PASSWORD, PLAINTEXT, basic

POLICY = {"version": 1, "roles": {"r": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}]}},
          "bindings": [{"subject": "*", "roles": ["r"]}]}


def main(t):
    passwords, policy = (os.path.join(t.directory, name) for name in ("passwords", "policy.json"))
    with open(passwords, "w", encoding="utf-8") as f:
        f.writelines(f"{name}:{secret} \n  \n" for name, secret in {**HASHES, "ci": PLAINTEXT}.items())
    os.chmod(passwords, 0o600)
    with open(policy, "w", encoding="utf-8") as f:
        json.dump(POLICY, f)
    g = Gateway(t.cluster(1).start(), options=("--passwords", passwords, "--policy", policy)).wait_ready()

    def status(name, password):
        return g.get("/locks", headers=basic(name, password)).status

    for name, hashed in HASHES.items():
        equal(status(name, hashed), 401, f"the hash of {name} as the password")
    equal(status("ci", PASSWORD), 401, "another user's password")
    equal(status("ci", PLAINTEXT), 200, "a plaintext password")
    equal(g.acquire("job", "me", headers=basic("ann", PASSWORD)).status, 200, "a first login with a request body")
    with ThreadPoolExecutor(16) as pool:
        statuses = list(pool.map(lambda i: status("bob", PASSWORD + "x" * (i % 2)), range(32)))
    equal(statuses, [200, 401] * 16, "concurrent logins with the right and a wrong password")
    check(not any(secret in g.process.text() for secret in (PASSWORD, *HASHES.values())), "the log has a secret")


if __name__ == "__main__":
    run_case(main)
