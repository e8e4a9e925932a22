#!/usr/bin/python3
"""The CLI: every subcommand, --json, exit codes; a saved snapshot opens in SQLite."""
# seconds: 10
import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import Missing, check, equal, run_case  # noqa: E402
from leader import STABLE_LEADER, LeaderClient  # noqa: E402


def files(c):
    """Files that nobody holds: listed beside the locks, and shown with their text, which can't forge a line."""
    c.wait_files()
    with LeaderClient(c) as w:
        w.open_session()
        equal(w.write_file(b"files/notes", b"one\nholder  \x1b[2Jme\n", perm=0o640)["code"], "ok", "write")
        done = c.cli("show", "files/notes", ok=False)
        equal(done.returncode, 66, "exit of show: nobody holds it")
        lines = done.stdout.splitlines()
        check(re.search(r"\b19\b.*\b0640\b\D+0\D+0$", done.stdout, re.M), f"size, mode, uid and gid: {lines}")
        equal(lines[-2:], ["    one", "    holder  \\x1b[2Jme"], "its text")
        shown = json.loads(c.cli("show", "files/notes", "--json", ok=False).stdout)
        equal((shown["type"], shown["n_holds"], shown["holds"]), ("file", 0, []), "show --json")
        equal((shown["file"]["text"], shown["file"]["perm"]), ("one\nholder  \x1b[2Jme\n", 0o640), "show --json")
        listed = c.cli_json("ls", "files")
        equal(([x["path"] for x in listed["files"]], listed["locks"]), (["files/notes"], []), "ls --json")
        check("text" not in listed["files"][0]["file"], "a list has no texts")
        table = c.cli("ls", "files").stdout.split("\n\n")[1].splitlines()
        equal(table[1].split()[:5], ["files/notes", "19", "0640", "0", "0"], "ls")
        status = c.cli_json("status")
        equal((status["files"], status["file_bytes"]), (1, 19), "status --json")
        check(re.search(r"\bfiles\D+1\D+19\b", c.cli("status").stdout), "status")
        # Somebody locks it: a lock like any other, which has a file.
        token = w.acquire(b"files/notes", b"me")["token"]
        listed = c.cli_json("ls", "files")
        equal((listed["files"], listed["locks"][0]["file"]["size"]), ([], 19), "ls --json of a held one")
        check("\n\n" not in c.cli("ls", "files").stdout, "ls has no table of files")
        w.release(b"files/notes", token)
        # A directory that stands for a lock, once there is something in it, has a holder still.
        made = w.command("acquire", [b"files/d.lock"], f2=1, f7=b"maker", f9=2, f10=2, f13=600000, f23=0o755)
        equal((made["code"], w.write_file(b"files/d.lock/pid", b"7\n")["code"]), ("ok", "ok"), "a lock directory")
        listed = c.cli_json("ls", "files/d.lock")
        equal([(x["path"], x["type"], x["holds"][0]["owner"]) for x in listed["locks"]],
              [("files/d.lock", "directory", "maker")], "ls --json of a lock directory")
        check("maker" in c.cli("ls", "files/d.lock").stdout, "ls of a lock directory")
        text = c.cli("show", "files/d.lock").stdout
        check(re.match(r"directory\D+1\b", text) and "maker" in text, f"show of a lock directory: {text}")
        w.remove_file(b"files/d.lock/pid")
        equal(w.release(b"files/d.lock", made["token"])["code"], "ok", "release of a lock directory")
        equal(w.remove_file(b"files/notes")["code"], "ok", "remove")
    equal(c.cli_json("ls", "files")["files"], [], "removed")
    check("files" not in c.cli("status").stdout, "status without files")


def main(t):
    t.need_root()
    t.need_fuse()
    if not shutil.which("sqlite3"):
        raise Missing("sqlite3", "e2e")
    c = t.cluster(3, options=STABLE_LEADER).start()
    s = c.cli_json("status")
    equal(sorted(node["id"] for node in s["nodes"]), [1, 2, 3], "nodes in status --json")
    text = c.cli("status").stdout
    check("leader" in text, f"status for people: {text}")

    taken = c.cli_json("acquire", "cli/job", "--ttl", "10m", "--owner", "me")
    token = taken["token"]
    equal(LeaderClient(c).tokens(b"cli/job"), [token], "token at the node")
    refused = c.cli("acquire", "cli/job", "--ttl", "10m", "--owner", "other", ok=False)
    check(refused.returncode == 1, f"acquire of a held lock: exit {refused.returncode}")
    shown = c.cli("show", "cli/job").stdout
    check(re.search(r"\bme\b", shown) and str(token) in shown, f"show: {shown}")
    check(str(token) in str(c.cli_json("show", "cli/job")), "show --json has no token")
    check("job" in c.cli("ls").stdout, "ls")
    check("job" in c.cli("ls", "cli").stdout, "ls PREFIX")
    check("job" in str(c.cli_json("ls")), "ls --json")
    check("job" not in c.cli("ls", "elsewhere").stdout, "ls of another prefix")
    c.cli("renew", "cli/job", "--owner", "me")
    wrong = c.cli("renew", "cli/job", "--owner", "other", ok=False)
    check(wrong.returncode == 1, f"renew by another owner: exit {wrong.returncode}")

    image = os.path.join(t.directory, "image.db")
    c.cli("snapshot", "save", image)
    db = sqlite3.connect(f"file:{image}?mode=ro", uri=True)
    equal(db.execute("PRAGMA integrity_check").fetchone()[0], "ok", "integrity of the snapshot")
    check(db.execute("PRAGMA user_version").fetchone()[0] > 0, "the snapshot has no format version")
    rows = db.execute("SELECT lock_id, version FROM lock").fetchall()
    paths = {row[0].decode() if isinstance(row[0], bytes) else row[0]: row[1] for row in rows}
    equal(paths, {"cli/job": token}, "locks in the snapshot")
    db.close()
    out = subprocess.run(["sqlite3", image, "SELECT count(*) FROM lock"], capture_output=True,
                         text=True, timeout=60, check=False)
    equal(out.stdout.strip(), "1", f"sqlite3 shell ({out.stderr})")

    c.cli("release", "cli/job", "--owner", "me")
    gone = c.cli("release", "cli/job", "--owner", "me", ok=False)
    check(gone.returncode == 1, f"release of a free lock: exit {gone.returncode}")
    token = c.cli_json("acquire", "cli/broken", "--ttl", "10m", "--owner", "me")["token"]
    wrong = c.cli("break", "cli/broken", "--token", token + 1, ok=False)
    check(wrong.returncode == 1, f"break with a wrong token: exit {wrong.returncode}")
    c.cli("break", "--now", "cli/broken", "--token", token)
    equal(LeaderClient(c).tokens(b"cli/broken"), [], "tokens after break")

    # Two containers with one host name and one process id: each is process 1 of a name space of its own.
    argv = ["unshare", "--pid", "--fork", t.program("holdfast"), "acquire", "cli/twins", "--ttl", "10m",
            "--cluster", c.addresses()]
    twins = [subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False) for _ in range(2)]
    equal([d.returncode for d in twins], [0, 1], f"exit codes of two containers: {[d.stderr for d in twins]}")

    files(c)
    members = c.cli_json("member", "list")
    check(str(c.nodes[2].client_port) in str(members), f"member list: {members}")
    check("voter" in c.cli("member", "list").stdout, "member list for people")
    other = c.followers()[0].id
    c.cli_json("leader", "transfer", other)

    # Wrong usage is 2; a cluster that isn't there is neither success nor refusal.
    for wrong in (["nonsense"], ["acquire"], ["break", "x"], ["member", "fly"], ["acquire", "a//b"],
                  ["status", "--nonsense"]):
        code = c.cli(*wrong, ok=False).returncode
        check(code == 2, f"holdfast {' '.join(wrong)}: exit {code}, not 2")
    away = c.cli("show", "x", "--timeout", "1s", cluster=f"127.0.0.1:{t.free_port('127.0.0.1')}",
                 ok=False)
    check(away.returncode not in (0, 1, 2) and away.stderr,
          f"no cluster: exit {away.returncode}, {away.stderr!r}")
    for word in ("--help", "--version"):
        done = subprocess.run([t.program("holdfast"), word], capture_output=True, text=True,
                              timeout=60, check=False)
        check(done.returncode == 0 and done.stdout, f"holdfast {word}")
    m = c.mount("cli")
    os.close(m.acquire("through"))
    done = subprocess.run([t.program("holdfast"), "ls"], capture_output=True, text=True,
                          timeout=60, cwd="/", check=False,
                          env=dict(os.environ, HOLDFAST_MOUNT=m.dir))
    equal(done.returncode, 0, f"exit status of ls through a mount: {done.stderr}")
    check("through" in done.stdout, f"ls through a mount: {done.stdout}")
    os.unlink(m.path("through"))


if __name__ == "__main__":
    run_case(main)
