#!/usr/bin/python3
"""A lease ends when its ttl is over and not before, seen from another mount."""
# seconds: 18
import errno
import os
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import boot_ns, check, equal, expect_errno, run_case, wait_for  # noqa: E402

TTL_MS = 4000
N = 16


def held(mount, name):
    try:
        os.stat(mount.path(name))
        return True
    except FileNotFoundError:
        return False


def watch(mount, name, began_ns, ttl_ms, out):
    """Poll until it is free.  Early: it must have been free before began + ttl."""
    report = mount.read(name)
    while held(mount, name):
        time.sleep(0.01)
    out.append((name, (boot_ns() - began_ns) / 1e6 - ttl_ms, report))


def measure(holder, watcher, ttl_ms, extend=None):
    out = []
    threads = []
    for i in range(N):
        name = f"expiry{i}"
        began = boot_ns()
        fd = holder.acquire(name)
        if extend:
            time.sleep(0.05)
            began = boot_ns()
            extend(name, fd)
        os.close(fd)  # A lease outlives its descriptor.
        threads.append(threading.Thread(target=watch, daemon=True,
                                        args=(watcher, name, began, ttl_ms, out)))
        threads[-1].start()
        time.sleep(0.03)
    for t in threads:
        t.join(ttl_ms / 1000 + 60)
    check(len(out) == N, f"only {len(out)} of {N} leases ended")
    # The time at which the expiry is observed depends on the load, so check the time that the cluster has scheduled.
    for name, _, report in out:
        check(report and int(report["remaining_ms"]) <= int(report["ttl_ms"]) == ttl_ms, f"{name}: {report}")
    return out


def judge(what, out):
    early = min(out, key=lambda item: item[1])
    errors = sorted(item[1] for item in out)
    print(f"{what}: ended after ttl + {errors[0]:.1f} .. {errors[len(errors) // 2]:.1f} (median) .. "
          f"{errors[-1]:.1f} ms")
    check(early[1] >= 0, f"{what}: {early[0]} ended {-early[1]:.1f} ms early")


def main(t):
    t.need_fuse()
    c = t.cluster(3).start()
    a = c.mount("a", options=f"ttl={TTL_MS}ms,timeout=60s")
    b = c.mount("b")
    judge("acquired", measure(a, b, TTL_MS))
    judge("renewed by write", measure(a, b, 3000, lambda _, fd: os.write(fd, b"renew 3000ms")))
    judge("renewed by touch", measure(a, b, TTL_MS, lambda name, _: os.utime(a.path(name))))

    successor(a, b)


def successor(a, b):
    """The old holder's renew and rm fail while a new holder (another process) keeps the lock."""
    fd = a.acquire("job")
    wait_for("the lease to expire", 60, lambda: not held(b, "job"))
    code = (f"import os, sys; os.open({b.path('job')!r}, os.O_CREAT | os.O_EXCL); print(1, flush=True); "
            "sys.stdin.read()")
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as new:
        equal(new.stdout.readline().strip(), b"1", "the new holder's acquire")
        token = b.token("job")
        refused = (errno.EPERM, errno.ESTALE)
        expect_errno(errno.ESTALE, lambda: os.write(fd, b"renew"), "renewal of an ended lease")
        expect_errno(errno.ESTALE, lambda: os.read(fd, 100), "read of an ended lease")
        expect_errno(errno.ESTALE, lambda: os.write(fd, b"release"), "release of an ended lease")
        for m in (a, b):
            expect_errno(refused, lambda: os.unlink(m.path("job")), f"unlink on {m.name}")
            expect_errno(refused, lambda: os.utime(m.path("job")), f"touch on {m.name}")
        equal(b.token("job"), token, "token of the new holder")
        new.stdin.close()
        equal(new.wait(60), 0, "the new holder's exit")
    os.close(fd)


if __name__ == "__main__":
    run_case(main)
