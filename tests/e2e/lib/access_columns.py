"""The columns of security/case_closed_by_default.py: every gateway route, command and file operation.

A column is a shell command that tries to read or change the locks of the team "pay", or the cluster.  {http} and
{lease} stand for the tokens of the locks pay/http and pay/lease.
"""
import json
import re
import shlex
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[3]

# What a column does for the team itself, which shows that the column is well-formed.
SHOWS = "shows a secret"
WORKS = "succeeds"
FOLLOWS = "prints events"
FAILS = "fails"  # It needs an administrator, or the mount does not support it.
PUBLIC = "is open to any user"  # It concerns no lock.
LOCAL = "changes the host"  # It fails for a user, but root may do it to its own host.


class Column(NamedTuple):
    name: str
    command: str
    for_team: str


def route(name, for_team, target=None, body=None, options=""):
    method, path = name.split()
    if body is not None:
        options += " -d " + shlex.quote(re.sub(r'"(\{http\})"', r"\1", json.dumps(body)))
    return Column(name, f"curl -sSN --fail-with-body $LOGIN -X {method} {options} "
                        f"'http://127.0.0.1:8080{target or path}'", for_team)


HELD = {"lock_id": "pay/http", "owner_id": "s3cret-owner"}
NEW = {"owner_id": "new", "ttl": 600}
FLEETLOCK = "-H 'fleet-lock-protocol: true'"
SLOT = {"client_params": {"group": "default", "id": "s3cret-host"}}
STATE = {"ID": "s3cret-id", "Who": "s3cret-who"}
ROUTES = [
    route("POST /locks/acquire", WORKS, body={"lock_id": "pay/new", **NEW}),
    route("POST /locks/acquire", FAILS, body={"lock_id": "pay/http", **NEW}),
    route("POST /locks/acquire", FAILS, body={"lock_id": "pay/.holdfast", **NEW}),
    route("POST /locks/acquire-any", WORKS, body={"lock_ids": ["pay/http", "pay/new"], **NEW}),
    route("POST /locks/acquire-all", WORKS, body={"lock_ids": ["pay/new", "pay/other"], **NEW}),
    route("POST /locks/release", WORKS, body={**HELD, "token": "{http}"}),
    route("POST /locks/renew", WORKS, body={**HELD, "ttl": 60, "note": "changed"}),
    route("POST /locks/wait", PUBLIC, body={"wait_id": "0123456789abcdef", "wait": 0}),
    route("POST /locks/break", WORKS, body={"lock_id": "pay/http", "token": "{http}"}),
    route("POST /locks/break", FAILS, body={"lock_id": "pay/http", "token": "{http}", "free": "now"}),
    route("POST /fleetlock/v1/pre-reboot", WORKS, body=SLOT, options=FLEETLOCK),
    route("POST /fleetlock/v1/pre-reboot", FAILS, body={"client_params": {"group": "default", "id": "new"}},
          options=FLEETLOCK),
    route("POST /fleetlock/v1/steady-state", WORKS, body=SLOT, options=FLEETLOCK),
    *(route(f"{method} /terraform/{{name}}", for_team, f"/terraform/{name}", {"ID": "new"})
      for method in ("LOCK", "POST", "PUT") for name, for_team in (("new", WORKS), ("state", FAILS))),
    *(route(f"{method} /terraform/{{name}}", WORKS, "/terraform/state", body)
      for method in ("UNLOCK", "DELETE") for body in (STATE, None)),
    *(route("GET /locks", SHOWS, "/locks" + query) for query in ("", "/", "?prefix=pay/", "?files=true&blocked=true")),
    route("GET /locks", SHOWS, "/locks?native"),
    route("GET /locks/{lock_id}", SHOWS, "/locks/pay/http"),
    route("GET /locks/{lock_id}", SHOWS, "/locks/pay/http?details&native"),
    route("GET /locks/{lock_id}", SHOWS, "/locks/pay/.holdfast?details=true"),
    route("GET /locks/{lock_id}/events", FOLLOWS, "/locks/pay/busy/events"),
    route("GET /events", FOLLOWS),
    route("GET /events", FOLLOWS, "/events?prefix=pay/"),
    *(route("GET /history", SHOWS, "/history" + query) for query in ("", "?path=pay", "?find=r", "?native")),
    *(route(f"GET {path}", PUBLIC) for path in ("/healthz", "/readyz", "/metrics", "/openapi.json", "/ui")),
    route("GET /", PUBLIC, options="-L"),
    route("GET /ui/", PUBLIC, "/ui/main.js"),
]


def command(name, arguments, for_team):
    return Column(name, f"holdfast {name} {arguments}", for_team)


def report(name, arguments, for_team):
    return [command(name, arguments, for_team), command(name, arguments + " --json", for_team)]


NEW_NODE = "9=b:7209,b:7109"
# Every user may lock the tree "common", which contains a private directory of the team.
LOCKING = [
    *report("ls", "", SHOWS),
    *report("ls", "pay", SHOWS),
    *report("show", "pay/lease", SHOWS),
    *report("show", "pay/file", SHOWS),
    *report("show", "pay/.holdfast", SHOWS),
    *report("show", "pay", SHOWS),
    *report("show", "common/.holdfast", SHOWS),
    command("top", "--once", SHOWS),
    command("top", "pay --once", SHOWS),
    *report("events", "", FOLLOWS),
    command("events", "pay", FOLLOWS),
    *report("history", "", SHOWS),
    *report("history", "--summary", SHOWS),
    command("history", "pay", SHOWS),
    command("acquire", "pay/new --ttl 1h", WORKS),
    *report("acquire", "pay/lease", FAILS),
    command("acquire", "pay/.holdfast", FAILS),
    command("acquire", "common/.holdfast --wait 100ms", FAILS),
    *report("acquire", "common/.holdfast", FAILS),
    command("renew", "pay/lease --token {lease} --ttl 1m", WORKS),
    command("release", "pay/lease --token {lease}", WORKS),
    command("release", "pay/lease --owner s3cret-owner", WORKS),
    command("break", "pay/http --token {http}", WORKS),
    command("break", "pay/http --token {http} --now", FAILS),
    command("break", "--host a --yes", FAILS),
    command("break", "--user http/pay --yes", FAILS),
    command("run", "pay/new -- true", WORKS),
    command("run", "--wait 0 --tree pay -- true", FAILS),
    command("run", "--wait 0 --tree common -- true", FAILS),
    *report("status", "", PUBLIC),
    *report("hosts", "", FAILS),
    *report("doctor", "", PUBLIC),
    command("dev", "-- holdfast ls", PUBLIC),
]
ADMINISTRATION = [
    command("snapshot save", "snapshot.db", FAILS),
    command("member list", "", PUBLIC),
    command("hosts forget", "mount/a", FAILS),
    command("member add", NEW_NODE, FAILS),
    command("member promote", "2", FAILS),
    command("member demote", "2", FAILS),
    command("member remove", "2", FAILS),
    command("member replace", "2 " + NEW_NODE, FAILS),
    command("member move", "2=b:7209,b:7109", FAILS),
    command("member check", "2", PUBLIC),
    command("leader transfer", "", FAILS),
    command("cluster level", "--hold", FAILS),
    command("cert list", "", PUBLIC),
    command("cert revoke", "mount/a --force", FAILS),
    command("user list", "", FAILS),
    command("user add", "new --path pay", FAILS),
    command("user set", "shop --path pay", FAILS),
    command("user rotate", "pay", FAILS),
    command("user remove", "pay", FAILS),
    command("policy check", "/etc/holdfast/policy.json shop read pay", PUBLIC),
    command("help", "", PUBLIC),
    command("completion", "bash", PUBLIC),
    command("backup save", "backup.tar", FAILS),
    command("backup check", "backup.tar", FAILS),
    command("cert", "/etc/holdfast/ca client/new", LOCAL),
    command("cert renew", "--force", LOCAL),
    command("cert rotate", "--force", LOCAL),
    command("gateway add-user", "new --role admin", LOCAL),
    command("cluster invite", "node", LOCAL),
    Column("cluster serve", "timeout 1 holdfast cluster serve", LOCAL),
    command("cluster join", "/var/tmp/token", LOCAL),
    command("cluster leave", "", LOCAL),
    Column("cluster join", "mv /etc/holdfast/tls-mount /etc/holdfast/mounts/locks.conf /root; "
                           "holdfast cluster join /var/tmp/token", LOCAL),
    command("cluster replace-disk", "", LOCAL),
    command("cluster take-over", "--yes --wait 1s", LOCAL),
    command("backup restore", "backup.tar --yes --wait 1s", LOCAL),
    command("cluster create", "", LOCAL),
]
COMMANDS = LOCKING + ADMINISTRATION


def file(names, text, for_team):
    """`names` are the FUSE operations and the files of .holdfast that the command uses."""
    return Column(names, f"cd /locks && {text}", for_team)


def python(names, text, for_team):
    return file(names, "python3 -Sc " + shlex.quote("import fcntl, os, select; " + text), for_team)


FILES = [
    file("opendir readdir releasedir", "ls pay", SHOWS),
    file("lookup getattr", "stat pay/file", WORKS),
    file("getattr", "stat -c %h pay | awk '{print \"entries=\" $1 - 2}'", PUBLIC),
    file("open read flush release", "cat pay/file", SHOWS),
    file("read", "cat pay/lease", SHOWS),
    file("readlink", "readlink -v pay/link", SHOWS),
    file("write", "echo changed >pay/file", WORKS),
    file("write", "echo release {lease} >pay/lease", WORKS),
    file("create", "set -C && echo renew 1h >pay/new", WORKS),
    file("create", "true >pay/.wait=0/new", WORKS),
    file("setattr", "chmod 666 pay/file", WORKS),
    file("setattr", "truncate -s 0 pay/file", WORKS),
    file("setattr", "chmod 777 pay", FAILS),
    file("mkdir", "mkdir pay/new.lock", WORKS),
    file("mknod", "mkfifo pay/new", FAILS),
    file("symlink", "ln -s target pay/new", WORKS),
    file("link", "ln pay/file pay/new", WORKS),
    file("link", "ln pay/file new", WORKS),
    file("rename", "mv pay/file pay/new", WORKS),
    file("rename", "mv pay new", FAILS),
    file("unlink", "unlink pay/file", WORKS),
    file("rmdir", "rmdir pay/empty", WORKS),
    file("fsync", "sync pay/file", WORKS),
    file("flock", "flock -n pay/file true", WORKS),
    file("flock", "flock -n pay/.holdfast true", FAILS),
    file("statfs", "stat -f -c '%c %d' . | awk '{print \"used=\" $1 - $2}'", PUBLIC),
    python("setlk", "fcntl.lockf(os.open('pay/file', os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)", WORKS),
    python("getlk", "os.lockf(os.open('pay/file', os.O_RDWR), os.F_TEST, 0)", WORKS),
    python("poll", "select.select([os.open('pay/lease', os.O_RDONLY)], [], [], 0)", WORKS),
    python("getxattr", "print(os.getxattr('pay/lease', 'user.holdfast.report'))", SHOWS),
    python("listxattr", "print(os.listxattr('pay/lease'))", WORKS),
    python("setxattr", "os.setxattr('pay/lease', 'user.holdfast.ttl_ms', b'1000')", FAILS),
    python("removexattr", "os.removexattr('pay/lease', 'user.holdfast.owner')", FAILS),
    file(".holdfast/locks", "cat .holdfast/locks/pay/lease", SHOWS),
    file(".holdfast/locks", "ls .holdfast/locks/pay", SHOWS),
    file(".holdfast/locks", "cat .holdfast/locks/common/.holdfast", FAILS),
    file(".holdfast/events", "tail -n +1 -s 0.1 -f .holdfast/events", FOLLOWS),
    file(".holdfast/sessions", "cat .holdfast/sessions", FAILS),
    *(file(f".holdfast/{name}", f"cat .holdfast/{name}", PUBLIC) for name in ("status", "metrics", "members")),
]


def product_routes():
    """Return the routes of the OpenAPI document as "METHOD PATH", and the paths of the router, which has more."""
    paths = json.loads(Path(ROOT, "packaging/openapi.json").read_text("utf-8"))["paths"]
    router = Path(ROOT, "tools/gateway/server/router.c").read_text("utf-8")
    aliases = {"/locks/", "/fleetlock//v1/pre-reboot", "/fleetlock//v1/steady-state"}
    return ({f"{method.upper()} {path}" for path in paths for method in paths[path] if method != "parameters"},
            set(re.findall(r'\{"(/[^"]*)", ENDPOINT_', router)) - aliases)


def product_file_operations():
    """Return the FUSE operations that a user's system call causes."""
    table = Path(ROOT, "fs/calls/ops/table.c").read_text("utf-8")
    return set(re.findall(r"^    \.(\w+) = ops_", table, re.M)) - {"forget", "forget_multi"}


def missing_columns(commands, control_files):
    """Return the routes, commands and file operations that have no column."""
    documented, routed = product_routes()
    operations = product_file_operations()
    assert documented and routed and operations and commands and control_files, "a list of the product is empty"
    return sorted((documented - {c.name for c in ROUTES}) | (routed - {c.name.split()[1] for c in ROUTES}) |
                  (set(commands) - {c.name for c in COMMANDS}) |
                  ({*operations, *control_files} - {name for c in FILES for name in c.name.split()}))
