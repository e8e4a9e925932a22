"""Lock through wait directories.  A `host` is a two_hosts.Host, which closes its descriptors after the test."""
import errno
import fcntl
import os
import select

from cluster import wait_for
from progress import in_background
from two_hosts import Host


def wait_name(name, form="forever"):
    directory, base = os.path.split(name)
    return os.path.join(directory, ".wait=" + form, base)


def take(host, name, form="forever", flags=os.O_RDWR):
    return host.open(wait_name(name, form), flags)


def take_by_flock(host, name):
    fd = host.open(name, os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def probe(host, name, form="0"):
    """Acquire and release a lock.  Return "ok", or the name of the errno."""
    try:
        host.close(take(host, name, form))
    except OSError as e:
        return errno.errorcode[e.errno]
    return "ok"


def token_of(fd):
    return int(os.pread(fd, 64, 0))


def poll(fd, events=0, seconds=0):
    poller = select.poll()
    poller.register(fd, events)
    return dict(poller.poll(seconds * 1000)).get(fd, 0)


def n_waiters(host, name):
    return int(host.report(name).get("waiters", 0))


def queue(host, name, *args, call=take):
    """Run call(host, name, *args) in a thread.  Return its future when the cluster has queued the request."""
    before = n_waiters(host, name)
    future = in_background(call, host, name, *args)
    wait_for(f"a waiter for {name}", 60, lambda: future.done() or n_waiters(host, name) > before)
    assert not future.done(), f"the call did not wait: {future.exception()!r}"
    return future


def new_hosts(directory, *mounts):
    """Create a directory, and return each mount's view of it."""
    hosts = [Host(mount, directory) for mount in mounts]
    hosts[0].mkdir("")
    return hosts


def pairs(race):
    """Yield two views of a new directory twice: through different mounts, and then both through the gated mount."""
    for side in 1, 0:
        hosts = race.hosts()
        yield hosts[0], hosts[side]


class Contended:
    """A lock that is held on the first host, with a waiter on each further host."""

    def __init__(self, name, host, *waiting_hosts):
        self.name, self.host = name, host
        self.fd = take(host, name)
        self.token = token_of(self.fd)
        self.waiters = [(other, queue(other, name)) for other in waiting_hosts]

    def check_held(self):
        os.fsync(self.fd)
        assert token_of(self.fd) == self.token == int(self.host.report(self.name)["token"])
        assert probe(self.host, self.name) == "EAGAIN"
        assert not any(future.done() for _, future in self.waiters), self.waiters

    def finish(self):
        """Release the lock, and check that the waiters acquire it one at a time, in order of arrival."""
        self.check_held()
        self.host.close(self.fd)
        while self.waiters:
            self.host, future = self.waiters.pop(0)
            self.fd = future.result(60)
            previous, self.token = self.token, token_of(self.fd)
            assert self.token > previous
            self.check_held()
            self.host.close(self.fd)
        self.host.wait_free(self.name)
