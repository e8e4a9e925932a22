"""The column of tools/bench/neighbors.py in which both users log in to etcd, and use its gRPC API."""
import base64
import contextlib
import http.client
import json
import os
from collections.abc import Callable, Iterator
from typing import Any

import grpc  # type: ignore[import]
from etcd3.etcdrpc import rpc_pb2 as pb, rpc_pb2_grpc as rpc  # type: ignore[import]

import peers_services as services
from neighbors_bench.frame import (BACKLOG_NAMES, CULPRIT, FILE_BYTES, HEALTHY, HELD, HELD_NAMES, LEAKS_PER_S, N_HELD,
                                   TIMEOUT_S, TTL_S, Bug, Interface, Refused, Steps, User)
from stalls_bench.wire import lib, wire

PASSWORD = "correct"
REFUSALS = (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
BUSY = f"{CULPRIT.name}/busy"
ALL_KEYS: dict[str, object] = {"key": b"\0", "range_end": b"\0"}
PUTS_PER_TXN = 100  # etcd accepts 128.

Members = list[str]  # Client addresses, with the leader first.


def prefix(name: str) -> dict[str, bytes]:
    return {"key": f"{name}/".encode(), "range_end": f"{name}0".encode()}


def post(members: Members, path: str, token: str = "", **body: object) -> Any:
    """Call the JSON API.  The main process must not use gRPC, because it forks the users' processes."""
    with contextlib.closing(http.client.HTTPConnection(members[0], timeout=60)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(body, default=lambda raw: base64.b64encode(raw).decode()),
                           {"Authorization": token} if token else {})
        response = connection.getresponse()
        text = response.read()
    lib.equal(response.status, 200, f"the status of etcd's {path}, with the response {text[:300]!r}")
    return json.loads(text)


def put_as_root(members: Members, names: list[str]) -> None:
    token = post(members, "auth/authenticate", name="root", password=PASSWORD)["token"]
    for first in range(0, len(names), PUTS_PER_TXN):
        post(members, "kv/txn", token, success=[{"request_put": {"key": name.encode(), "value": b"owner"}}
                                                for name in names[first:first + PUTS_PER_TXN]])


def start(test: Any, endings: services.Endings) -> Members:
    os.environ["ETCD_BCRYPT_COST"] = "4"  # The minimum, which makes wrong passwords as cheap for etcd as possible.
    members = services.etcd(test, "", endings).targets
    for name in ("root", HEALTHY.name, CULPRIT.name):
        post(members, "auth/user/add", name=name, password=PASSWORD)
        post(members, "auth/role/add", name=name)
        post(members, "auth/role/grant", name=name, perm=dict(ALL_KEYS, permType="READWRITE"))
        post(members, "auth/user/grant", user=name, role=name)
    post(members, "auth/enable")
    put_as_root(members, HELD_NAMES)
    return members


@contextlib.contextmanager
def refusable() -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        raise (Refused if error.code() in REFUSALS else lib.Failed)(error.details()) from error


def connect(member: str) -> Any:
    # Without the first option, all channels to one address share a connection.
    return grpc.insecure_channel(member, [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)])


class Client:
    """A user's connection to one member, with a lease.  Threads share it, as those of an etcd client do."""

    def __init__(self, member: str, user: User) -> None:
        self.channel = connect(member)
        self.kv, self.leases = rpc.KVStub(self.channel), rpc.LeaseStub(self.channel)
        self.watches, self.auth = rpc.WatchStub(self.channel), rpc.AuthStub(self.channel)
        self.login = [("token", self.authenticate(user, PASSWORD))]
        self.lease = self.grant()

    def authenticate(self, user: User, password: str) -> str:
        return str(self.auth.Authenticate(pb.AuthenticateRequest(name=user.name, password=password), TIMEOUT_S).token)

    def call(self, method: Any, request: Any) -> Any:
        with refusable():
            return method(request, TIMEOUT_S, self.login)

    def grant(self) -> int:
        return int(self.call(self.leases.LeaseGrant, pb.LeaseGrantRequest(TTL=TTL_S)).ID)

    def acquire(self, name: str, lease: int, is_free: bool = True) -> None:
        key = name.encode()
        request = pb.TxnRequest(compare=[pb.Compare(target=pb.Compare.CREATE, key=key, create_revision=0)],
                                success=[pb.RequestOp(request_put=pb.PutRequest(key=key, lease=lease))])
        lib.equal(self.call(self.kv.Txn, request).succeeded, is_free, f"the success of locking {name}")

    def watch(self, **fields: object) -> Any:
        request = pb.WatchRequest(create_request=pb.WatchCreateRequest(**fields))
        with refusable():
            stream = self.watches.Watch(iter([request]), metadata=self.login)
            response = next(stream)
        lib.check(response.created and not response.canceled, f"etcd rejects a watch: {response.cancel_reason}")
        return stream


def culprit(members: Members) -> Callable[[int], Client]:
    """Return the culprit's client for each step.  The steps are spread over all members."""
    clients = [Client(member, CULPRIT) for member in members]
    return lambda i: clients[i % len(clients)]


def cycle(members: Members) -> Callable[[], None]:
    def run() -> None:
        client.acquire(name, client.lease)
        lib.equal(client.call(client.kv.DeleteRange, pb.DeleteRangeRequest(key=name.encode())).deleted, 1,
                  "the number of released locks")

    client, name = Client(members[0], HEALTHY), f"{HEALTHY.name}/lock"
    return run


def leases(members: Members) -> Steps:
    client = culprit(members)
    yield lambda i: client(i).acquire(f"{CULPRIT.name}/{i}", client(i).lease)


def waiters(members: Members) -> Steps:
    def step(i: int) -> None:
        # python-etcd3 lacks the lock service.  A LockRequest has the name and the lease, which identifies the waiter.
        request = wire.field(1, BUSY) + wire.field(2, client(i).grant())
        leaked.append(client(i).channel.unary_unary("/v3lockpb.Lock/Lock").future(request, metadata=client(i).login))

    client = culprit(members)
    leaked: list[Any] = []
    yield step
    queue = client(0).call(client(0).kv.Range, pb.RangeRequest(**prefix(BUSY), count_only=True))
    lib.check(queue.count > 1 and not all(call.done() for call in leaked), "the busy lock has no waiters")


def files(members: Members) -> Steps:
    client, value = culprit(members), b"x" * FILE_BYTES
    yield lambda i: client(i).call(client(i).kv.Put, pb.PutRequest(key=f"{CULPRIT.name}/{i}".encode(), value=value))


def sessions(members: Members) -> Steps:
    client = culprit(members)
    yield lambda i: client(i).acquire(f"{CULPRIT.name}/{i}", client(i).grant())


def watches(members: Members) -> Steps:
    client, leaked = culprit(members), []
    yield lambda i: leaked.append(client(i).watch(key=f"{HELD}/{i % N_HELD}".encode()))


def connections(members: Members) -> Steps:
    def step(i: int) -> None:
        leaked.append(channel := connect(members[i % len(members)]))
        client(i).call(rpc.KVStub(channel).Range, pb.RangeRequest(key=f"{HELD}/0".encode()))

    client = culprit(members)
    leaked: list[Any] = []
    yield step


def retries(members: Members) -> Steps:
    client = culprit(members)
    client(0).acquire(BUSY, client(0).lease)
    yield lambda i: client(i).acquire(BUSY, client(i).lease, is_free=False)


def listings(members: Members) -> Steps:
    client, request = culprit(members), pb.RangeRequest(**prefix(HELD))
    yield lambda i: lib.equal(len(client(i).call(client(i).kv.Range, request).kvs), N_HELD, "the number of listed keys")


def history(members: Members) -> Steps:
    def step(i: int) -> None:
        stream = client(i).watch(**prefix(HELD), start_revision=1)
        lib.equal(len(next(stream).events), N_HELD, "the number of past events")
        stream.cancel()

    client = culprit(members)
    yield refusable()(step)


def passwords(members: Members) -> Steps:
    def step(i: int) -> None:
        try:
            client(i).authenticate(CULPRIT, PASSWORD[::-1])
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.INVALID_ARGUMENT:
                raise
        else:
            raise lib.Failed("etcd has accepted a wrong password")

    client = culprit(members)
    yield refusable()(step)


def reading(members: Members) -> Steps:
    client, readers = culprit(members), []
    yield lambda i: readers.append(client(i).watch(**ALL_KEYS))
    lib.check(next(readers[0]).events, "the reader has no unread events")


INTERFACE = Interface(f"etcd {services.etcd_version()}", start, cycle, {
    **{steps.__name__: Bug(steps, LEAKS_PER_S) for steps in (leases, waiters, files, sessions, watches, connections)},
    **{steps.__name__: Bug(steps) for steps in (retries, listings, history, passwords)},
    "reading": Bug(reading, backlog=lambda members: put_as_root(members, BACKLOG_NAMES))})
