"""A mount remembers a bounded number of unused names, and their eviction does not affect a name in use."""
import contextlib
import fcntl
import os
import subprocess
import tempfile
from collections.abc import Iterator

import inotify
from cluster import wait_for
from mountlib import Mount, Node, fails, take
from remembered_names import N_NAMES, open_and_close, use_names, wait_until_bounded

# seconds: 30
OPTIONS = None
# With this option, the mount does not probe for watched files, which would also evict them, although slowly.
WITHOUT_PROBES = "dirwatch"


def flock(path: str) -> None:
    with open(path, "a") as f:
        fcntl.flock(f, fcntl.LOCK_EX)


def evict_unused_names(m: Mount) -> None:
    use_names(m)
    wait_until_bounded(m)


@contextlib.contextmanager
def two_mounts() -> Iterator[tuple[Mount, Mount]]:
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(Node(directory)) as node:
        node.wait_ready()
        with Mount(WITHOUT_PROBES, node.address) as a, Mount("", node.address) as b:
            yield a, b


@contextlib.contextmanager
def bind_mount(source: str, target: str) -> Iterator[None]:
    subprocess.run(["mount", "--bind", source, target], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", target], check=True)


def test_unlocked_names_are_forgotten():
    with Mount(WITHOUT_PROBES) as m:
        use_names(m, flock)
        wait_until_bounded(m)


def test_stored_files_and_their_reports_are_forgotten():
    with Mount(f"files,{WITHOUT_PROBES}") as m:
        use_names(m)
        wait_until_bounded(m)
        use_names(m, os.stat, ".holdfast/locks/")
        wait_until_bounded(m)
        assert len(os.listdir(m.dir)) == N_NAMES


def test_directories_are_forgotten():
    def make_directory(path):
        os.mkdir(path)
        open_and_close(f"{path}/job")

    with Mount() as m:
        use_names(m, make_directory)
        wait_until_bounded(m)


def test_paths_in_use_stay_valid():
    with Mount(f"files,{WITHOUT_PROBES}") as m, tempfile.TemporaryDirectory() as volume, \
            contextlib.ExitStack() as stack:
        for name in "parent/working", "source", "target", "directory":
            os.makedirs(m.path(name))
        for name in "open", "file":
            open_and_close(m.path(name))
        child = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=m.path("parent/working")))
        links = {"parent/working": f"/proc/{child.pid}/cwd"}
        for name, flags in ("open", os.O_RDONLY), ("file", os.O_PATH), ("directory", os.O_PATH):
            fd = os.open(m.path(name), flags)
            stack.callback(os.close, fd)
            links[name] = f"/proc/self/fd/{fd}"
        stack.enter_context(bind_mount(m.path("source"), volume))
        stack.enter_context(bind_mount("/dev", m.path("target")))

        evict_unused_names(m)
        for name, link in links.items():
            assert os.readlink(link) == m.path(name)
            assert os.path.samefile(link, m.path(name))
        with open("/proc/self/mountinfo") as mounts:
            assert f" /source {volume} " in mounts.read()
        assert os.path.exists(m.path("target/null"))


def test_held_and_awaited_locks_keep_excluding():
    with two_mounts() as (a, b):
        os.makedirs(a.path("jobs/daily"))
        lease, locked = "jobs/daily/lease", "jobs/daily/locked"
        take(a.path(lease))
        with open(a.path(locked), "a") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            waiter = subprocess.Popen(["flock", a.path(locked), "true"])
            wait_for(lambda: b.read(locked)["waiters"] == "1")
            evict_unused_names(a)
            for m in a, b:
                with fails("EEXIST"):
                    take(m.path(lease))
                with open(m.path(locked), "a") as f, fails("EAGAIN"):
                    fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert waiter.poll() is None
        assert waiter.wait(60) == 0
        os.unlink(a.path(lease))
        take(b.path(lease))


def test_watches_keep_receiving_events():
    with two_mounts() as (a, b), inotify.Inotify() as events:
        for directory in "parent/watched", "parent/other":
            os.makedirs(b.path(directory))
            open_and_close(b.path(f"{directory}/job"))
        take(b.path("parent/other/lease"))
        events.watch(a.path("parent/watched"), inotify.CREATE)
        events.watch(a.path("parent/other/lease"), inotify.DELETE_SELF)
        evict_unused_names(a)
        os.unlink(b.path("parent/other/lease"))
        events.wait(inotify.DELETE_SELF)
        take(b.path("parent/watched/new"))
        events.wait(inotify.CREATE, "new")
