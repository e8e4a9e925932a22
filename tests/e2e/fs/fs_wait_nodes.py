"""A wait directory that is in use never goes stale, and the mount forgets the others."""
import contextlib
import os
import subprocess
import tempfile

from cluster import wait_for
from races import racing
from stopping_jobs import crash
from wait_dirs import probe, wait_name

# seconds: 10
OPTIONS = None
N_NAMES = 33000  # More than the mount caches.
N_DIRECTORIES = 5000


@contextlib.contextmanager
def directories_in_use(host):
    """Yield paths that start in an open, a working and a bind-mounted wait directory."""
    fd = host.open(".wait=1m", os.O_PATH)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=host.path(".wait=2m")) as child, \
            tempfile.TemporaryDirectory() as volume:
        subprocess.run(["mount", "--bind", host.path(".wait=3m"), volume], check=True)
        try:
            yield f"/proc/self/fd/{fd}", f"/proc/{child.pid}/cwd", volume
        finally:
            subprocess.run(["umount", volume], check=True)


def look_up_names(mount):
    for i in range(N_NAMES):
        os.stat(mount.path(wait_name(f"name{i}")))


def look_up_directories(mount):
    for i in range(N_DIRECTORIES):
        os.stat(mount.path(wait_name("job", f"{i + 1}ms")))


def test_directory_in_use_outlasts_any_number_of_other_nodes():
    with racing() as race:
        b, a = race.hosts()  # The gate cannot run while subprocess waits for a child to change its directory.
        with directories_in_use(a) as directories:
            for disturb in look_up_names, look_up_directories, crash, look_up_directories:
                disturb(a.mount)
                for directory in directories:
                    with open(f"{directory}/{disturb.__name__}", "r+"):
                        assert probe(b, disturb.__name__) == "EAGAIN"


def test_unused_directory_is_forgotten():
    def number():
        return os.stat(a.path(".wait=1m")).st_ino

    def is_forgotten():
        look_up_directories(a.mount)
        return number() != first

    with racing() as race:
        a, _ = race.hosts()
        first = number()
        assert probe(a, "job", "1m") == "ok"
        crash(a.mount)
        assert number() == first
        wait_for(is_forgotten)
