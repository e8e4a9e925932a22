"""Starts and restarts a mount as systemd does, with a notification socket and a descriptor store."""
import array
import os
import signal
import socket
import subprocess
import sys

from cluster import equal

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

    def receive(self):
        """Receive one message and return its first word."""
        size = array.array("i", [0]).itemsize
        text, control, _, _ = self.socket.recvmsg(4096, socket.CMSG_SPACE(size))
        fields = dict(line.split("=", 1) for line in text.decode().split("\n"))
        if "FDSTORE" in fields:
            self.kept[fields["FDNAME"]] = array.array("i", control[0][2])[0]
        elif "FDSTOREREMOVE" in fields:
            os.close(self.kept.pop(fields["FDNAME"]))
        return next(iter(fields))

    def receive_until(self, done):
        while not done(self.receive()):
            pass

    def stop_for_a_restart(self):
        self.process.send_signal(signal.SIGUSR1)
        self.receive_until(lambda _: len(self.kept) == 2 + ("--config" in self.argv))
        self.process.terminate()
        equal(self.process.wait(60), 0, "the exit status of the mount")
