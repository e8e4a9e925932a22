"""The jobs of docs/guides/existing-programs.md, and how to run each."""
import time

from works_with import Program

# Run the 03:00 jobs when cron starts.
CRON = r"""
rm -f /run/crond.reboot /run/status
sed 's/^0 3 \* \* \*\(.*\)/@reboot\1; echo $? >\/run\/status/' /root/line >/etc/cron.d/report
cron -f &
until [ -s /run/status ]; do sleep 0.02; done
kill $!
exit "$(cat /run/status)"
"""
# In this time zone it is about noon, so the date does not change during the test.
ANACRON = f"""
export TZ=NOON{time.gmtime().tm_hour - 12:+}
LINE
printf 'START_HOURS_RANGE=0-23\\n1 0 report /usr/local/bin/work\\n' >anacrontab
anacron -d -t anacrontab $ANACRON_ARGS
"""


def directory(path):
    return f"mkdir -p {path}; chmod 755 {path}\n"


PROGRAMS = [
    Program("cron", CRON, files={"/root/line": "LINE\n"}, before="rm -f /etc/cron.d/*"),
    Program("anacron", ANACRON, refused=0, once_a_day=True,
            before=directory("/locks/anacron") + "rm -f /locks/anacron/*"),
    Program("shell script", "LINE\nwork", pid_file="report.pid", has_lock_file=True),
    Program("GNU parallel's sem", "LINE", waits=True, before=directory("/locks/parallel"), has_lock_file=True,
            after_kill="PARALLEL_HOME=/locks/parallel sem --fg --id report true"),
    Program("setlock", "LINE", refused=111),
    Program("with-lock-ex", "LINE", refused=255),
    Program("dotlockfile", "LINE", refused=4, has_lock_file=True),
    Program("lockfile-progs", "LINE", refused=4, has_lock_file=True),
    Program("procmail's lockfile", "LINE", refused=73, has_lock_file=True),
]
