"""The examples with which case_upgrade_steps.py checks the upgrade steps for 2.0.0.

Each key is a part of one step's title in CHANGELOG.md.
"""
from dataclasses import dataclass


@dataclass
class Setup:
    """Shell commands for 1.0.0.  The step's Find command must report something only after `affected`."""
    unaffected: str
    affected: str
    undo: str = "true"
    new_check: str = "true"  # A command of 2.0.0 that must accept only the unaffected setup.


def script(unaffected: str, affected: str, name: str = "job") -> Setup:
    return Setup(f"cat >{name} <<'END'\n{unaffected}\nEND", f"cat >{name} <<'END'\n{affected}\nEND")


def mount_file(unaffected: str, affected: str) -> Setup:
    """1.0.0 must accept both settings, because an operator replaces the affected one before the upgrade."""
    path = "/etc/holdfast/mounts/example.conf"
    commands = (f"(grep -v '^http\\|^protect' /etc/holdfast/mounts/locks.conf; echo '{text}') >{path} && "
                f"mount.holdfast --config {path} --check /mnt" for text in (unaffected, affected))
    return Setup(*commands, f"rm {path}", f"/root/new/sbin/mount.holdfast --config {path} --check /mnt")


def daemon_file(name: str, unaffected: str, affected: str, refused_by: str = "") -> Setup:
    path = f"/etc/holdfast/{name}.conf"
    commands = (f"cp -n {path} saved; (cat saved; echo '{text}') >{path}" for text in (unaffected, affected))
    return Setup(*commands, f"cat saved >{path}",
                 f"/root/new/sbin/{refused_by} --config {path} --check" if refused_by else "true")


def remount(edit: str) -> str:
    return (f"sed -i '{edit}' /etc/holdfast/mounts/locks.conf && "
            "systemctl stop holdfast-mount@locks && systemctl start holdfast-mount@locks")


GITHUB = "issuer https://token.actions.githubusercontent.com\naudience holdfast\nroles-claim environment"


FINDS: dict[str, list[Setup]] = {
    "Locking by rename": [script("mv a b", "set -C; echo >/locks/new.$$\nmv /locks/new.$$ /locks/job")],
    "Every mount stops": [Setup("true", remount("s/^protect/#&/"), remount("s/^#protect/protect/"))],
    "A symbolic link is a lock": [Setup("flock /locks/link true", "ln -s me /locks/link; rm /locks/link")],
    "reads its file": [script("echo $HOLDFAST_TOKEN", "flock $F sed -n s/^token=//p $F")],
    "Text hides": [script("flock -u 9", "echo release >&9"), script("cat $F", "sed -n 's/^host=//p' /locks/job.pid")],
    "Teams can break": [Setup("install -d -m 1777 /locks/team", "chmod 2770 /locks/team", "rmdir /locks/team"),
                        Setup("true", "holdfast user add team --path team", "holdfast user remove team")],
    "returns while the lock": [script("for i in a; do break; done", "holdfast break --host web1 --yes")],
    "A lock file no longer": [Setup("flock /locks/a.lock true", "mkdir /locks/b.lock; rmdir /locks/b.lock")],
    "More calls leave": [script("echo >>/var/log/job", ": >>/locks/job")],
    "A non-blocking": [script("flock /locks/job work", "flock -xn /locks/job work")],
    "its lease is released": [script("holdfast run job -- work", "holdfast run --release-on-failure job -- work")],
    "has a TTL of 45 s": [script("holdfast run --ttl 45s job -- work", "holdfast run job -- work")],
    "async with lock": [script("with client.lock('a'):", "async with client.lock('a'):")],
    "revoke the administrators": [script("holdfast member list", "holdfast member remove 3")],
    "Revoking a host": [script("holdfast cert list", "holdfast cert revoke mount/web1")],
    "FleetLock keeps": [Setup("true", "holdfast run fleetlock/default -- true")],
    "Events, totals": [Setup("mkdir -m 755 /locks/team", "chmod 750 /locks/team", "rmdir /locks/team")],
    "create a missing path": [script("holdfast user list", "holdfast user add ci --path builds")],
    "counts as failed": [script("holdfast run job -- work", "holdfast run --at-least 1m job -- work")],
    "Some JSON": [script("holdfast ls", "holdfast ls --json")],
    "Traces are exported": [daemon_file("gateway", "# otlp http://localhost:4318", "otlp http://localhost:4318")],
    "A gateway refuses a policy": [daemon_file("gateway", "issuer https://sso.example\naudience holdfast", GITHUB,
                                               "holdfast-gateway")],
    "lost=freeze": [mount_file("lost=TERM", "lost=freeze"), mount_file("release sync", "release async"),
                    mount_file("lost=TERM,grace=500ms", "lost=TERM,grace=0"),
                    script("holdfast run --grace 0.5s job -- work", "holdfast run --grace 0s job -- work")],
    "Three former names": [mount_file("autorenew # keep the leases", "keep"), mount_file("files", "files,keep"),
                           daemon_file("node", "# found", "found", "holdfastd"),
                           script("holdfastd --bootstrap", "holdfastd --found"),
                           script("holdfast cluster invite --revoke 1", "holdfast cluster invite --end 1")],
    "quote a value": [mount_file('log "/var/log/a,b"', "log /var/log/a,b"),
                      mount_file("protect,session_ttl=10s,files", "ttl 30s,")],
    "cannot see or signal": [Setup("mkdir m; unshare --pid --fork --mount-proc flock /locks/seen true",
                                   "grep -v '^http\\|^protect' /etc/holdfast/mounts/locks.conf >m.conf; "
                                   "setsid -f unshare --pid --fork mount.holdfast --config m.conf -f m &>m.log; "
                                   "until [ -e m/.holdfast/status ]; do sleep 0.1; done; flock m/unseen true",
                                   "until umount m; do sleep 0.1; done")],
    "the file command": [script("echo release >&9", "echo release $token >/locks/job"),
                         script("holdfast ls", "holdfast release job --token 7")],
    "refuses to start without": [Setup("holdfast run job -- true", "holdfast run .wait=1s/job -- true")],
    "cannot be locked by": [Setup("true", "ln -s me /locks/link",
                                  "holdfast break link --token $(holdfast show link --json | jq .holds[].token)")],
    "must be unambiguous": [script("HOLDFAST_MOUNT=/locks", "HOLDFAST_URL=https://a:8443")],
    "fails with `EBUSY`": [script("mount /locks", "umount /locks")],
    "immutable": [script("mount /locks", "mount.holdfast local /srv/locks")],
    "while a host is silent": [script("holdfast status", "holdfast status --check")],
    "A restore on a host": [script("holdfast backup save b.tar.gz", "holdfast backup restore b.tar.gz")],
    "The setup commands": [script("holdfast cluster level", "holdfast cluster invite")],
    "needs a slash": [script("holdfast cert ./ca node/1", "holdfast cert ca node/1")],
    "The HTTP API": [script('{"ttl": 30}', '{"lock_delay": 172800}')],
    "need their period": [script("client.lock('a')", "client.run_once('a', work)")],
    "node-cron 4.7": [script("task.isExecuting()", "task.hasActiveRuns()", "coordinator.cjs")],
    "HAProxy 3.3": [script("default-server sni str(a) verifyhost a", "default-server verifyhost a", "haproxy.cfg")],
    "nginx 1.29.7": [script("keepalive_timeout 1s;\nupstream gateways_after_503 {\nkeepalive_timeout 1s;",
                            "keepalive_timeout 1s;\nupstream gateways_after_503 {", "nginx.conf")],
    "keeps working": [daemon_file("gateway", "# no-auth", "no-auth")],
}

# An affected cluster is too large or too old to set up.  Each command must be silent, but not after this replacement.
THRESHOLDS = {
    "certificate expires": (".expired", ".expired == false"),
    "one share of memory": ("> 0.5", ">= 0"),
    "A node's limit": ("1300", "0"),
    "16,384 waiters": ("> 16384", ">= 0"),
    "A mount limits": ("{4}", "+"),
    "Programs older": ("version=0", "version=1"),
    "below feature level 10": ("< 10", "< 11"),
}


@dataclass
class Change:
    """A script that runs in a new directory of a default mount, and its output on each version.

    `remedy` is the script after the step.  It must print `before` on both versions."""
    script: str
    before: str
    after: str
    remedy: str


RENAME = "(set -C; : >new1; : >new2) && {}mv new1 job && perl -e 'print q(two) if rename q(new2), q(job)'"
LINK = "ln -s me {0}; flock -n .holdfast echo two"
TOKEN = "flock job sed -n s/^token=.*/token/p {}"
NOTE = "exec 9>job; flock 9; echo busy >&9; setsid -w grep -c ^host= {} 9>&-"
THROTTLE = "set -C; : >{0}; set +C; {1}sleep 1; grep ^ttl_ms= $REPORTS/{0}"
CHANGES = {
    "Locking by rename": Change(RENAME.format(""), "", "two", RENAME.format("echo renew | tee new1 >new2 && ")),
    "A symbolic link is a lock": Change(LINK.format("job"), "", "two", LINK.format("job.lock")),
    "reads its file": Change(TOKEN.format("job"), "token", "", TOKEN.format("$REPORTS/job")),
    "Text hides": Change(NOTE.format("job"), "1", "0", NOTE.format("$REPORTS/job")),
    "A lock file no longer": Change(THROTTLE.format("job.lock", ""), "ttl_ms=30000", "ttl_ms=60000",
                                    THROTTLE.format("job", "")),
    "More calls leave": Change(": >>job; sleep 1; set -C; echo >job && echo locked", "locked", "",
                               "set -C; echo >job && echo locked"),
    "lost=freeze": Change("holdfast run --grace 0 ./job -- echo ran", "ran", "",
                          "holdfast run --grace 100ms ./job -- echo ran"),
}
