"""Run shell scripts on the two hosts of a check (two_hosts.py), and inspect the names that they leave."""
import os
import subprocess

from cluster import check, equal, wait_for
from two_hosts import Host


def shell(a: Host, b: Host, script: str) -> str:
    """Run a bash script in a new session, and return its output.  $A and $B are the directory on each host."""
    done = subprocess.run(["bash", "-ec", script], env=dict(os.environ, A=a.path(), B=b.path()), cwd="/",
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
                          start_new_session=True, check=False)
    equal(done.returncode, 0, f"exit status of {script!r}, which printed {done.stdout + done.stderr!r}")
    return done.stdout


def expect_file(host: Host, name: str, contents: bytes) -> None:
    """Check that the name is a small file with these contents.  No lock is left on it, so it cannot expire."""
    host.wait_free(name)
    equal((host.read(name), os.stat(host.path(name)).st_size), (contents, len(contents)), f"the file {name}")


def expect_report(host: Host, name: str) -> dict[str, str]:
    """Check that a plain read of the name returns the report of its lock, and return the report's fields."""
    text = host.read(name).decode()
    check(text.startswith("owner="), f"{name} reads as {text[:40]!r}, and not as its report")
    return dict(line.split("=", 1) for line in text.splitlines() if line)


def wait_removed(host: Host, name: str) -> None:
    wait_for(f"{name} to disappear", 60, lambda: not os.path.lexists(host.path(name)))
