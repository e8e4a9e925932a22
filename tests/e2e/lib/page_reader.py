"""Run the code blocks of a page of the manual on simulated hosts."""
import os
import tempfile
import time

import pages

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
ROOT = os.path.join(E2E, "..", "..")
LIMIT_S = 400  # For one page; a restore waits for 30 s.
READY_S = 5  # How long to wait for a background command to listen or mount.
SETUP = pages.Block("the cluster for the page", "sh", host="a", text="""holdfast cluster create
token() { holdfast cluster invite "$1" --json | jq -r '.invitations[0].word'; }
for host in b c; do ssh $host holdfast cluster join $(token node); done
ssh web1 holdfast cluster join $(token mount)
""")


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
