"""The ways of reading and taking a lock.  Their results omit what differs between equivalent locks, such as times."""
import contextlib
import errno
import fcntl
import json
import os
import stat
import struct
import subprocess
from pathlib import Path

from dead_clients.hosts import LOCK, LONG_S, SPARE, TREE

OK = "ok"
# The JSON fields that are compared.
FIELDS = {"path", "lock_id", "type", "locks", "files", "directories", "holds", "n_holds", "n_waiters", "children",
          "blocked_by"}


def outcome(function, *arguments):
    try:
        result = function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return OK if result is None else result


@contextlib.contextmanager
def opened(path, flags):
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


def attributes(path):
    status = os.lstat(path)
    return stat.filemode(status.st_mode), status.st_nlink


def report_keys(path):
    return [line.partition("=")[0] for line in Path(path).read_text().splitlines()]


def conflicting_lock_type(path):
    with opened(path, os.O_RDONLY) as fd:
        return struct.unpack_from("h", fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack("h30x", fcntl.F_WRLCK)))[0]


FILE_READS = {"stat": attributes, "read": report_keys, "F_GETLK": conflicting_lock_type, "listxattr": os.listxattr,
              "getxattr": lambda path: bool(os.getxattr(path, "user.holdfast.token"))}


def read_all(service, root, locks):
    """Return the result of each way of reading `locks` and their directory below `root`."""
    def compared(text):
        return json.loads(text.replace(root, "") or "null",
                          object_hook=lambda fields: {key: fields[key] for key in FIELDS & fields.keys()})

    results = {}
    for kind, mount in service.observers.items():
        for name in (".", "d"):
            results[f"readdir {name} ({kind})"] = outcome(os.listdir, mount.path(f"{root}/{name}"))
        results[f"stat d ({kind})"] = outcome(attributes, mount.path(f"{root}/d"))
        for name in locks:
            for call, read in FILE_READS.items():
                results[f"{call} {name} ({kind})"] = outcome(read, mount.path(f"{root}/{name}"))
            results[f"report {name} ({kind})"] = outcome(report_keys, mount.path(f".holdfast/locks/{root}/{name}"))
    # The web UI and the client libraries read through these routes.
    for route in ("/locks?prefix=ROOT/", "/locks?prefix=ROOT/&files=true",
                  *(f"/locks/ROOT/{name}{query}" for name in (LOCK, TREE) for query in ("", "?details=true"))):
        response = service.gateway.get(route.replace("ROOT", root))
        results[f"GET {route}"] = response.status, compared(response.body.decode())
    for command, name in (("ls", ""), ("show", locks[-1])):
        done = service.cluster.cli(command, f"{root}/{name}", "--json", "--timeout=60", ok=False)
        results[f"holdfast {command}"] = done.returncode, compared(done.stdout)
    return results


def create(path, flags=os.O_EXCL):
    with opened(path, os.O_CREAT | os.O_WRONLY | flags) as fd:
        os.write(fd, b"text\n")


def try_lock(lock, path, operation):
    with opened(path, os.O_CREAT | os.O_RDWR) as fd:
        lock(fd, operation | fcntl.LOCK_NB)
        lock(fd, fcntl.LOCK_UN)


def move_lease(move, root):
    create(root / "own.lock")
    move(root / "own.lock", root / LOCK)


# Each function takes the cell's directory on a mount.
MOUNT_TAKES = {
    "O_EXCL": lambda root: create(root / LOCK),
    "write": lambda root: create(root / LOCK, os.O_TRUNC),
    "mkdir": lambda root: os.mkdir(root / LOCK),
    "symlink": lambda root: os.symlink("target", root / LOCK),
    "link": lambda root: move_lease(os.link, root),
    "flock": lambda root: try_lock(fcntl.flock, root / LOCK, fcntl.LOCK_EX),
    "fcntl": lambda root: try_lock(fcntl.lockf, root / LOCK, fcntl.LOCK_EX),
    "flock-tree": lambda root: try_lock(fcntl.flock, root / TREE, fcntl.LOCK_EX),
    "unlink": lambda root: os.unlink(root / LOCK),
    "rename-from": lambda root: os.rename(root / LOCK, root / SPARE),
    "rename-onto": lambda root: move_lease(os.rename, root),
    "rename-parent": lambda root: os.rename(root / "d", root / "e"),
    "rmdir-parent": lambda root: os.rmdir(root / "d"),
}


def cli(service, command, *arguments):
    argv = [service.test.program("holdfast"), command, "--cluster", service.cluster.addresses(), "--timeout=60"]
    return subprocess.run([*argv, *arguments], capture_output=True, timeout=90, check=False).returncode or OK


def post(service, route, **body):
    status = service.gateway.post(route, {"owner_id": "taker", "ttl": LONG_S, **body}).status
    return OK if status == 200 else status


# Each function takes the service and the name of the cell's directory.
NAME_TAKES = {
    "run": lambda service, root: cli(service, "run", "--wait=0", f"{root}/{LOCK}", "--", "true"),
    "acquire": lambda service, root: cli(service, "acquire", f"--ttl={LONG_S}", "--limit=1", f"{root}/{LOCK}"),
    "http": lambda service, root: post(service, "acquire", lock_id=f"{root}/{LOCK}"),
    "http-any": lambda service, root: post(service, "acquire-any", lock_ids=[f"{root}/{LOCK}", f"{root}/{SPARE}"]),
    "http-all": lambda service, root: post(service, "acquire-all", lock_ids=[f"{root}/{LOCK}", f"{root}/{SPARE}"]),
    "nothing": lambda service, root: OK,  # Leaves the dead holder for the check of the metrics.
}


def take(service, root, way, observer):
    """Take or change the lock below `root`.  Return the result, and the locks and files that then exist."""
    if way in NAME_TAKES:
        result = NAME_TAKES[way](service, root)
    else:
        result = outcome(MOUNT_TAKES[way], Path(service.observers[observer].path(root)))
    listed = service.gateway.get(f"/locks?prefix={root}/&files=true").json
    return result, {key: [entry["lock_id"].removeprefix(root) for entry in listed[key]] for key in ("locks", "files")}
