#!/usr/bin/python3
"""docs/guides/run.md: its timer and service, and a unit with Type=notify, under a real systemd."""
# seconds: 10
# sanitized: no
import os

import pages
from booted import Booted
from cluster import check, equal, run_case, wait_for

PAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "guides", "run.md")
REPORT = "#!/bin/sh\necho ran >>/root/ran\n"
SLOW = "#!/bin/sh\ntrap 'echo told >>/root/ran; exit' TERM\necho begins >>/root/ran\nwhile :; do sleep 0.1; done\n"


def main(t):
    with open(PAGE) as f:
        files = [b for b in pages.blocks("docs/guides/run.md", f.read()) if "/system/report." in b.file]
    equal(len(files), 2, "units on the page")
    # The mount's service is not enabled, so report.service has to start it.
    with Booted(t, before="mkdir -p /etc/holdfast/mounts; echo 'source local' >/etc/holdfast/mounts/locks.conf") as m:
        for block in files:
            m.write(block.file, block.text)
        m.write("/usr/local/bin/report", REPORT, 0o755)
        equal(m.run("systemd-analyze verify report.timer report.service 2>&1").stdout, "", "warnings about the units")
        m.run("systemctl enable --now report.timer")
        check("report.timer" in m.run("systemctl list-timers").stdout, "the timer waits")
        m.run("systemctl start report")
        # Like a host that starts late: the unit succeeds without running the job again.
        m.run("systemctl start report")
        equal((m.show("report", "Result"), m.show("report", "ExecMainStatus")), ("success", "75"), "the late one")
        equal(m.read("/root/ran"), "ran\n", "runs")
        # In a service without writable paths, the error names the missing setting.
        line = "systemd-run --wait --pipe -q -p DynamicUser=yes %s holdfast run /locks/dynamic -- echo ran"
        check("ReadWritePaths=/locks" in m.run(line % "", status=77).stderr, "no remedy for a read-only mount")
        equal(m.run(line % "-p ReadWritePaths=/locks").stdout, "ran\n", "with what it needs")
        # The settings that holdfast-run(1) of 0.7.0 prescribes for a daemon keep working.
        settings = ["KillMode=mixed", "SuccessExitStatus=143", "Type=notify", "NotifyAccess=all"]
        m.run(f"systemd-run --unit daemon -p {' -p '.join(settings)} holdfast run /locks/daemon -- "
              "sh -c 'systemd-notify --ready; exec sleep 1000'")
        check("note=sh" in m.read("/locks/daemon"), "the daemon's lock when it is ready")
        m.run("systemctl stop daemon")
        equal(m.run("systemctl is-failed daemon", status=None).stdout, "inactive\n", "a daemon that was stopped")
        # Stopping the unit signals the job exactly once.
        m.write("/usr/local/bin/report", SLOW, 0o755)
        m.run("holdfast release report --token $(sed -n s/^token=//p /locks/report)")
        m.run("systemctl start --no-block report")
        wait_for("the job", 90, lambda: "begins" in m.read("/root/ran"))
        m.run("systemctl stop report")
        equal(m.read("/root/ran"), "ran\nbegins\ntold\n", "the job's log")


if __name__ == "__main__":
    run_case(main)
