#!/usr/bin/python3
"""tests/isolate hides an installed and mounted Holdfast from a test, and leaves that Holdfast undisturbed."""
import os
import socket
import subprocess

from cluster import Skip, check, equal, run_case
from smokelib import assert_held, two_mounts

HERE = os.path.dirname(os.path.abspath(__file__))

# Prints a word for each trace of the other Holdfast that it finds.
PROBE = """
[ ! -e /usr/local/sbin/holdfastd ] || echo program
[ -z "$(ls -A /run/holdfast 2>/dev/null)" ] || echo socket
[ -z "$HOLDFAST_CLUSTER" ] || echo variable
! grep -q fuse.holdfast /proc/mounts || echo mount
! pgrep -x holdfastd >/dev/null || echo process
! (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null || echo port
[ -e /usr/local/sbin/other ] || echo "another program is hidden"
"""


def main(t):
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("this case mounts over /usr/local/sbin, so it runs only under tests/isolate")
    c, a, b = two_mounts(t, nodes=1)
    os.close(a.acquire("job"))
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/usr/local/sbin"], check=True)
    for name in ("holdfastd", "other"):
        open("/usr/local/sbin/" + name, "w").close()

    def probe(*prefix):
        argv = [*prefix, "bash", "-c", PROBE, "probe", str(c.nodes[1].client_port)]
        return subprocess.check_output(argv, text=True, env=dict(os.environ, HOLDFAST_CLUSTER=c.addresses())).split()

    isolate = os.path.join(HERE, "..", "isolate")
    equal(probe(), ["program", "socket", "variable", "mount", "process", "port"], "traces without isolation")
    equal(probe(isolate), [], "traces under isolation")
    check(os.path.exists("/usr/local/sbin/holdfastd"), "the installed program is gone")
    assert_held(b, "job")

    # The socket reaches end of file only when the process that the command left behind is gone.
    ours, theirs = socket.socketpair()
    with ours, theirs:
        status = subprocess.call([isolate, "sh", "-c", "setsid -f sleep infinity; exit 3"], stdout=theirs)
        equal(status, 3, "exit status")
        theirs.close()
        equal(ours.recv(1, socket.MSG_DONTWAIT), b"", "output of the command")


if __name__ == "__main__":
    run_case(main)
