"""What the cases about lost, restored and replaced data share."""
import errno
import fcntl
import os
import subprocess
import threading
import time

from cluster import boot_ns


def restore(node, source, *options, members=None):
    """Run holdfastd --restore with the options of the node's last start: the completed process."""
    argv = list(node.process.popen.args)
    if members is not None:
        while "--member" in argv:
            del argv[argv.index("--member"):argv.index("--member") + 2]
        for m in members:
            argv += ["--member", m]
    return subprocess.run([*argv, "--restore", source, *options], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=60, check=False)


def flock(mount, name):
    """An open file with the lock, or None if somebody has it."""
    fd = os.open(mount.path(name), os.O_CREAT | os.O_RDWR)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return fd
    except BlockingIOError:
        os.close(fd)
        return None


def told(fd):
    """Does its holder know that the lock is lost?"""
    try:
        os.fsync(fd)
        return False
    except OSError as e:
        if e.errno != errno.ESTALE:
            raise
        return True


class Believer(threading.Thread):
    """A holder who looks again and again whether the lock is still his."""

    def __init__(self, fd):
        super().__init__(daemon=True)
        self.fd = fd
        self.until_ns = 0  # When he last believed it.
        self.was_told = False
        self.start()

    def run(self):
        while True:
            now = boot_ns()
            if told(self.fd):
                self.was_told = True
                return
            self.until_ns = now
            time.sleep(0.01)
