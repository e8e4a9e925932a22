#!/usr/bin/python3
"""A page of the manual: what stands there is typed, on a, b and c with the nodes, web1 with a mount, and d.

    case_pages.py BUILDDIR PAGE       PAGE: cluster for docs/cluster.md, README for README.md

lib/pages.py says what happens to which code block.  The machines are made by the first part of docs/cluster.md.
Commands in sentences, and those of the maintainers' pages, which take long, are not run: only programs and options
are looked up."""
# seconds: 45
# sanitized: no
import os
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
import pages  # noqa: E402
from cluster import check, run_case  # noqa: E402
from machines import Machines  # noqa: E402
from usage import Usage  # noqa: E402

ROOT = os.path.join(HERE, "..", "..")
LIMIT_S = 400  # For one page; in docs/operate.md a restore waits for 30 s.
READY_S = 5  # For a daemon to listen or to mount; what does neither is given this time.
BEGIN = "<!-- the tests of other pages begin here -->"  # In docs/cluster.md.
GO_ON = "<!-- the tests of other pages go on from here -->"  # In docs/cluster.md.
WORK = "#!/bin/sh\n# What the locks on the pages are for.\n"


class Reader:
    """Types the blocks of a page."""

    def __init__(self, machines):
        self.machines = machines
        self.end = time.monotonic() + LIMIT_S
        self.daemons = []

    def finish(self, block, command, output):
        """Wait for its end, and judge that; its output."""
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
        """A daemon may have been ended by the page, but not by a failure."""
        for block, command, output in self.daemons:
            if command.wait(0) is not None and command.status < 128:
                self.finish(block, command, output)


def read(name):
    """The page's path and text."""
    path = os.path.join("docs", name + ".md")
    if not os.path.exists(os.path.join(ROOT, path)):
        path = name + ".md"
    with open(os.path.join(ROOT, path)) as f:
        return path, f.read()


def main(t):
    check(len(t.arguments) == 1, "which page?")
    path, text = read(t.arguments[0])
    found = pages.blocks(path, text)
    usage = Usage(t, ROOT)
    for span in pages.spans(path, text):
        usage.check_span(span)
    if pages.LOOKED_UP.fullmatch(t.arguments[0]):
        for block in found:
            usage.check(block)
        return
    with Machines(t, ["a", "b", "c", "d", "web1"]) as machines:
        machines["web1"].write("/root/work", WORK, 0o755)
        if path != "docs/cluster.md":
            set_up = Reader(machines)
            for block in pages.blocks("docs/cluster.md", read("cluster")[1].split(BEGIN)[1].split(GO_ON)[0]):
                set_up.run(block)
        reader = Reader(machines)
        for block in found:
            reader.run(block)
        reader.close()


if __name__ == "__main__":
    run_case(main)
