"""The check that ends a test with faults: the service makes progress although some hosts stay dead.

Hosts that hold and wait for the test's locks die, together with the largest minority of nodes.  Then every live waiter
must be served, no read may show a dead holder, and each way of locking must succeed on each name.

A service that refuses every request never has two holders, so a chaos run and both concurrent tests end with this
check. New mounts lock the test's names (those of the last five rounds in a concurrent test), and three names also get
waiters. The dead nodes include the leader if there are several nodes.

- Every live waiter must be served: `flock`, `fcntl`, and a wait lease over HTTP.
- No mount or gateway may show a dead holder, even of a name that no client requests.
- `O_EXCL`, `mkdir`, `symlink`, `link`, `rename`, `flock`, `fcntl`, `holdfast run` and HTTP must each succeed on each
  name without waiting. This needs a margin of real time if the test's mounts have short TTLs or timeouts.

Each wait has a limit of 90 s, which only catches hangs. The simulator checks the time bounds.
"""
import contextlib
import errno
import fcntl
import itertools
import os
import signal
import struct
import subprocess
import threading
import time
from concurrent.futures import Future
from functools import partial

from cluster import Failed, Mount, check, equal, unmount, wait_for
from gateway import PATIENT, Gateway

HOLDER_TTL_S = 5
WAITER_TTL_S = 7  # Longer than HOLDER_TTL_S, so that a dead waiter is granted the lock.
LONG_S = 3600
LIMIT_S = 90  # Only catches hangs.  The simulator checks the exact bounds.
OWNER = "progress"


def lock_flock(fd):
    fcntl.flock(fd, fcntl.LOCK_EX)


def lock_ofd(fd):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("h30x", fcntl.F_WRLCK))


def in_background(function, *arguments):
    """Return a future.  Unlike an executor's thread, a blocked call does not keep a failed test from exiting."""
    future = Future()

    def run():
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def remove(path):
    with contextlib.suppress(FileNotFoundError):
        (os.rmdir if os.path.isdir(path) else os.unlink)(path)


def use_descriptor(lock, path):
    with open(path, "a+b", buffering=0) as file:
        lock(file)


def post(gateway, route, **body):
    """Send a request, and retry it while the cluster elects a leader."""
    def attempt():
        response = gateway.post(route, body)
        return response.status != 503 and response

    return wait_for(f"a response other than 503 to {route} {body}", LIMIT_S, attempt)


def enqueue(gateway, name, owner, wait_ttl):
    """Join the queue under a wait lease, renew that lease, or collect the grant."""
    response = post(gateway, "acquire", lock_id=name, owner_id=owner, ttl=LONG_S, wait_id=owner, ticket=1,
                    wait_ttl=wait_ttl)
    check(response.status == 200 or response.json.get("queued"), f"{owner} cannot wait for {name}: {response}")
    return response.json


def wait_over_http(gateways, name, owner):
    """Wait like a client library, but send each request to the next gateway."""
    gateway, cursor = itertools.cycle(gateways), 0
    while not (state := enqueue(next(gateway), name, owner, LONG_S))["lock_acquired"]:
        news = {"ready": [], "generation": state["generation"]}
        while not news["ready"] and news["generation"] == state["generation"]:
            news = post(next(gateway), "wait", wait_id=owner, wait=2, cursor=cursor).json
            cursor = news["cursor"]
    post(next(gateway), "release", lock_id=name, owner_id=owner)


class DoomedHost:
    """A mount that dies without releasing its locks or cancelling its waits."""

    def __init__(self, cluster, name, place):
        tls = cluster.tls(f"mount/{name}")
        options = f"ttl={HOLDER_TTL_S},session_ttl={HOLDER_TTL_S},timeout={LIMIT_S},autorenew"
        self.mount = Mount(cluster, name, cluster.nodes.values(), options + (f",tls={tls}" if tls else ""), place)
        self.descriptors = []

    def hold(self, names):
        for name, lock in zip(names, itertools.cycle((lock_flock, lock_ofd, None))):
            self.descriptors.append(os.open(self.mount.path(name), os.O_RDWR | os.O_CREAT | (0 if lock else os.O_EXCL)))
            if lock:
                lock(self.descriptors[-1])

    def kill(self):
        supervisor = self.mount.process
        supervisor.stop()  # It must not replace the daemon.
        for pid in (*supervisor.children(), supervisor.pid):
            os.kill(pid, signal.SIGKILL)
        supervisor.wait(LIMIT_S)
        for fd in self.descriptors:
            with contextlib.suppress(OSError):
                os.close(fd)
        unmount(self.mount.dir, lazily=True)


def create(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))


def move_lease(move, path):
    try:
        create(path + ".new")
        move(path + ".new", path)
    finally:
        remove(path + ".new")


FILE_WAYS = {
    "O_EXCL": create,
    "mkdir": os.mkdir,
    "symlink": partial(os.symlink, OWNER),
    "link": partial(move_lease, os.link),
    "rename": partial(move_lease, os.rename),
    "flock": partial(use_descriptor, lambda file: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)),
    "fcntl": partial(use_descriptor, lambda file: fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)),
}
WAYS = (*FILE_WAYS, "holdfast run", "HTTP")


class Survivors:
    """The mounts and gateways that have been through the test's faults."""

    def __init__(self, cluster, gateways, kept):
        self.cluster, self.mounts, self.gateways, self.kept = cluster, list(cluster.mounts.values()), gateways, kept

    def find_holders(self, names):
        """Describe each read that shows a holder or has failed.  Listings cover all locks, not only `names`."""
        for gateway in self.gateways:
            response = gateway.get("/locks")
            if response.status != 200 or {lock["lock_id"] for lock in response.json["locks"]} - set(self.kept):
                yield f"{gateway.name} lists {response.body[:2000]}"
            for name in names:
                if (response := gateway.get(f"/locks/{name}")).status != 404:
                    yield f"{gateway.name} shows {name} as {response}"
        for mount, name in itertools.product(self.mounts, names):
            try:
                for path in (name, f".holdfast/locks/{name}"):
                    if token := mount.token(path):
                        yield f"mount {mount.name} shows {path} with token {token}"
            except OSError as error:
                if error.errno not in (errno.EAGAIN, errno.ETIMEDOUT):
                    raise
                yield f"mount {mount.name} cannot read {name}: {error}"

    def wait_until_free(self, names=()):
        deadline = time.monotonic() + LIMIT_S
        while holder := next(self.find_holders(names), None):
            check(time.monotonic() < deadline, f"a lock without a live holder remains after {LIMIT_S} s: {holder}")
            time.sleep(0.05)

    def queue_waiters(self, names, doomed):
        """Queue two doomed waiters and then three live ones for each name.  Return the futures of the live ones."""
        def have_waiters(n):
            for i, name in enumerate(names):
                enqueue(self.gateways[0], name, f"doomed-{i}", WAITER_TTL_S)
            return all(self.gateways[0].get(f"/locks/{name}?details=true").json.get("waiters") == n for name in names)

        for name in names:
            in_background(use_descriptor, lock_flock, doomed.mount.path(name))
        wait_for("the doomed waiters to be queued", LIMIT_S, partial(have_waiters, 2))
        waiters, mounts = {}, itertools.cycle(self.mounts)
        for i, name in enumerate(names):
            waiters[f"the HTTP waiter for {name}"] = in_background(wait_over_http, self.gateways, name, f"live-{i}")
            for lock, mount in zip((lock_flock, lock_ofd), mounts):
                waiters[f"the waiter for {mount.path(name)}"] = in_background(use_descriptor, lock, mount.path(name))
        wait_for("the live waiters to be queued", LIMIT_S, partial(have_waiters, 5))
        return waiters

    def lock_once(self, way, name, mount, gateway):
        if way == "HTTP":
            equal(post(gateway, "acquire", lock_id=name, owner_id=OWNER, ttl=LONG_S).status, 200, "HTTP status")
            post(gateway, "release", lock_id=name, owner_id=OWNER)
        elif way == "holdfast run":
            argv = [self.cluster.test.program("holdfast"), "run", "--wait=0", mount.path(name), "--", "true"]
            done = subprocess.run(mount.place.argv(argv) if mount.place else argv, capture_output=True, text=True,
                                  timeout=LIMIT_S, check=False)
            equal(done.returncode, 0, f"exit status ({done.stderr})")
        else:
            FILE_WAYS[way](mount.path(name))
        remove(mount.path(name))

    def check_way(self, way, name, turn):
        mount, gateway = self.mounts[turn % len(self.mounts)], self.gateways[turn % len(self.gateways)]
        self.wait_until_free()  # The previous release may still be in flight.
        try:
            self.lock_once(way, name, mount, gateway)
        except (OSError, Failed) as error:
            raise Failed(f"{way} cannot lock the free name {name} (mount {mount.name}, {gateway.name}): "
                         f"{error}") from error

    def remove_files(self, names):
        for name in names:
            remove(self.mounts[-1].path(name))


def check_progress(cluster, names, gateways=(), kept=(), n_contested=3):
    """Run the check after the faults and the test's clients have stopped.  It removes the files at `names`.

    gateways: if there is none, one is started.
    kept: the locks that are still held on purpose.
    n_contested: the number of names that get waiters."""
    live = Survivors(cluster, gateways or [Gateway(cluster, OWNER, PATIENT).wait_ready()], kept)
    live.wait_until_free(names)
    live.remove_files(names)

    # A waiter ends the whole session of a dead holder, so the names without waiters need a host of their own.
    contested, abandoned = names[:n_contested], names[n_contested:]
    hosts = [DoomedHost(cluster, f"doomed-{i}", live.mounts[0].place) for i in range(3)]
    hosts[0].hold(abandoned)
    hosts[1].hold(contested)
    waiters = live.queue_waiters(contested, hosts[2])
    minority = [cluster.wait_leader(), *cluster.followers()][:(len(cluster.nodes) - 1) // 2]
    for victim in (*hosts, *minority):
        victim.kill()

    for waiter, future in waiters.items():
        wait_for(f"{waiter} to be served", LIMIT_S, future.done)
        check(future.exception() is None, f"{waiter} failed: {future.exception()!r}")
    live.wait_until_free(names)
    for mount, name in itertools.product(live.mounts, abandoned):
        path = mount.path(name)
        check(not os.path.lexists(path) and os.path.basename(path) not in os.listdir(os.path.dirname(path)),
              f"{path} still exists, although its holder is dead")
    live.remove_files(contested)  # A waiter on a mount with `files` has created them.
    for i, name in enumerate(names):
        for j, way in enumerate(WAYS):
            live.check_way(way, name, i + j)
    live.wait_until_free()
    print(f"progress: {len(waiters)} waiters served and {len(names)} names locked in {len(WAYS)} ways, "
          f"with {len(minority)} of {len(cluster.nodes)} nodes down", flush=True)
