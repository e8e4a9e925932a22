#!/usr/bin/python3
"""A restarted mount resumes from the descriptors that the service manager stored.  If it cannot, it asks the manager to
drop them.  Otherwise every later start would receive them again, and users of the mount would hang."""
# seconds: 5
import os

from cluster import check, equal, expect_errno, run_case
from errno import ECONNABORTED, ENOTCONN
from service_manager import Manager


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
        manager.receive_until("READY".__eq__)
        # Keep no file open: a forked child would close it, and block on a mount whose descriptor it also holds.
        os.close(os.open(directory + "/x", os.O_CREAT | os.O_EXCL | os.O_RDWR))
        token = read(directory, "x", "token")
        manager.stop_for_a_restart()
        manager.start()
        manager.receive_until(lambda _: not manager.kept)
        equal(read(directory, ".holdfast/status", "restarts"), "1", "restarts")
        equal(read(directory, "x", "token"), token, "the lock's token")

        manager.stop_for_a_restart()
        manager.start("-o", "log=/proc/none/log")
        manager.receive_until(lambda _: not manager.kept)
        check(manager.process.wait(60) != 0, "a log that can't be written")
        expect_errno((ENOTCONN, ECONNABORTED), lambda: os.listdir(directory), "a look at the mount")

        manager.start()
        manager.receive_until("READY".__eq__)
        manager.stop_for_a_restart()
        with open(f"/proc/self/fd/{manager.kept['holdfast-state']}", "r+b", buffering=0) as state:
            state.write(b"nonsense")
        manager.start()
        manager.receive_until(lambda _: not manager.kept)
        check(manager.process.wait(60) != 0, "a state that can't be read")

        manager.start()
        manager.receive_until("READY".__eq__)
        equal(read(directory, ".holdfast/status", "restarts"), "0", "restarts")
        manager.process.terminate()
        equal(manager.process.wait(60), 0, "its exit status")
    finally:
        manager.process.kill()
        manager.process.wait(60)


if __name__ == "__main__":
    run_case(main)
