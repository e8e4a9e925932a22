#!/usr/bin/python3
"""A restarted mount resumes from the descriptors that the service manager stored.  If it cannot, it asks the manager to
drop them.  Otherwise every later start would receive them again, and users of the mount would hang."""
# seconds: 5
import array
import os
import signal
import socket
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, expect_errno, run_case  # noqa: E402
from errno import ECONNABORTED, ENOTCONN  # noqa: E402

# Passes descriptors starting at 3, as systemd does.
START = """
import os, sys
names, *fds = sys.argv[1].split(" ")
for to, fd in enumerate(map(int, fds), 3):
    os.dup2(fd, to)
    os.close(fd)  # A second descriptor of /dev/fuse would keep the connection alive during the unmount.
os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(fds)), LISTEN_FDNAMES=names)
os.execv(sys.argv[2], sys.argv[2:])
"""


class Manager:
    """A mock of systemd's interface to a service."""

    def __init__(self, t, argv):
        self.argv = argv
        self.log = t.directory + "/mount.log"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(t.directory + "/notify")
        self.socket.settimeout(60)
        self.kept = {}
        self.process = None

    def start(self, *more):
        # Avoid collisions with the target descriptor numbers.
        fds = [os.dup2(fd, 50 + i) for i, fd in enumerate(self.kept.values())]
        argv = [sys.executable, "-c", START, " ".join([":".join(self.kept), *map(str, fds)]), *self.argv, *more]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(argv, pass_fds=fds, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                            env=dict(os.environ, NOTIFY_SOCKET=self.socket.getsockname()))
        for fd in fds:
            os.close(fd)

    def hear(self):
        """Receive one message and return its first word."""
        size = array.array("i", [0]).itemsize
        text, control, _, _ = self.socket.recvmsg(4096, socket.CMSG_SPACE(size))
        fields = dict(line.split("=", 1) for line in text.decode().split("\n"))
        if "FDSTORE" in fields:
            self.kept[fields["FDNAME"]] = array.array("i", control[0][2])[0]
        elif "FDSTOREREMOVE" in fields:
            os.close(self.kept.pop(fields["FDNAME"]))
        return next(iter(fields))

    def hear_until(self, done):
        while not done(self.hear()):
            pass

    def stop_for_a_restart(self):
        self.process.send_signal(signal.SIGUSR1)
        self.hear_until(lambda _: len(self.kept) == 2)
        self.process.terminate()
        equal(self.process.wait(60), 0, "its exit status")


def read(directory, name, field):
    with open(os.path.join(directory, name), encoding="utf-8") as f:
        return dict(line.rstrip("\n").split("=", 1) for line in f)[field]


def main(t):
    t.need_root()
    t.need_fuse()
    directory = t.directory + "/mnt"
    os.mkdir(directory)
    options = f"data={t.directory}/data,ttl=10m,timeout=60s,session_ttl=10m"
    manager = Manager(t, [t.program("mount.holdfast"), "local", directory, "-f", "-o", options])
    try:
        manager.start()
        manager.hear_until("READY".__eq__)
        # Keep no file open: a forked child would close it, and block on a mount whose descriptor it also holds.
        os.close(os.open(directory + "/x", os.O_CREAT | os.O_EXCL | os.O_RDWR))
        token = read(directory, "x", "token")
        manager.stop_for_a_restart()
        manager.start()
        manager.hear_until(lambda _: not manager.kept)
        equal(read(directory, ".holdfast/status", "restarts"), "1", "restarts")
        equal(read(directory, "x", "token"), token, "the lock's token")

        manager.stop_for_a_restart()
        manager.start("-o", "log=/proc/none/log")
        manager.hear_until(lambda _: not manager.kept)
        check(manager.process.wait(60) != 0, "a log that can't be written")
        expect_errno((ENOTCONN, ECONNABORTED), lambda: os.listdir(directory), "a look at the mount")

        manager.start()
        manager.hear_until("READY".__eq__)
        manager.stop_for_a_restart()
        with open(f"/proc/self/fd/{manager.kept['holdfast-state']}", "r+b", buffering=0) as state:
            state.write(b"nonsense")
        manager.start()
        manager.hear_until(lambda _: not manager.kept)
        check(manager.process.wait(60) != 0, "a state that can't be read")

        manager.start()
        manager.hear_until("READY".__eq__)
        equal(read(directory, ".holdfast/status", "restarts"), "0", "restarts")
        manager.process.terminate()
        equal(manager.process.wait(60), 0, "its exit status")
    finally:
        manager.process.kill()
        manager.process.wait(60)


if __name__ == "__main__":
    run_case(main)
