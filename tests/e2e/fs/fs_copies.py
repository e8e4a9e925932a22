"""Copy tools reproduce a small file exactly, or fail."""
import fcntl
import os
import subprocess
import tempfile
from pathlib import Path

from mountlib import Mount, need, take
from races import attempt

OPTIONS = ""


def test_listxattr_names_exactly_the_attributes_that_exist(_):
    for options in "", "files":
        with Mount(options) as m:
            take(m.path("lease"))
            os.mkdir(m.path("directory.lock"))
            os.symlink("text", m.path("symlink"))
            for name in "small", "locked", "unlocked", "removed":
                Path(m.path(name)).write_text("text")
            with open(m.path("locked")) as locked, open(m.path("unlocked")) as unlocked, \
                    open(m.path("removed")) as removed, open(m.path("free"), "a") as free:
                for file, operation in (locked, fcntl.LOCK_SH), (unlocked, fcntl.LOCK_EX), (unlocked, fcntl.LOCK_UN):
                    fcntl.flock(file, operation)
                os.unlink(m.path("removed"))
                held = [m.path("lease"), m.path("directory.lock"), m.path("locked"), locked.fileno()]
                for target in *held, m.path("symlink"), m.path("small"), *(f.fileno() for f in (unlocked, removed, free)):
                    follows = {"follow_symlinks": isinstance(target, int)}
                    results = {attempt(lambda: os.getxattr(target, name, **follows))
                               for name in os.listxattr(target, **follows)}
                    assert results == ({"ok"} if target in held else set()), (options, target, results)


def test_rsync_copies_small_files_with_their_attributes(m):
    need("rsync", "rsync")
    os.mkdir(m.path("saved"))
    Path(m.path("saved", "primary")).write_text("db2\n")
    with tempfile.TemporaryDirectory() as backup:
        subprocess.run(["rsync", "-aX", m.path("saved"), backup], check=True)
        assert Path(backup, "saved", "primary").read_text() == "db2\n"
