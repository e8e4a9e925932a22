#!/usr/bin/python3
"""The options that the caveats advise stop a job, also on a second mount that copies their configuration file."""
# seconds: 20
# sanitized: no
from pathlib import Path

import pages
from cluster import run_case
from machines import Machines
from page_reader import ROOT, SETUP, Reader


def first_block(page, part=""):
    return next(block for block in pages.blocks(page, Path(ROOT, page).read_text()) if part in block.text)


def add_advised_options(reader, host):
    reader.run(pages.Block(f"the options of the caveats on {host}", "sh", host=host, text=f"""
echo '{first_block("docs/caveats.md").text}' >>/etc/holdfast/mounts/locks.conf
systemctl stop holdfast-mount@locks
systemctl start holdfast-mount@locks
"""))


def broken_lock_terminates_its_job(reader, mount):
    reader.run(pages.Block(f"a broken lock in {mount}", "sh", host="a", status=128 + 15, text=f"""
flock {mount}/job sh -c 'holdfast break job --token "$(sed -n s/^token=//p /locks/.holdfast/locks/job)"; sleep 60' &
wait $!
"""))


def main(t):
    with Machines(t, ["a", "b", "c", "web1"]) as machines:
        reader = Reader(machines)
        reader.run(SETUP)
        for host in "ab":
            add_advised_options(reader, host)
        broken_lock_terminates_its_job(reader, "/locks")
        reader.run(first_block("docs/guides/existing-programs.md", "lockfiles.conf"))
        broken_lock_terminates_its_job(reader, "/lockfiles")


if __name__ == "__main__":
    run_case(main)
