#!/usr/bin/python3
"""A deny rule protects the directories above its path, in the policies of nodes and gateways."""
# seconds: 4
import errno
import fcntl
import os
from pathlib import Path

from case_node_policy import cli
from cluster import check, equal, expect_errno, run_case
from gateway import LONG_TIMEOUT, PATIENT, Gateway
from password_hashes import PLAINTEXT, basic
from signer import Signer

POLICY = {
    "version": 1,
    "roles": {"all": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]},
              "limited": {"deny": [
                  {"verbs": ["acquire"], "paths": ["/org/teams/pay", "/caf\u00e9/pay", "/job.lock/pay",
                                                   "/terraform/teams/pay", "/fleetlock/teams/pay"]},
                  {"verbs": ["read"], "paths": ["/unread/pay"]},
                  {"verbs": ["break"], "paths": ["/unbroken/pay"]}]}},
    "bindings": [{"certificate": "*", "roles": ["all"]}, {"subject": "*", "roles": ["all", "limited"]},
                 *({"certificate": name, "roles": ["limited"]}
                   for name in ("mount/host-other*", "client/other", "gateway/other"))]}
ABOVE = ["org", "cafe\u0301", "job.lock", "unread", "unbroken"]


def denied(function, *arguments):
    expect_errno(errno.EACCES, lambda: function(*arguments), f"{function.__name__}{arguments}")


def flock(path):
    with open(path, "ab") as f:
        fcntl.flock(f, fcntl.LOCK_EX)


def only_a_searchable_directory_can_take_the_name(m):
    file, directory = Path(m.path(m.name + "-file")), Path(m.path(m.name + "-directory"))
    file.write_bytes(b"text")
    (directory / "pay").mkdir(parents=True)
    for name in ABOVE:
        path = Path(m.path(name))
        denied(m.acquire, name)
        denied(flock, path)
        denied(path.write_bytes, b"text")
        denied(os.symlink, directory.name, path)
        denied(os.link, file, path)
        denied(os.rename, file, path)
        denied(os.rename, directory, path)
        denied(os.mkdir, path, 0o700)


def directories_above_stay_in_place(m, pay):
    for name in "org/teams", "unread", "unbroken":
        os.makedirs(m.path(name))
        denied(os.rmdir, m.path(name))
        os.mkdir(pay.path(f"{name}/pay"))
        for above in name, name.split("/")[0]:
            denied(os.rename, m.path(above), m.path("moved"))
            denied(os.chmod, m.path(above), 0o700)
            denied(os.chown, m.path(above), 60001, -1)
            os.utime(m.path(above))
        denied(os.rename, m.path(f"{name}/pay"), m.path("moved"))
        os.mkdir(m.path(f"{name}/web"))
        os.rename(m.path(f"{name}/web"), m.path(f"{name}/payments"))
        flock(m.path(f"{name}/payments/job"))
    denied(os.chmod, m.dir, 0o700)
    Path(m.path("unbroken/pay/new")).write_bytes(b"text")
    os.rename(m.path("unbroken/pay/new"), m.path("unbroken/pay/file"))
    denied(os.link, m.path("unbroken/pay/file"), m.path("linked"))
    for name in "org", "unread", "unbroken":
        os.rename(pay.path(name), pay.path(f"{name}-{m.name}"))


def cli_cannot_lock_above(c, policy):
    for name in *ABOVE, "org/teams":
        for words in ["acquire", name], ["acquire", name, "--shared"]:
            code, _, error = cli(c, "client/other", *words)
            check(code == 77 and "below" in error, f"{words}: {code} {error}")
        output = cli(c, "client/other", "policy", "check", policy, "client/other", "acquire", name, "--certificate")[1]
        check(output.startswith("denied"), f"policy check of {name}: {output}")


def http_cannot_lock_above(g, headers):
    for name in *ABOVE, "org/teams":
        equal(g.acquire(name, "me", headers=headers).status, 403, f"{g.name}: acquire {name}")
        for route in "acquire-all", "acquire-any":
            body = {"lock_ids": ["free", name], "owner_id": "me", "ttl": 600}
            equal(g.post(route, body, headers=headers).status, 403, f"{g.name}: {route} {name}")
    equal(g.call("LOCK", "/terraform/teams", {"ID": "me"}, headers).status, 403, f"{g.name}: Terraform")
    equal(g.call("POST", "/fleetlock/v1/pre-reboot", {"client_params": {"id": "me", "group": "teams"}},
                 {"fleet-lock-protocol": "true", **headers}).status, 403, f"{g.name}: FleetLock")
    equal(g.acquire("org/teams/web", "me", headers=headers).status, 200, f"{g.name}: acquire a sibling")
    equal(g.release("org/teams/web", "me", headers=headers).status, 200, f"{g.name}: release the sibling")


def main(t):
    t.need_root()
    t.need_fuse()
    os.umask(0o022)
    policy = Signer.write(t, "policy.json", POLICY)
    passwords = Path(t.directory, "passwords")
    passwords.touch(0o600)
    passwords.write_text(f"ann:{PLAINTEXT}\n", encoding="ascii")
    c = t.cluster(1, tls=True, options=("--policy", policy)).start()
    c.wait_files()
    cli_cannot_lock_above(c, policy)
    http_cannot_lock_above(Gateway(c, "-node-policy", (*PATIENT, "--tls", c.tls("gateway/other"))).wait_ready(), {})
    options = (*LONG_TIMEOUT, "--tls", c.tls("gateway/all"), "--policy", policy, "--passwords", str(passwords))
    http_cannot_lock_above(Gateway(c, "-own-policy", options).wait_ready(), basic("ann", PLAINTEXT))
    pay = c.mount("pay")
    for i, kind in enumerate(("", ",files", ",files,persist")):
        m = c.mount(f"other{i}", options=f"ttl=10m,timeout=60s{kind}")
        only_a_searchable_directory_can_take_the_name(m)
        directories_above_stay_in_place(m, pay)


if __name__ == "__main__":
    run_case(main)
