"""The services of docs/guides/existing-programs.md, and how to run each."""
from works_with import Program

CELERY = """
import os, signal, subprocess
from celery import Celery
from celery.signals import beat_init

app = Celery("app", broker="memory://")

@beat_init.connect
def begin(**_):
    subprocess.run(["work"])
    os.kill(os.getpid(), signal.SIGTERM)
"""
DAEMON = """
import subprocess, sys
from daemon import DaemonContext
from daemon.pidfile import TimeoutPIDLockFile

context = LINE
context.detach_process, context.stdout, context.stderr = False, sys.stdout, sys.stderr
with context:
    subprocess.run(["work"])
"""
# Imitates ctdbd: the helper prints 0 once it has the lock, and holds the lock until it exits.
CTDB = """
lock=$(sed 's/^recovery lock = //' <<<'LINE')
exec 3< <(exec /usr/libexec/ctdb/ctdb_mutex_fcntl_helper "$lock")
helper=$!
read -r -n 1 -u 3 answer
[ "$answer" = 0 ] || exit "$answer"
work
kill $helper
wait $helper || [ $? = 143 ]
"""
RSNAPSHOT = """config_version	1.2
snapshot_root	/root/snapshots/
cmd_cp	/bin/cp
cmd_rm	/bin/rm
cmd_rsync	/usr/bin/rsync
cmd_preexec	/usr/local/bin/work
interval	daily	7
backup	/root/data/	localhost/
"""
RSYNCD = """LINE
max connections = 1
use chroot = no
uid = 0
[data]
path = /root/data
pre-xfer exec = /usr/local/bin/work
"""
RSYNC = "RSYNC_CONNECT_PROG='rsync --daemon --config=rsyncd.conf' rsync -r rsync://web1/data/ copy"
# Borg asks for the passphrase when it has its own lock, in the repository that all hosts see.
BORG = """
export BORG_RELOCATED_REPO_ACCESS_IS_OK=yes BORG_PASSCOMMAND="sh -c 'work; echo secret'"
now=$(date +%s); while [ "$(date +%s)" = "$now" ]; do sleep 0.05; done # An archive's name is its second.
LINE
"""
BORG_INIT = """
mkdir -p /srv && mount -t tmpfs tmpfs /srv # Borg would otherwise back up the real host's files.
ln -sfn /run/machines/backup /backup
[ -e /backup ] || BORG_PASSPHRASE=secret borg init -e repokey /run/machines/backup >/dev/null 2>&1
"""
FLUFL = """
import subprocess
from flufl.lock import Lock

with LINE:
    subprocess.run(["work"])
"""
EMACS = """LINE
(find-file "/root/report.txt")
(insert "text")
(call-process "work")
(save-buffer)
"""
# Emacs locks with a symbolic link, which stays on a default mount.  A query on the holder's host removes a stale one.
EMACS_STALE = """LINE
(file-locked-p "/root/report.txt")
"""
PROGRAMS = [
    Program("Celery beat", 'celery() { python3 -m celery "$@"; }; LINE --schedule=/root/schedule',
            files={"/root/app.py": CELERY}, pid_file="beat.pid", refused_by_pid=73, has_lock_file=True),
    Program("python-daemon", "python3 service.py", files={"/root/service.py": DAEMON}, pid_file="service.pid",
            has_lock_file=True),
    Program("CTDB", CTDB),
    Program("rsnapshot", "sed 's/ /\\t/' line >>rsnapshot.conf; rsnapshot -c rsnapshot.conf daily",
            files={"/root/rsnapshot.conf": RSNAPSHOT, "/root/line": "LINE\n", "/root/data/file": "x\n"},
            pid_file="rsnapshot.pid", has_lock_file=True),
    Program("rsync's daemon", RSYNC, refused=5,
            files={"/root/rsyncd.conf": RSYNCD, "/root/data/file": "x\n"}),
    Program("Borg", BORG, waits=True, before=BORG_INIT),
    Program("flufl.lock", "python3 report.py", waits=True, files={"/root/report.py": FLUFL}, has_lock_file=True),
    Program("Emacs", "emacs --batch --load init.el", refused=255, says="root@HOST",
            files={"/root/init.el": EMACS, "/root/stale.el": EMACS_STALE},
            before="mkdir -p /locks/emacs; chmod 1777 /locks/emacs", has_lock_file=True,
            after_kill="emacs --batch --load stale.el"),
]
