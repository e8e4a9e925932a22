#!/usr/bin/python3
"""Run the examples of one page of the manual, on the nodes a, b and c, the mount host web1 and the spare host d.

    case_pages.py BUILDDIR PAGE [busybox|uutils]      PAGE: the path of the page, such as docs/tutorial.md

lib/pages.py describes how each code block is treated.  SETUP creates the cluster first, unless the page contains
the comment NO_CLUSTER.  Inline commands, and all commands of the pages in pages.LOOKED_UP, are not run: the test only
checks that their programs and options exist."""
# seconds: 45
# sanitized: no
import os

import other_utilities
import pages
from cluster import check, run_case
from machines import Machines
from page_reader import ROOT, SETUP, Reader
from usage import Usage

NO_CLUSTER = "<!-- the test of this page starts without a cluster -->"
WORK = "#!/bin/sh\n# What the locks on the pages are for.\n"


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
