#!/usr/bin/python3
"""The mount of the setup stops a job, and so does a second mount that copies its configuration file."""
# seconds: 20
# sanitized: no
from pathlib import Path

import pages
from cluster import run_case
from machines import Machines
from page_reader import ROOT, SETUP, Reader


def first_block(page, part=""):
    return next(block for block in pages.blocks(page, Path(ROOT, page).read_text()) if part in block.text)


def broken_lock_terminates_its_job(reader, mount):
    reader.run(pages.Block(f"a broken lock in {mount}", "sh", host="a", status=128 + 15, text=f"""
flock {mount}/job sh -c 'holdfast break job --token "$(sed -n s/^token=//p /locks/.holdfast/locks/job)"; sleep 60' &
wait $!
"""))


def main(t):
    with Machines(t, ["a", "b", "c", "web1"]) as machines:
        reader = Reader(machines)
        reader.run(SETUP)
        broken_lock_terminates_its_job(reader, "/locks")
        reader.run(first_block("docs/guides/existing-programs.md", "lockfiles.conf"))
        broken_lock_terminates_its_job(reader, "/lockfiles")


if __name__ == "__main__":
    run_case(main)
