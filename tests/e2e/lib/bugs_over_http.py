"""Programs for services.Service that misuse a gateway.  Each step yields how much has leaked or looped."""
import itertools
import socket
from pathlib import Path

from cluster import Failed, check, equal
from services import DAY_S, DESCRIPTORS, LONG_NOTE, long_name, loop

BATCH = 50
PATHS = 16  # Of one request.
DEPTH = 14  # The directories that fit between a user's directory and a lock.


def acquire_all(user, connection, names, status=(200,), **more):
    body = {"lock_ids": [user.name(name) for name in names], "owner_id": "buggy", "ttl": DAY_S, **more}
    return user.call(connection, "/locks/acquire-all", body, status)


def leak(user, amount, create):
    """Each call of create(connection, number) leaks `amount`."""
    connection = user.connect()
    for count in itertools.count(BATCH, BATCH):
        for number in range(count - BATCH, count):
            create(connection, number)
        yield count * amount


def repeat(user, n_calls, call):
    """Repeat call(connection) on 32 connections."""
    def make_call():
        connection = user.connect()
        return lambda: call(connection)

    yield from loop(32, n_calls, make_call)


def leases(user):
    """Acquire the largest leases, until the quota refuses one."""
    connection = user.connect()
    for count in range(0, 400000, PATHS):
        answer = acquire_all(user, connection, (long_name(count + i) for i in range(PATHS)), (200, 503), note=LONG_NOTE)
        if answer.status == 503 and answer.json["type"].endswith(":limit"):
            break
        check(answer.status == 200, f"lease {count}: {answer}")
    else:
        raise Failed("no quota has refused a lease")
    yield count


def queue(user, connection, names, wait_id, ticket):
    answer = acquire_all(user, connection, names, (409,), owner_id=f"{wait_id}-{ticket}", wait_id=wait_id,
                         ticket=ticket, wait_ttl=3600, note=LONG_NOTE)
    check(answer.json.get("queued"), f"the request is not queued: {answer}")


def waiters(user):
    """Add waiters to one wait lease, for locks that are never released."""
    names = [long_name(i) for i in range(PATHS)]
    acquire_all(user, user.connect(), names)
    yield from leak(user, PATHS, lambda connection, number: queue(user, connection, names, "only-wait", number + 1))


def directories(user):
    yield from leak(user, PATHS * DEPTH, lambda connection, number: acquire_all(
        user, connection, (f"{number}-{i}/{'d/' * (DEPTH - 1)}job" for i in range(PATHS))))


def sessions(user):
    """Create a wait lease for each task, and never poll it."""
    acquire_all(user, user.connect(), ["stuck"])
    yield from leak(user, 1, lambda connection, number: queue(user, connection, ["stuck"], f"wait-id-{number:08}", 1))


def watches(user):
    """Open event streams, until the gateway refuses one."""
    streams = []
    for number in range(DESCRIPTORS):
        response = user.send(user.connect(), f"/locks/{user.name(f'watched{number}')}/events")
        if response.status != 200:
            break
        streams.append(response)
    check(streams and response.status in (429, 503), f"stream {len(streams)}: status {response.status}")
    yield len(streams)


def connections(user):
    """Open a connection for each request, and close none.  The gateway has to close the older ones."""
    leaked = []
    for _ in range(DESCRIPTORS + BATCH):
        leaked.append(user.connect())
        user.call(leaked[-1], "/locks/crowd/0")
    equal(leaked[0].sock.recv(1), b"", "input on the oldest connection")
    yield len(leaked)


def retries(user):
    body = {"lock_id": "crowd/0", "owner_id": "buggy", "ttl": 30}
    yield from repeat(user, 1000, lambda connection: user.call(connection, "/locks/acquire", body, (409,)))


def listings(user):
    yield from repeat(user, 50, lambda connection: user.call(connection, "/locks?prefix=crowd/&limit=1000"))


def history(user):
    yield from repeat(user, 50, lambda connection: user.call(connection, "/history?path=crowd&limit=1000"))


def wrong_passwords(user):
    """Log in with an outdated password, also after the gateway has begun to limit the address."""
    yield from repeat(user, 1000, lambda connection: user.call(connection, "/locks/crowd/0", status=(401, 429),
                                                               password="an-outdated-password"))


def stops_reading(user):
    """Continue to work, but no longer read the event streams, until the gateway closes them."""
    def open_stream():
        connection = user.connect()
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        return user.send(connection, f"/events?prefix={user.directory}/")

    streams = [open_stream() for _ in range(4)]
    buffered = int(Path("/proc/sys/net/ipv4/tcp_wmem").read_text().split()[2]) + (1 << 20)
    directory, connection = "/".join(map(long_name, range(3))), user.connect()
    for number in range(buffered // (PATHS * (len(directory) + len(LONG_NOTE)))):
        acquire_all(user, connection, (f"{directory}/{number}-{i}" for i in range(PATHS)), note=LONG_NOTE)
    while streams[0].fp.read1(1 << 20):  # Times out if the stream is still open.
        pass
    yield len(streams)
