#!/usr/bin/python3
"""The mount refuses to start on a kernel that would grant flock or fcntl locks locally."""
# seconds: 2
# sanitized: no
import os
import subprocess

from cluster import check, equal, is_mounted, run_case, unmount

FUSE_POSIX_LOCKS = 1 << 1
FUSE_FLOCK_LOCKS = 1 << 10


def main(t):
    t.need_fuse()
    cluster = t.cluster(1).start()
    directory = os.path.join(t.directory, "locks")
    os.mkdir(directory)

    def mount(missing, *words):
        env = dict(os.environ, LD_PRELOAD=f"{t.build}/tests/e2e/init_flags.so", INIT_FLAGS_CLEAR=str(missing))
        argv = [t.program("mount.holdfast"), cluster.addresses(), directory, "-o", "timeout=60s,log=/dev/null", *words]
        return subprocess.run(argv, env=env, capture_output=True, text=True, timeout=120, check=False)

    for missing in (FUSE_POSIX_LOCKS, FUSE_FLOCK_LOCKS):
        for words in ((), ("--foreground",), ("-o", "bg")):
            done = mount(missing, *words)
            equal(done.returncode, 32, f"exit status without capability {missing}, with {words}")
            check("flock" in done.stderr, f"the error does not name the cause: {done.stderr}")
            check(not is_mounted(directory), "the refused mount is still attached")
    equal(mount(0).returncode, 0, "exit status with all capabilities")
    unmount(directory)


if __name__ == "__main__":
    run_case(main)
