"""Fetch Debian 13's libmicrohttpd on Debian 12, and the reverse.  The same gateway binary must work with both."""
import fcntl
import glob
import os
import subprocess

from cluster import Failed, Skip
from download import online

PACKAGES = {"bookworm": "libmicrohttpd12", "trixie": "libmicrohttpd12t64"}
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
LIMIT_S = 200


def codename():
    with open("/etc/os-release") as f:
        lines = dict(line.rstrip("\n").split("=", 1) for line in f if "=" in line)
    return lines.get("VERSION_CODENAME", "").strip('"')


def mirror(here):
    """Return the URL of this machine's package mirror."""
    done = subprocess.run(["apt-get", "indextargets", "--format", "$(RELEASE) $(COMPONENT) $(REPO_URI)",
                           "Created-By: Packages"], capture_output=True, text=True, timeout=LIMIT_S, check=True)
    for line in done.stdout.splitlines():
        release, component, uri = line.split(" ", 2)
        if (release, component) == (here, "main"):
            return uri
    raise Skip(f"no apt source for Debian {here} main, so the mirror can't be told")


def download(directory, suite, uri):
    """Download and unpack the package with private apt state, leaving the machine's sources and packages unchanged."""
    for name in ("lists/partial", "archives/partial", "root"):
        os.makedirs(os.path.join(directory, name), exist_ok=True)
    sources = os.path.join(directory, "sources.list")
    with open(sources, "w") as f:
        f.write(f"deb [signed-by={KEYRING}] {uri} {suite} main\n")
    options = {"Dir::State": directory, "Dir::State::status": "/dev/null", "Dir::Cache": directory,
               "Dir::Etc::sourcelist": sources, "Dir::Etc::sourceparts": "-", "Acquire::Languages": "none",
               "APT::Sandbox::User": "root"}
    apt = ["apt-get", "-q", *(x for k, v in options.items() for x in ("-o", f"{k}={v}"))]
    for command in ([*apt, "update"], [*apt, "download", PACKAGES[suite]]):
        done = subprocess.run(online(command), cwd=directory, capture_output=True, text=True, timeout=LIMIT_S,
                              check=False, stdin=subprocess.DEVNULL)
        if done.returncode != 0:
            raise Failed(f"cannot download the libmicrohttpd of Debian {suite}: {done.stderr.strip()[-300:]}")
    package = glob.glob(os.path.join(directory, PACKAGES[suite] + "_*.deb"))[0]
    subprocess.run(["dpkg-deb", "-x", package, os.path.join(directory, "root")], timeout=LIMIT_S, check=True)


def environment(test):
    """Return an environment that selects the other library, downloading it once per build.  Raise Skip if it is
    unavailable."""
    suite = {"bookworm": "trixie", "trixie": "bookworm"}.get(here := codename())
    if suite is None:
        raise Skip(f"'{here}' is neither Debian 12 nor 13")
    directory = os.path.join(os.path.abspath(test.build), "other-debian")
    pattern = os.path.join(directory, "root/usr/lib/*/libmicrohttpd.so.12")
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Concurrent tests share the download.
        if not glob.glob(pattern):
            download(directory, suite, mirror(here))
    return {"LD_LIBRARY_PATH": os.path.dirname(glob.glob(pattern)[0])}


def in_interop(test):
    """Return that environment in the interop tier.  Other tiers download nothing and use this machine's library."""
    return environment(test) if "interop" in os.environ.get("HOLDFAST_TEST_TIERS", "").split(",") else {}
