#!/usr/bin/python3
"""tests/chaos notices a system that breaks its promise: clocks that drift by far more than the allowance
of a lease, of the nodes (leases end early) and of a mount (it believes too long); two mounts
of clusters that know nothing of each other; and a break that does not wait for the job."""
# seconds: 65
# sanitized: no
import argparse
import fcntl
import os
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "lib"), os.path.join(HERE, "..", "linear")]
from cluster import check, run_case, wait_for  # noqa: E402
import faults  # noqa: E402
import history  # noqa: E402
import job_overlaps  # noqa: E402
import report  # noqa: E402
import rig  # noqa: E402

PPM = 350000  # More than a third.
SLOW_PPM = 900000  # A tenth of the speed: a busy machine has time enough to see it.
SLOW_STYLES = ("oexcl", "flock", "fcntl")


def options(**more):
    return argparse.Namespace(nodes=3, seed=1, ttl=900, session_ttl=2000, workers=18, http=2,
                              native=1, snapshot_entries=500, faults=[], **more)


def run(t, name, seconds, sabotage, **more):
    """What is wrong with the history of a run."""
    t.directory = os.path.join(t.directory, name)
    os.mkdir(t.directory)
    r = rig.Rig(t, options(**more))
    r.start()
    sabotage(r)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        r.tend()
        time.sleep(0.1)
    r.stop_clients()
    for m in r.c.mounts.values():
        m.unmount()
    for p in [n.process for n in r.c.nodes.values()] + [g.process for g in r.gateways]:
        p.end()
    r.network.close()
    t.directory = os.path.dirname(t.directory)
    _, wrong = report.judge(history.read(r.directory, 0.004))
    return wrong + job_overlaps.check_directory(r.directory)[1]


def noticed_in_time(t):
    """On a busy machine few locks may be taken in the first seconds, and no two at once."""
    return run(t, "fast", 20, fast_nodes)


def notices(what, wrong, *sentences):
    for s in sentences:
        check(any(s in line for line in wrong), f"{what}: no '{s}' in {len(wrong)} lines: {wrong[:5]}")
    print(f"{what}: noticed ({len(wrong)} lines)")


def fast_nodes(r):
    for n in r.c.nodes:
        r.clocks[f"node{n}"].set(0, PPM)


def break_now(r):
    """Break the jobs' locks until two jobs of each kind have overlapped."""
    def overlap():
        faults.BreakJobNow(r, r.rng).begin()
        wrong = "\n".join(job_overlaps.check_directory(r.directory)[1])
        return all(lock in wrong for lock in job_overlaps.LOCKS.values())

    wait_for("overlapping jobs", 120, overlap, 1)


def take(mount, style):
    """The descriptor of a lock that was free; None: another has it."""
    if style == "oexcl":
        return mount.try_acquire("slow-" + style)
    fd = os.open(mount.path("slow-" + style), os.O_CREAT | os.O_RDWR, 0o644)
    try:
        (fcntl.flock if style == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(fd)
        return None
    return fd


def acquire(r, client, mount, style):
    """As soon as it is free; returns the descriptor and the number of the operation."""
    ttl_ms = r.ttl_ms if style == "oexcl" else None
    n = r.events.invoke(client, "acquire", "slow-" + style, by=style, ttl_ms=ttl_ms)
    fd = wait_for(f"client {client} to lock by {style}", 20, lambda: take(mount, style))
    # By the same descriptor: to close another one would give an fcntl lock back.
    token = os.getxattr(fd, "user.holdfast.token").decode()
    r.events.answer(client, n, "ok", token=token)
    return fd, n


def slow_mount(r):
    """One that is cut off and has a slow clock believes in its locks when another has them already."""
    r.clocks["mount-a"].set(0, -SLOW_PPM)
    a, b = r.c.mounts["a"], r.c.mounts["b"]
    first = {style: acquire(r, "one", a, style) for style in SLOW_STYLES}
    for node in r.c.nodes.values():
        r.network.link(a.place, node.place, drop=1)
        r.network.link(node.place, a.place, drop=1)
    second = [acquire(r, "two", b, style)[0] for style in SLOW_STYLES]
    for style, (fd, n) in first.items():
        check_n = r.events.invoke("one", "check", "slow-" + style, by=style, of=n)
        os.fsync(fd)  # The daemon's own judgement.
        r.events.answer("one", check_n, "ok")
    r.clocks["mount-a"].set(0, 0)
    r.network.link(None, None)
    for fd in second + [fd for fd, _ in first.values()]:
        os.close(fd)


def two_clusters(t):
    """The workers of two mounts, whose locks have the same names, as one history."""
    directory = os.path.join(t.directory, "two")
    os.mkdir(directory)
    os.chmod(directory, 0o755)
    os.chmod(t.directory, 0o755)
    workers = []
    for i in (1, 2):
        c = t.cluster(0)
        c.add_node(i)
        c.start()
        mount = c.mount(f"x{i}", options="ttl=900ms,timeout=3s,allow_other")
        for k in range(2):
            os.mkdir(mount.path(f"oexcl{k}"))
            os.chmod(mount.path(f"oexcl{k}"), 0o777)
        for k in range(2):
            uid = 30000 + 10 * i + k
            workers.append(rig.Process(t, f"w{uid}", [
                t.program("linear_worker"), mount.dir, "oexcl", "2", "900", str(uid), str(uid),
                os.path.join(directory, f"w{uid}.hist")]))
    wait_for("500 lines in each worker's history", 120, lambda: all(
        os.path.exists(w.popen.args[-1]) and len(open(w.popen.args[-1]).readlines()) >= 500 for w in workers), 0.2)
    for w in workers:
        w.signal(signal.SIGTERM)
    for w in workers:
        w.wait(20)
    return report.judge(history.read(directory))[1]


def main(t):
    t.need_root()
    t.need_fuse()
    t.protects = True
    notices("nodes with fast clocks", noticed_in_time(t), "two holders", "NOT linearizable")
    notices("break --now", run(t, "break", 0, break_now, jobs=True),
            *(f"{lock}: two jobs" for lock in job_overlaps.LOCKS.values()))
    t.protects = False  # This process holds the locks that the slow mount loses.
    # In a lease its holder believes until his own deadline; without one as long as the mount says so.
    notices("a mount with a slow clock", run(t, "slow", 0, slow_mount),
            *(f"slow-{style}: NOT linearizable" for style in SLOW_STYLES),
            "slow-flock: two holders", "slow-fcntl: two holders")
    path = t.directory
    while path != "/tmp" and path != "/":
        os.chmod(path, os.stat(path).st_mode | 0o111)
        path = os.path.dirname(path)
    t.protects = True
    # Not by a token that was given to two: no two clusters give out the same.
    notices("two clusters", two_clusters(t), "two holders", "NOT linearizable")


if __name__ == "__main__":
    run_case(main)
