"""One read serves both LOOKUPs of a cached name that has become free, and no later call.

See fs/report/cache/absent_name.h."""
import fcntl
import os
import time
import unittest

from blocking_calls import Call, start_until_locked_out
from cluster import wait_for
from free_names import CALLS, create
from gate import gated, send_all
from inotify import DELETE_SELF, Inotify
from lock_files import open_lock
from mountlib import take
from races import attempt, check_all, syscall

OPTIONS = None
MS_REMOUNT = 32
# With dirwatch, the mount leaves a closed name in the kernel's cache for longer than 50 ms.
KEEPS_NAMES = "dircache=1h,dirwatch"
# The mount reads again if a thread is delayed for 250 ms between its LOOKUPs, so a count is the lowest of several.
ROUNDS = range(5)


def cache(m, name, inotify=None):
    """Leave a free name in the kernel's cache."""
    fd = open_lock(m, name)
    if inotify:
        inotify.watch(f"/proc/self/fd/{fd}", DELETE_SELF)
    for operation in fcntl.LOCK_EX, fcntl.LOCK_UN:  # Otherwise the close stores a file.
        fcntl.flock(fd, operation)
    os.close(fd)
    os.stat(m.path(".holdfast", "status"))  # The mount reads this request after the RELEASE.


def start_paused(m, gate, call, name):
    """Start a call in a thread.  Return the thread when the gate holds its read of the name."""
    n_paused = len(gate.paused)
    gate.pause_queries(name)
    caller = Call(call, m.path(name))
    wait_for(lambda: len(gate.paused) > n_paused or not caller.is_alive())
    return caller


def during_create(m, gate, call, name, other):
    """Create `other` during the call's first read, if the kernel allows that.  Return the call's result."""
    caller = start_paused(m, gate, call, name)
    creator = start_until_locked_out(create, m.path(other))
    gate.resume()
    creator.returned()
    return caller.returned()


def stat(path):
    return attempt(os.stat, path)


def need_unlocked_opens(m, gate):
    """Before Linux 6.12, an open with O_CREAT locks the directory for both of its LOOKUPs."""
    for i in ROUNDS:
        cache(m, f"trial{i}")
        caller = start_paused(m, gate, create, f"trial{i}")
        creator = start_until_locked_out(create, m.path(f"trial{i}-other"))
        has_created = not creator.is_alive()
        gate.resume()
        caller.returned(), creator.returned()
        if has_created:
            return
    raise unittest.SkipTest("the kernel locks the directory before an open revalidates its name")


def n_reads_during_create(m, gate, call, name):
    cache(m, name)
    gate.queried.clear()
    during_create(m, gate, call, name, name[:-1] + "-")
    return gate.queried.count(name)


def test_stat_needs_one_read_for_a_name_of_any_length():
    with gated(KEEPS_NAMES) as (m, _, gate):
        deep = "d" * 200
        os.mkdir(m.path(deep))
        for prefix in "job", f"{deep}/{'n' * 253}":
            assert min(n_reads_during_create(m, gate, stat, f"{prefix}{i}x") for i in ROUNDS) == 1, prefix


def test_open_needs_one_read():
    with gated(KEEPS_NAMES) as (m, _, gate):
        need_unlocked_opens(m, gate)
        assert min(n_reads_during_create(m, gate, create, f"job{i}x") for i in ROUNDS) == 1


def test_second_lookup_reads_again_without_a_create_in_its_directory():
    with gated(KEEPS_NAMES) as (m, _, gate):
        os.mkdir(m.path("d"))
        create(m.path("earlier"))
        cache(m, "job")
        gate.queried.clear()
        assert during_create(m, gate, stat, "job", "d/other") == "ENOENT"
        assert gate.queried.count("job") == 2


def run_together(m, gate, call, names):
    """Let the first reads of several calls get their responses together.  Return the results and the count of reads."""
    for name in names:
        cache(m, name)
    gate.queried.clear()
    gate.pause_replies()
    callers = [Call(attempt, call, m.path(name)) for name in names]
    wait_for(lambda: all(name in gate.queried for name in names) and len(gate.paused_replies) >= len(names))
    time.sleep(0.15)  # After a slow read, the mount waits longer for a CREATE.
    gate.resume()
    return {caller.returned() for caller in callers}, sum(map(gate.queried.count, names))


def test_concurrent_opens_share_one_second_read():
    with gated(KEEPS_NAMES) as (m, _, gate):
        need_unlocked_opens(m, gate)
        runs = [run_together(m, gate, create, [f"job{i}-{k}" for k in range(8)]) for i in ROUNDS]
        assert all(results == {"ok"} for results, _ in runs) and min(n for _, n in runs) == 8 + 1, runs


def test_concurrent_stats_return_although_no_create_follows():
    with gated(KEEPS_NAMES) as (m, _, gate):
        assert run_together(m, gate, os.stat, [f"job{k}" for k in range(8)]) == ({"ENOENT"}, 2 * 8)


def test_each_call_has_its_result_and_the_next_one_sees_a_remote_lease():
    def check(state, kind):
        def call_and_stat(path):
            result = attempt(CALLS[kind].function, path)
            if result == "ENOENT":
                take(other.path(name))
            return result, attempt(os.lstat, path)

        name = f"{state}-{kind}"
        with Inotify() as inotify:
            if state != "new":
                cache(m, name, inotify if state == "evicted" else None)
            if state == "evicted":  # The watch keeps the inode, so the mount cannot know that the name is gone.
                syscall("mount", "", m.dir, "", MS_REMOUNT, 0)
            results = during_create(m, gate, call_and_stat, name, name + "-other")
        assert results == (CALLS[kind].result, "ok"), results

    with gated("dircache=1h") as (m, other, gate):
        check_all(check, [(state, kind) for state in ("new", "cached", "evicted") for kind in CALLS])


def test_lock_taken_between_the_lookups_excludes_the_opener():
    def try_lock(path):
        with open(path, "ab") as file:
            return attempt(fcntl.flock, file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    with gated(KEEPS_NAMES) as (m, other, gate):
        need_unlocked_opens(m, gate)
        cache(m, "job")
        held = open_lock(other, "job")
        opener = start_paused(m, gate, try_lock, "job")
        create(m.path("proof"))
        blocker = start_paused(m, gate, os.mkdir, "blocker")  # It keeps the directory locked.
        with gate.mutex:
            send_all([gate.paused.pop(0)])
        wait_for(opener.is_locked_out)
        fcntl.flock(held, fcntl.LOCK_EX)
        gate.resume()
        blocker.returned()
        assert opener.returned() == "EAGAIN"
        os.close(held)
