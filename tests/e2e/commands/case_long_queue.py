#!/usr/bin/python3
"""An ordinary user can renew and release a lease that has more waiters than a response can list."""
# seconds: 2
import os
import shutil
import subprocess

from cluster import equal, run_case

WAITERS = 1100
HOLDER, WAITER = 60001, 60002


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    program = shutil.copy(t.program("holdfast"), t.directory)
    c = t.cluster(1, tls=True).start()
    path = c.mount("a").path("job")

    def expect(status, *arguments):
        done = subprocess.run([program, *arguments, path, "--timeout", "60s"], user=HOLDER, group=HOLDER,
                              capture_output=True, text=True, check=False)
        equal(done.returncode, status, f"{arguments}: {done.stderr}")

    expect(0, "acquire", "--owner", "backup", "--ttl", "10m")
    with c.nodes[1].connect() as client:
        client.open_session()
        for i in range(1, WAITERS + 1):
            equal(client.command("acquire", ["job"], f7=f"w{i}", f9=2, f14=600000, f21=WAITER)["code"], "queued", i)
    expect(77, "acquire", "--owner", f"w{WAITERS}")  # The last waiter's owner belongs to another user.
    expect(0, "renew", "--owner", "backup")
    expect(0, "release", "--owner", "backup")


run_case(main)
