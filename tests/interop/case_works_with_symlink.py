#!/usr/bin/python3
"""docs/guides/existing-programs.md: a symbolic link redirects a fixed lock path into the mount.

Each host is a mount and a local directory that contains the link.  The test also runs cargo, if it is installed."""
# seconds: 5
# sanitized: no
import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator

import pages
from cluster import check, equal, run_case, wait_for
from lockers import LONG_LIVED, PATIENCE_S
from works_with import PAGE

# Arguments: flock or lockf (an fcntl lock), the path, and optionally "unlink".  It holds the lock until its input is
# closed.  With "unlink" it removes the path before it unlocks, as certbot does.
PROGRAM = """
import fcntl, os, sys
call, path, *unlink = sys.argv[1:]
fd = os.open(path, os.O_CREAT | os.O_WRONLY, 0o600)
try:
    getattr(fcntl, call)(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    sys.exit(print("busy"))
print("locked", flush=True)
sys.stdin.read()
if unlink:
    os.unlink(path)
"""
MANIFEST = '[package]\nname = "example"\nversion = "0.1.0"\n[lib]\npath = "lib.rs"\n[workspace]\n'


@contextlib.contextmanager
def program(*arguments: str) -> Iterator[str]:
    """Run PROGRAM for the duration of the block, and yield "locked" or "busy"."""
    with subprocess.Popen([sys.executable, "-c", PROGRAM, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as process:
        assert process.stdout
        yield process.stdout.readline().strip()
    equal(process.returncode, 0, f"exit status of the program with {arguments}")


def attempt(*arguments: str) -> str:
    with program(*arguments) as result:
        return result


@contextlib.contextmanager
def acquired(*arguments: str) -> Iterator[None]:
    """Hold the lock for the duration of the block.  Retry, because the release after a close is asynchronous."""
    with contextlib.ExitStack() as stack:
        wait_for(f"the lock with {arguments}", PATIENCE_S, lambda: stack.enter_context(program(*arguments)) == "locked")
        yield


def make_links(t, mounts, name: str) -> list[str]:
    """Create a local link to `name` for each mount.  The target does not exist yet."""
    links = [os.path.join(t.directory, f"{name}-on-{mount.name}") for mount in mounts]
    for mount, link in zip(mounts, links):
        os.symlink(mount.path(name), link)
    return links


def check_exclusion(t, mounts, call: str, name: str) -> None:
    links = make_links(t, mounts, name)
    for holder, other in (links, links[::-1]):
        with acquired(call, holder):
            equal(attempt(call, other), "busy", f"{call} of {other} while the other host holds the lock")
    check(all(map(os.path.islink, links)), f"{name}: a link was removed")


def check_unlink(t, mounts, call: str, name: str) -> None:
    """The first run excludes the other host and removes the link.  The second run locks a local file."""
    first, second = make_links(t, mounts, name)
    with acquired(call, first, "unlink"):
        equal(attempt(call, second), "busy", f"{name}: the other host during the first run")
    check(not os.path.lexists(first), f"{name}: the link survived the first run")
    with acquired(call, second), program(call, first, "unlink") as result:
        equal(result, "locked", f"{name}: the second run while the other host holds the lock")
        equal(os.lstat(first).st_dev, os.stat(t.directory).st_dev, f"{name}: the device of the new lock file")
        check(not os.path.islink(first), f"{name}: the new lock file is a link")
        equal(attempt(call, first), "busy", f"{name}: another run on the same host")


def check_cargo(t, mounts) -> None:
    """With the link from the page, cargo waits while the other host holds its lock."""
    a, b = mounts
    with open(PAGE) as f:
        setup = next(block.text for block in pages.blocks(PAGE, f.read()) if ".package-cache" in block.text)
    home = os.path.join(t.directory, "home")
    os.mkdir(home)
    subprocess.run(["sh", "-ec", setup.replace("/locks/", a.dir + "/")], env=dict(os.environ, HOME=home), check=True)
    for name, text in (("Cargo.toml", MANIFEST), ("lib.rs", "")):
        with open(os.path.join(home, name), "w") as f:
            f.write(text)
    env = dict(os.environ, CARGO_HOME=os.path.join(home, ".cargo"), RUSTUP_AUTO_INSTALL="0")
    with acquired("flock", b.path("cargo")):
        cargo = subprocess.Popen(["cargo", "generate-lockfile", "--offline"], cwd=home, env=env,
                                 stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        wait_for("cargo to wait", PATIENCE_S, lambda: cargo.poll() is not None or b.read("cargo")["waiters"] == "1")
        blocked = cargo.poll() is None and not os.path.exists(os.path.join(home, "Cargo.lock"))
    output = cargo.communicate(timeout=PATIENCE_S)[1]
    equal((blocked, cargo.returncode), (True, 0), f"whether cargo waited, and its exit status; it printed:\n{output}")
    check(os.path.islink(os.path.join(home, ".cargo", ".package-cache")), "cargo removed the link")


def main(t):
    t.need_root()
    t.need_fuse()
    t.protects = True
    cluster = t.cluster(1).start()
    mounts = {kind: [cluster.mount(f"{kind}-{host}", options=f"{LONG_LIVED},host={host}{option}") for host in "ab"]
              for kind, option in (("default", ""), ("files", ",files"))}
    for kind, pair in mounts.items():
        for call in ("flock", "lockf"):
            check_exclusion(t, pair, call, f"{kind}-{call}")
            check_unlink(t, pair, call, f"{kind}-{call}-unlink")
    if shutil.which("cargo"):
        check_cargo(t, mounts["default"])
    else:
        print("cargo is not installed; only its locking pattern was tested")


if __name__ == "__main__":
    run_case(main)
