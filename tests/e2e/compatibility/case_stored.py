#!/usr/bin/python3
"""The data that a release stored opens without loss: that of three nodes, a backup, and the store of a local mount.

    case_stored.py BUILDDIR COMMIT

The data is in tests/released/data-COMMIT.tar.xz.  Its ls.json is the release's `holdfast ls --json`.  Its files.txt,
if the release has small files, lists the mode, link count and SHA-256 of those in state/.  Its history.json, if the
release has a history, is `holdfast history cron --json`.  If the release has users, users.json lists them, and
logins.json has every password that was issued, including that of a user who was then removed.  The data fixes the
nodes' ports, so the case needs its own network namespace (tests/isolate).
"""
# seconds: 6
# releases: each
import hashlib
import json
import os
import re
import stat
import tarfile
from dataclasses import dataclass, field

from cluster import Mount, check, equal, run_case
from cluster_logins import UNKNOWN, start_gateway
from gateway_logins import basic
from released import is_at_least
from restored import restore

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
RAFT_PORT, CLIENT_PORT = 28000, 28100  # Plus the node's id.  The stored data fixes these ports.
MOUNT_OPTIONS = "ttl=10m,timeout=60s"
HISTORY_AGE = "3650d"  # The stored records must not expire as the archive ages.
PATIENT = ("--timeout", "60s")
# These fields change as time passes and sessions expire.
CHANGES = ("remaining_ms", "expires", "since", "session", "lapsed", "host")


@dataclass
class Contents:
    """Facts about an archive that its ls.json and files.txt do not record."""
    lease: str  # The path of one exclusive lease.
    semaphore: str | None  # The path of a semaphore with a limit of 3 and two holders, if there is one.
    local_token: int  # The local store's lock number N has this token plus N.
    local_notes: list[str]  # The notes of the local store's locks, starting at lock 1.
    local_files: dict[str, bytes] = field(default_factory=dict)
    local_directories: list[str] = field(default_factory=list)
    local_prefix: str = "l"  # The name of a local lock is this prefix and its number.


ARCHIVES = {
    "c93f7a8": Contents("jobs/nightly/1", "pool/gpu", 1797630922682307, [f"local {i}" for i in range(1, 6)]),
    "b36d88d": Contents("jobs/j1", "sem", 1798223918769607, [f"n{i}" for i in range(1, 5)], {"file": b"text\n"}),
    "18e359e8": Contents("jobs/renamed/job1", None, 1798302312657249, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "49b1d49b": Contents("jobs/renamed/job1", "api/semaphore", 1798512991052988, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "510a2547": Contents("jobs/renamed/job1", "api/semaphore", 1798714935672052, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "7b647ed9": Contents("jobs/renamed/job1", "api/semaphore", 1798786667170040, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "def8b454": Contents("jobs/renamed/job1", "api/semaphore", 1798881457831252, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "b46eff4a": Contents("jobs/renamed/job1", "api/semaphore", 1798981677952536, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "d20b1ae9": Contents("jobs/renamed/job1", "api/semaphore", 1799068258743084, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
    "7c7c1413": Contents("jobs/renamed/job1", "api/semaphore", 1799181887450830, [f"local {i}" for i in range(1, 4)],
                         {"file": b"text\n"}, ["dir"], "lease"),
}


def essence(text):
    """Return the held locks without the fields that change over time."""
    table = json.loads(text)
    for lock in table["locks"]:
        lock["holds"] = sorted(({k: v for k, v in h.items() if k not in CHANGES} for h in lock["holds"]),
                               key=lambda h: h["token"])
    # The times of a small file are cluster time, so they move forward by as long as the cluster was down.
    for entry in table["locks"] + table.get("files", []):
        if "file" in entry:
            del entry["file"]["written"], entry["file"]["changed"]
    return table


def compare(got, wanted, what):
    """Compare one lock at a time, so that a difference is readable."""
    equal(sorted(got["directories"]), sorted(wanted["directories"]), f"{what}: directories")
    locks = {lock["path"]: lock for lock in got["locks"]}
    equal(sorted(locks), sorted(lock["path"] for lock in wanted["locks"]), f"{what}: locks")
    for lock in wanted["locks"]:
        # Ignore fields that later versions add.
        equal({k: locks[lock["path"]].get(k) for k in lock if k != "holds"},
              {k: v for k, v in lock.items() if k != "holds"}, f"{what}: {lock['path']}")
        equal(len(locks[lock["path"]]["holds"]), len(lock["holds"]), f"{what}: holds of {lock['path']}")
        for hold, old in zip(locks[lock["path"]]["holds"], lock["holds"]):
            equal({k: hold.get(k) for k in old}, old, f"{what}: {lock['path']}")
    files = {file["path"]: file for file in got.get("files", [])}
    equal(sorted(files), sorted(file["path"] for file in wanted.get("files", [])), f"{what}: small files")
    for old in wanted.get("files", []):
        equal({k: files[old["path"]]["file"].get(k) for k in old["file"]}, old["file"], f"{what}: {old['path']}")


def read(path):
    with open(path, "rb") as f:
        return f.read()


def check_files(m, listing):
    """Check the small files against the lines of files.txt."""
    for line in listing:
        mode, links, checksum, name = line.split()
        path = m.path("state/" + name)
        status = os.stat(path)
        equal((stat.S_IMODE(status.st_mode), status.st_nlink, hashlib.sha256(read(path)).hexdigest()),
              (int(mode, 8), int(links), checksum), f"mode, link count and checksum of state/{name}")


def check_locks(m, wanted):
    """Check that a mount shows each lease as the kind of file that created it, and enforces tree locks."""
    for lock in wanted["locks"]:
        path, hold = lock["path"], lock["holds"][0]
        if hold["kind"] == "symlink":
            equal(os.readlink(m.path(path)), hold["note"], f"the symbolic link {path}")
        elif hold["kind"] == "mkdir":
            check(os.path.isdir(m.path(path)), f"{path} is not a directory")
        elif "file" in lock:  # A small file shows its content, not the holder.
            equal(int(os.getxattr(m.path(path), "user.holdfast.token")), hold["token"], f"the token of {path}")
        elif hold["kind"] == "excl":
            fields = m.read(path)
            equal((int(fields["token"]), fields["note"]), (hold["token"], hold["note"]), f"{path} on a mount")
        if path.endswith("/.holdfast"):
            check(m.try_acquire(os.path.dirname(path) + "/new") is None, f"a lock below {path} was granted")


def check_history(c, path):
    """Each node has every stored record, with the same values in the fields of the release."""
    wanted = json.loads(read(path))
    for node in c.nodes.values():
        if c.wait_leader() is not node:
            c.cli("leader", "transfer", node.id, *PATIENT)
        got = c.cli_json("history", "cron", "--since", HISTORY_AGE, *PATIENT)
        equal(len(got["records"]), len(wanted["records"]), f"node {node.id}: number of history records")
        for record, old in zip(got["records"], wanted["records"]):
            equal({k: record.get(k) for k in old}, old, f"node {node.id}: history record")
        equal(got["gaps"], wanted["gaps"], f"node {node.id}: gaps in the history")


def check_level(c):
    """A cluster that has served a request is at feature level 10 or higher."""
    level = c.cli_json("status", *PATIENT, ok=False)["level"]
    check(level >= 10, f"the cluster serves at feature level {level}")


def check_users(c, stored):
    """The stored users exist, and a gateway accepts each of their passwords for exactly their paths."""
    users = json.loads(read(os.path.join(stored, "users.json")))
    listed = c.cli_json("user", "list", *PATIENT)
    equal([{k: user.get(k) for k in users[0]} for user in listed], users, "the users")
    logins = [json.loads(text) for text in re.findall(rb"\{.*?\}", read(os.path.join(stored, "logins.json")), re.S)]
    g = start_gateway(c, "logins").wait_ready()

    def acquire(user, password, path):
        body = {"lock_id": f"{path}/login", "owner_id": user, "ttl": 60}
        return g.call("POST", "/locks/acquire", body, basic(user, password)).status

    for login in logins:
        user, password = login["user"], login["password"]
        exists = any(u["user"] == user for u in users)
        for path in login["paths"]:
            equal(acquire(user, password, path), 200 if exists else 401, f"{user} acquires below {path}")
            equal(acquire(user, UNKNOWN, path), 401, f"{user} with a wrong password")
        equal(acquire(user, password, "other"), 403 if exists else 401, f"{user} acquires outside its paths")
    equal(g.process.end(), 0, "exit of the gateway")


def use(c, contents, wanted, listing):
    """Mounts can show, renew and release the stored locks, and new tokens are higher."""
    highest = max(h["token"] for lock in wanted["locks"] for h in lock["holds"])
    m = c.mount("m", options=MOUNT_OPTIONS)
    check_locks(m, wanted)
    check_files(m, listing)
    check(m.try_acquire(contents.lease) is None, "a lock that is held was granted again")
    os.close(m.acquire("jobs/new"))
    check(m.token("jobs/new") > highest, f"{m.token('jobs/new')} came after {highest}")
    token = next(lock for lock in wanted["locks"] if lock["path"] == contents.lease)["holds"][0]["token"]
    c.cli("renew", contents.lease, "--token", token, *PATIENT)
    c.cli("release", contents.lease, "--token", token, *PATIENT)
    os.close(m.acquire(contents.lease))
    if contents.semaphore:
        c.cli("acquire", contents.semaphore, "--limit", 3, "--owner", "c", "--ttl", "10m", *PATIENT)
        equal(c.cli("acquire", contents.semaphore, "--limit", 3, "--owner", "d", *PATIENT, ok=False).returncode, 1,
              "exit of a fourth acquire of a semaphore of three")
    m.unmount()


def use_local(c, contents, data):
    local = Mount(c, "local", "local", f"{MOUNT_OPTIONS},data={data}")
    locks = {f"{contents.local_prefix}{i}": (contents.local_token + i, note)
             for i, note in enumerate(contents.local_notes, 1)}
    first = f"{contents.local_prefix}1"
    equal(sorted(os.listdir(local.dir)), sorted([*locks, *contents.local_files, *contents.local_directories]),
          "names in the local store")
    for name in contents.local_directories:
        check(os.path.isdir(local.path(name)), f"{name} of the local store is not a directory")
    for name, wanted in locks.items():
        fields = local.read(name)
        equal((int(fields["token"]), fields["note"]), wanted, f"{name} of the local store")
    for name, content in contents.local_files.items():
        equal(read(local.path(name)), content, f"{name} of the local store")
    check(local.try_acquire(first) is None, "a lock that is held locally was granted again")
    os.close(local.acquire("new"))
    highest = contents.local_token + len(locks)
    check(local.token("new") > highest, f"{local.token('new')} came after {highest}")
    c.cli("release", first, "--token", locks[first][0], *PATIENT, cluster=f"unix:{data}/client.sock")
    os.close(local.acquire(first))


def main(t):
    t.need_root()
    t.need_fuse()
    check(t.arguments and t.arguments[0] in ARCHIVES, f"the argument must be one of: {', '.join(ARCHIVES)}")
    commit = t.arguments[0]
    contents = ARCHIVES[commit]
    stored = os.path.join(t.directory, "stored")
    with tarfile.open(os.path.join(E2E, "..", "released", f"data-{commit}.tar.xz")) as archive:
        archive.extractall(stored)
    wanted = essence(read(os.path.join(stored, "ls.json")))
    listing = read(os.path.join(stored, "files.txt")).decode().splitlines() if "files" in wanted else []
    has_users = is_at_least(commit, "1.0.0")

    # A gateway reads the cluster's users only with a certificate.
    c = t.cluster(0, options=["--history-age", HISTORY_AGE], tls=has_users)
    for number in (1, 2, 3):
        c.add_node(number, ports=(RAFT_PORT + number, CLIENT_PORT + number))
    for node in c.nodes.values():
        os.rename(os.path.join(stored, f"node{node.id}"), node.data)
    c.start()
    c.wait_digests_equal()
    compare(essence(c.cli("ls", "--json", *PATIENT).stdout), wanted, "three nodes")
    check_level(c)
    if is_at_least(commit, "0.6.0"):
        check_history(c, os.path.join(stored, "history.json"))
    use(c, contents, wanted, listing)
    if has_users:
        check_users(c, stored)
    c.wait_digests_equal()
    for node in c.nodes.values():
        equal(node.process.end(), 0, f"exit of node {node.id}")
        os.rename(node.data, node.data + "-old")

    for node in c.nodes.values():
        done = restore(node, os.path.join(stored, "backup.db"), "--restore-wait", "0")
        equal(done.returncode, 0, f"exit of restore: {done.stderr}")
    c.start()
    compare(essence(c.cli("ls", "--json", *PATIENT).stdout), wanted, "the backup")
    check_level(c)
    c.wait_digests_equal()
    use(c, contents, wanted, listing)
    if has_users:
        check_users(c, stored)

    use_local(c, contents, os.path.join(stored, "local"))


if __name__ == "__main__":
    run_case(main)
