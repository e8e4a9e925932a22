#!/usr/bin/python3
"""Run the examples of one page of the manual, on the nodes a, b and c, the mount host web1 and the spare host d.

    case_pages.py BUILDDIR PAGE [busybox|uutils]      PAGE: the path of the page, such as docs/tutorial.md

lib/pages.py describes how each code block is treated.  SETUP creates the cluster first, unless the page contains
the comment NO_CLUSTER.  Inline commands, and all commands of the pages in pages.LOOKED_UP, are not run: the test only
checks that their programs and options exist."""
# seconds: 45
# sanitized: no
import os
import tempfile
import time

import other_utilities
import pages
from cluster import check, run_case
from machines import Machines
from usage import Usage

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
ROOT = os.path.join(E2E, "..", "..")
LIMIT_S = 400  # For one page; a restore waits for 30 s.
READY_S = 5  # How long to wait for a background command to listen or mount.
NO_CLUSTER = "<!-- the test of this page starts without a cluster -->"
SETUP = pages.Block("the cluster for the page", "sh", host="a", text="""holdfast cluster create
token() { holdfast cluster invite "$1" --json | jq -r '.invitations[0].word'; }
for host in b c; do ssh $host holdfast cluster join $(token node); done
ssh web1 holdfast cluster join $(token mount)
""")
WORK = "#!/bin/sh\n# What the locks on the pages are for.\n"


class Reader:
    """Runs the code blocks of a page."""

    def __init__(self, machines):
        self.machines = machines
        self.end = time.monotonic() + LIMIT_S
        self.daemons = []

    def finish(self, block, command, output):
        """Wait for the command to exit, check the result and return its output."""
        status = command.wait(max(self.end - time.monotonic(), 0))
        output.seek(0)
        text = output.read()
        if status is None:
            status = f"none: it still runs, {LIMIT_S} s after the page's begin"
        if status != block.status and (block.kind == "sh" or block.status or command.status is None):
            raise pages.Wrong(f"{block.where}: exit status {status}, not {block.status}\n{block.text}prints:\n{text}")
        return text

    def wait_for_daemon(self, block, machine, before, command, output):
        end = time.monotonic() + READY_S
        while machine.ears() <= before and time.monotonic() < end:
            if command.wait(0.01) is not None:
                self.finish(block, command, output)
                raise pages.Wrong(f"{block.where}: the daemon ended at once")

    def run(self, block):
        machine = self.machines.get(block.host)
        if machine is None:
            raise pages.Wrong(f"{block.where}: there is no host '{block.host}'")
        if block.file:
            machine.write(block.file, block.text, 0o755 if block.text.startswith("#!") else 0o644)
        if block.kind not in ("sh", "console") or block.not_run or block.file:
            return
        session = pages.commands(block.text, block.where) if block.kind == "console" else None
        text = pages.session_script(session) if session else "set -e; " + block.text
        if block.directory:
            text = f"cd {block.directory} || exit; {text}"
        output = tempfile.TemporaryFile("w+", errors="replace")
        before = machine.ears()
        command = machine.run(text, output)
        if block.background:
            self.wait_for_daemon(block, machine, before, command, output)
            self.daemons.append((block, command, output))
            return
        text = self.finish(block, command, output)
        if session:
            pages.check_session(session, text, block.where)

    def close(self):
        """Check that no daemon has failed.  The page may have stopped one deliberately."""
        for block, command, output in self.daemons:
            if command.wait(0) is not None and command.status < 128:
                self.finish(block, command, output)


def main(t):
    check(t.arguments, "which page?")
    path = t.arguments[0]
    with open(os.path.join(ROOT, path)) as f:
        text = f.read()
    found = pages.blocks(path, text)
    usage = Usage(t, ROOT)
    for span in pages.spans(path, text):
        usage.check_span(span)
    if pages.LOOKED_UP.fullmatch(path):
        for block in found:
            usage.check(block)
        return
    if not any(block.kind in ("sh", "console") and not block.not_run for block in found):
        return
    with Machines(t, ["a", "b", "c", "d", "web1"]) as machines:
        machines["web1"].write("/root/work", WORK, 0o755)
        for kind in t.arguments[1:]:
            for machine in machines.values():
                other_utilities.link(kind, machine.root + "/usr/local/bin")
        reader = Reader(machines)
        for block in found if NO_CLUSTER in text else [SETUP, *found]:
            reader.run(block)
        reader.close()


if __name__ == "__main__":
    run_case(main)
