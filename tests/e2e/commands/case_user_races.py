#!/usr/bin/python3
"""`holdfast user` copes with a lost response and with concurrent changes, and lists the users at their limits."""
# seconds: 3
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

from cluster import check, equal, run_case, wait_for
from gate import Gate, send_all
from node_trust import identities
from released import wait_newest_level
from wire import Client, decode, one

ADMIN = 7  # Field of ClientFrame.


class AdminGate(Gate):
    """Holds the next administrative request.  The test then decides whether the node or the CLI receives anything."""

    holds_next = False
    held = None  # (link, frame)

    def forward(self, link, source, target, data):
        data = self.buffers.pop(source, b"") + data
        while len(data) >= 4 and len(data) >= (size := 4 + struct.unpack_from("<I", data)[0]):
            frame, data = data[:size], data[size:]
            if self.holds_next and source is link.client and ADMIN in decode(frame[4:]):
                self.holds_next, self.held = False, (link, frame)
            else:
                target.sendall(frame)
        self.buffers[source] = data


class Races:
    def __init__(self, t):
        self.c = t.cluster(1)
        node, self.gate, self.port = self.c.nodes[1], AdminGate(), t.free_port("127.0.0.1")
        self.gate.listen(node.client_port, self.port)
        node.start(options=["--listen", f"{node.raft_address},127.0.0.1:{self.port}"])
        self.c.wait_leader()
        wait_newest_level(self.c)

    def users(self):
        return {u["user"]: (u["passwords"], u["paths"]) for u in self.c.cli_json("user", "list")}

    def run(self, *commands):
        for command in commands:
            self.c.cli("user", *command.split())

    def race(self, command, *others, loses_response=False):
        """Run other commands after `command` has read the user.  With `loses_response`, its change is applied before
        them, and its connection then breaks.  Otherwise its change arrives after them."""
        self.gate.held, self.gate.holds_next = None, True
        with ThreadPoolExecutor(1) as pool:
            future = pool.submit(self.c.cli, "user", *command.split(), "--timeout", "60s", ok=False)
            link, frame = wait_for("the request", 60, lambda: self.gate.held)
            if loses_response:
                with Client("127.0.0.1", self.port) as direct:
                    direct.request(ADMIN, one(decode(frame[4:]), ADMIN))
            self.run(*others)
            if loses_response:
                link.client.shutdown(socket.SHUT_RDWR)
            else:
                send_all([(link.node, frame)])
            return future.result()


def late_changes_do_not_affect_a_new_user(r):
    r.run("add pay --path old")
    for command, status in ("rotate pay", 1), ("set pay --path old", 1), ("rotate pay --finish", 1), ("remove pay", 0):
        r.run("rotate pay")
        done = r.race(command, "remove pay", "add pay --path new")
        equal((done.returncode, r.users()), (status, {"pay": (1, ["new"])}), f"the result of a late '{command}'")
    equal((r.race("rotate pay", "remove pay").returncode, r.users()), (1, {}), "the result of a late rotation")


def rotation_and_set_keep_each_others_change(r):
    r.run("add pay --path a")
    equal((r.race("rotate pay", "set pay --path b").returncode, r.users()), (0, {"pay": (2, ["b"])}), "a late rotation")
    equal((r.race("set pay --path c", "rotate pay").returncode, r.users()), (0, {"pay": (3, ["c"])}), "a late set")
    equal(r.race("rotate pay --finish", "rotate pay").returncode, 1, "exit status of a late --finish")
    equal((r.race("remove pay", "rotate pay", "rotate pay --finish").returncode, r.users()), (0, {}), "a late removal")


def retried_changes_are_applied_once(r):
    results = {"add pay --path a": (1, ["a"]), "rotate pay": (2, ["a"]), "set pay --path b": (2, ["b"]),
               "rotate pay --finish": (1, ["b"]), "remove pay": None}
    for command, user in results.items():
        done = r.race(command, loses_response=True)
        equal((done.returncode, r.users().get("pay")), (0, user), f"the result of a retried '{command}'")
    done = r.race("add pay --path a", "remove pay", loses_response=True)
    equal((done.returncode, done.stdout, r.users()), (75, "", {}), "the result of an add that is retried too late")
    check("may have been applied" in done.stderr, f"the unknown outcome is not reported: {done.stderr}")


def largest_list_fits_in_a_response(r):
    paths = [f"{i:x}" * 124 for i in range(16)]
    with Client("127.0.0.1", r.port) as direct:
        for i in range(1000):
            identities(direct, action="add", name=f"user/{i:064}", key=f"{i:064x}", paths=paths)
    equal(r.users(), {f"{i:064}": (1, paths) for i in range(1000)}, "the users")
    done = r.c.cli("user", "add", "late", "--path", "a", ok=False)
    check(done.returncode == 1 and "limit of 1000" in done.stderr, f"the limit is not reported: {done.stderr}")


def main(t):
    r = Races(t)
    late_changes_do_not_affect_a_new_user(r)
    rotation_and_set_keep_each_others_change(r)
    retried_changes_are_applied_once(r)
    largest_list_fits_in_a_response(r)


if __name__ == "__main__":
    run_case(main)
