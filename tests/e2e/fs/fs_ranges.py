"""One process holds many byte ranges: their cost is linear, and they survive a daemon restart."""
import contextlib
import fcntl
import os
import struct
import tempfile

from daemon_crash import kill
from mountlib import Mount, Node, fails, in_child, read_files
from seed import rng

# seconds: 15
FLOCK = "hhqqi"  # struct flock


def cpu_ns(pid):
    """Return the CPU time of the main thread of a process."""
    (text,) = read_files(f"/proc/{pid}/schedstat").values()
    return int(text.split()[0])


def check_modes(path, modes):
    """Check the mode of each byte from another process."""
    def check():
        fd = os.open(path, os.O_CREAT | os.O_RDWR)
        for offset, mode in enumerate(modes):
            found = fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack(FLOCK, fcntl.F_WRLCK, os.SEEK_SET, offset, 1, 0))
            assert struct.unpack(FLOCK, found)[0] == mode, f"wrong mode at byte {offset}"

    in_child(check)


def test_ranges_survive_restarts(m):
    """The daemon skips a request that its own state already satisfies, so a wrong restore shows in the cluster."""
    random = rng("ranges")
    path = m.path("restarts")
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    modes = [fcntl.F_UNLCK] * 400

    def lock(mode, start, length):
        fcntl.fcntl(fd, fcntl.F_SETLK, struct.pack(FLOCK, mode, os.SEEK_SET, start, length, 0))
        modes[start:start + length] = [mode] * length

    # The number of ranges rises above and falls below the limit of the locker's own record.
    for keep in (400, 20, 400, 0, 400):
        for _ in range(300):
            lock(random.choice((fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK)), random.randrange(397),
                 random.randint(1, 3))
        if keep < len(modes):
            lock(fcntl.F_UNLCK, keep, len(modes) - keep)
        kill(m)
        kill(m)
        os.fsync(fd)  # Fails with ESTALE if the locks were lost.
        check_modes(path, modes)
        for offset, mode in enumerate(list(modes)):
            lock(fcntl.F_RDLCK if mode == fcntl.F_UNLCK else fcntl.F_UNLCK, offset, 1)
        check_modes(path, modes)
    os.close(fd)
    kill(m)
    check_modes(path, [fcntl.F_UNLCK] * len(modes))


def test_cost_is_independent_of_held_ranges(m):
    few, many = (os.open(m.path(name), os.O_CREAT | os.O_RDWR) for name in ("few", "many"))
    for i in range(10000):
        fcntl.lockf(many, fcntl.LOCK_EX, 1, 4 * i)
    cost = {few: 0, many: 0}
    for fd in (few, many) * 5:  # Alternating exposes both files to the same machine load.
        before = cpu_ns(m.daemon())
        for i in range(100):
            fcntl.lockf(fd, fcntl.LOCK_EX, 1, 400 * i + 2)
            fcntl.lockf(fd, fcntl.LOCK_UN, 1, 400 * i + 2)
        cost[fd] += cpu_ns(m.daemon()) - before
    assert cost[many] < 3 * cost[few], f"{cost[many]} ns with 10000 ranges, {cost[few]} ns with none"
    os.close(few)
    os.close(many)


@contextlib.contextmanager
def running_node():
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base, contextlib.closing(Node(base)) as node:
        node.wait_ready()
        yield node


def test_cost_of_conflicts_is_independent_of_held_ranges(_):
    """The node finds a conflicting range without visiting the others."""
    with running_node() as node, Mount("", node.address) as m:
        sizes = {"few": 20, "many": 20000}
        fds = {name: os.open(m.path(name), os.O_CREAT | os.O_RDWR) for name in sizes}
        for name, n in sizes.items():
            for i in range(n):
                fcntl.lockf(fds[name], fcntl.LOCK_EX, 1, 2 * i)

        def conflict(name):
            fd = os.open(m.path(name), os.O_RDWR)
            last = struct.pack(FLOCK, fcntl.F_WRLCK, os.SEEK_SET, 2 * (sizes[name] - 1), 1, 0)
            for _ in range(100):
                assert struct.unpack(FLOCK, fcntl.fcntl(fd, fcntl.F_GETLK, last))[0] == fcntl.F_WRLCK
                with fails("EAGAIN"):
                    fcntl.fcntl(fd, fcntl.F_SETLK, last)

        cost = dict.fromkeys(sizes, 0)
        for name in (*sizes,) * 5:
            before = cpu_ns(node.process.pid)
            in_child(lambda: conflict(name))
            cost[name] += cpu_ns(node.process.pid) - before
        assert cost["many"] < 2 * cost["few"], f"CPU time of the node in ns: {cost}"
        for fd in fds.values():
            os.close(fd)
