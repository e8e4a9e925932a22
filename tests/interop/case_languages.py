#!/usr/bin/python3
"""The programs in docs/examples acquire, renew, read and release a lease in eleven languages, on two mounts."""
# seconds: 60
# sanitized: no
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import languages
import programs
from cluster import Failed, Skip, check, equal, run_case, wait_for

EXAMPLES = os.path.join(programs.ROOT, "docs", "examples")
LIMIT_S = 120
LONG_TTL_S, SHORT_TTL_S = 900, 10
NOTE = "web102:8080 (nightly)"
LANGUAGES = [languages.file_name("lease", suffix) for suffix in languages.COMMANDS]


class Example:
    def __init__(self, t, source):
        self.source = source
        self.directory = os.path.join(t.directory, source.replace(".", "-"))
        os.mkdir(self.directory)
        shutil.copy(os.path.join(EXAMPLES, source), self.directory)
        self.command = languages.build(Path(self.directory, source))

    def start(self, mount, name, ttl_s):
        return subprocess.Popen([*self.command, mount.path(name), str(ttl_s), NOTE], cwd=self.directory,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def hold(self, mount, name, ttl_s):
        holder = self.start(mount, name, ttl_s)
        process_item(holder)
        return holder


def process_item(holder):
    print("item", file=holder.stdin, flush=True)
    equal(holder.stdout.readline(), "processed item\n", "the holder's output")


def finish(process, status, items=""):
    output = process.communicate(items, timeout=LIMIT_S)[0]
    equal(process.returncode, status, f"the exit status ({output})")
    return output


def wait_expired(mount, name):
    wait_for("the lease to expire", LIMIT_S, lambda: not os.path.lexists(mount.path(name)), 0.2)


def holder_renews_and_releases(example, a, b, name):
    holder = example.hold(a, name, LONG_TTL_S)
    first = b.read(name)
    # These examples also flock their lease, so the mount adds its grace period to the TTL in the background.
    grace_s = 5 if example.source in ("lease.php", "Lease.cs") else 0
    check(int(first["ttl_ms"]) / 1000 in (LONG_TTL_S, LONG_TTL_S + grace_s), f"the TTL is {first['ttl_ms']} ms")
    equal(first["note"], NOTE, "the note")
    renewed_ns = os.stat(b.path(name)).st_mtime_ns
    process_item(holder)
    check(os.stat(b.path(name)).st_mtime_ns > renewed_ns, "the lease was not renewed")
    equal(b.read(name)["token"], first["token"], "the token after a renewal")
    finish(holder, 0)
    os.close(b.acquire(name))


def contender_prints_the_holder(example, a, b, name):
    holder = example.hold(a, name, LONG_TTL_S)
    for mount in a, b:
        output = finish(example.start(mount, name, LONG_TTL_S), 75)
        check(f"held by {b.read(name)['owner']}\n" in output, f"the contender printed {output!r}")
    finish(holder, 0, "item\n")


def lease_of_a_killed_holder_expires(example, a, b, name):
    with example.hold(a, name, SHORT_TTL_S) as holder:
        holder.kill()
    wait_expired(b, name)
    finish(example.hold(b, name, LONG_TTL_S), 0)


def holder_notices_an_expiry(example, a, b, name):
    holders = {items: example.hold(a, f"{name}-{len(items)}", SHORT_TTL_S) for items in ("item\n", "")}
    for items, holder in holders.items():
        wait_expired(b, f"{name}-{len(items)}")
        check("processed" not in finish(holder, 79, items), "the former holder continued")
        wait_expired(b, f"{name}-{len(items)}")  # The failed call leaves no file.


def run_checks(example, a, b):
    os.mkdir(a.path(example.source))
    for function in (holder_renews_and_releases, contender_prints_the_holder, lease_of_a_killed_holder_expires,
                     holder_notices_an_expiry):
        try:
            function(example, a, b, f"{example.source}/{function.__name__}")
        except (Failed, OSError) as error:
            yield f"{example.source}: {function.__name__}: {error}"


def main(t):
    t.need_root()
    t.need_fuse()
    t.protects = True
    programs.require("interop", "node", "go", "rustc", "javac", "php", "ruby", "perl")
    languages.set_environment(t)
    examples = [Example(t, source) for source in LANGUAGES if source != "Lease.cs" or languages.find_dotnet(t)]
    c = t.cluster(3).start()
    a, b = (c.mount(name, options=f"host={name},ttl=10m,session_ttl=10m,timeout=60s") for name in "ab")
    with ThreadPoolExecutor(len(examples)) as pool:
        failures = sum(pool.map(lambda example: list(run_checks(example, a, b)), examples), [])
    check(not failures, "\n".join(failures))
    if len(examples) < len(LANGUAGES):
        raise Skip("all languages but C# pass: dotnet not found, and there is no micromamba to install it with")


if __name__ == "__main__":
    run_case(main)
