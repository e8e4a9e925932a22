#!/usr/bin/python3
"""docs/guides/run.md: run its crontab under cron on two hosts."""
# seconds: 10
# sanitized: no
import os
import re

import pages
from cluster import check, equal, run_case
from works_with import two_hosts

PAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "guides", "run.md")
REPORT = "#!/bin/sh\necho the report\n"
SENDMAIL = "#!/bin/sh\ncat >>/run/mail\n"
# Run the per-minute jobs when cron starts.
CRON = r"""
rm -f /etc/cron.d/* /run/crond.reboot /run/mail /run/status
sed 's/^\* \* \* \* \*\(.*\)/@reboot\1; echo $? >\/run\/status/' /root/crontab >/etc/cron.d/report
cron -f &
until [ -s /run/status ]; do sleep 0.02; done
while pgrep -P $! >/dev/null; do sleep 0.02; done  # It mails when the job has ended.
kill $!
cat /run/status
cat /run/mail 2>/dev/null || true
"""


def main(t):
    with open(PAGE) as f:
        crontab = next(b.text for b in pages.blocks("docs/guides/run.md", f.read()) if b.file == "/etc/cron.d/report")
    check("@reboot" not in crontab and "\n* * * * * root " in crontab, f"the page's lines: {crontab}")
    # The lock must outlast the test, however long the second host takes to start its job.
    crontab, replaced = re.subn(r"--at-least \S+", "--at-least 10m", crontab)
    equal(replaced, 1, "--at-least options in the crontab")
    with two_hosts(t) as hosts:
        said = []
        for host in hosts:
            host.machine.write("/root/crontab", crontab)
            host.machine.write("/usr/local/bin/report", REPORT, 0o755)
            host.machine.write("/usr/sbin/sendmail", SENDMAIL, 0o755)
            said.append(host.run(CRON))
        check(said[0].startswith("0\n") and "\nthe report\n" in said[0], f"the first host mails the report: {said[0]}")
        equal(said[1], "75\n", "the second one runs nothing, and mails nothing")


if __name__ == "__main__":
    run_case(main)
