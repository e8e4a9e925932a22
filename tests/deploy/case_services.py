#!/usr/bin/python3
"""The units under a real systemd: a node and a gateway are started, reloaded, killed and stopped as holdfast.conf(5)
describes, and logrotate rotates their logs.

    case_services.py BUILDDIR [DIR]

DIR is a Debian system with systemd, logrotate, curl, openssl and the Holdfast packages, which are tested instead of the
build.  DIR is not modified.
"""
# seconds: 40
# sanitized: no
import signal

from booted import Booted
from cluster import check, equal, run_case, wait_for

UNITS = ["holdfastd", "holdfast-gateway", "holdfast-mount@locks"]
# In tenths of a `systemd-analyze security` score; 100 means unprotected.  A mount must be visible to all processes, so
# its unit cannot use private namespaces.
EXPOSURE_MAX = {"holdfastd.service": 20, "holdfast-gateway.service": 20, "holdfast-invitations.service": 30,
                "holdfast-renew.service": 30, "holdfast-mount@locks.service": 55}
HOLDFAST = "holdfast --cluster node.test:7100 --tls certs/client-me --timeout 30s"

NODE = """\
id 1
member 1=node.test:7000,node.test:7100
tls /etc/holdfast/tls
audit /var/log/holdfast/node/audit.log
"""
GATEWAY = """\
cluster node.test:7100
listen 127.0.0.1:8080
no-auth
tls /etc/holdfast/gateway
tls-cert /etc/holdfast/gateway/tls.crt
tls-key /etc/holdfast/gateway/tls.key
audit /var/log/holdfast/gateway/audit.log
"""
MOUNT = """\
source node.test:7100
tls /etc/holdfast/mount
session_ttl 10s
"""

FSTAB = "node.test:7100 /srv/locks holdfast tls=/etc/holdfast/mount,_netdev,x-systemd.after=holdfastd.service 0 0\n"

# Services that use locks until they stop, with the file that each locks and its start dependencies.  A killed mount
# stops them, so the one that must return has Restart=always, as docs/caveats.md advises.
LOCKERS = {
    "requires": ("/locks/requires", "Requires=holdfast-mount@locks.service\nAfter=holdfast-mount@locks.service\n"
                                    "[Service]\nRestart=always\nRestartSec=2"),
    "like-cron": ("/locks/like-cron", "After=remote-fs.target"),
    "fstab": ("/srv/locks/fstab", "After=remote-fs.target"),
}
LOCKER = """\
[Unit]
%s
[Service]
ExecStart=/root/locker %s /var/log/%s
[Install]
WantedBy=multi-user.target
"""
LOCKER_PROGRAM = """\
#!/bin/bash
exec 9>"$1"
flock 9 || exit
# systemd also signals the processes that appear while it stops a unit.
trap 'trap "" TERM; sleep 0.3; cat "${1%/*}/.holdfast/locks/${1##*/}" >"$2" 2>&1; exit' TERM
touch /run/locker.$$
while :; do sleep 0.1; done
"""


def service_users_have_group_access(m):
    """Every service user has the read access of the group holdfast, including one that predates the packages."""
    for user in UNITS[:2]:
        equal(m.run(f"id -nG {user}").stdout.split(), [user, "holdfast"], f"groups of {user}")


def units_pass_systemd_analyze(m):
    for unit, exposure in EXPOSURE_MAX.items():
        equal(m.run(f"systemd-analyze verify --man=no {unit} 2>&1").stdout, "", "verify")
        m.run(f"systemd-analyze security --offline=true --threshold={exposure} {m.show(unit, 'FragmentPath')}")


def unconfigured_services_name_their_files(m):
    """An unconfigured service names its configuration file and is not restarted."""
    for unit, place in zip(UNITS, ("node.conf", "gateway.conf", "mounts/locks.conf")):
        m.run(f"systemctl start {unit}", status=1)
        equal((m.show(unit, "ActiveState"), m.show(unit, "NRestarts")), ("failed", "0"), unit)
        said = m.journal(unit)
        check(f"/etc/holdfast/{place}" in said, f"{unit}: {said}")


def install_certificates(m):
    m.run("""
        holdfast cert certs node/1 gateway/web mount/booted client/me
        mkdir -p /etc/holdfast
        cp -r certs/node-1 /etc/holdfast/tls
        cp -r certs/gateway-web /etc/holdfast/gateway
        cp -r certs/mount-booted /etc/holdfast/mount
        chgrp -R holdfast /etc/holdfast/*
        chmod -R g+rX,o= /etc/holdfast/*
    """)


def dynamic_user_data_is_migrated(m):
    """Data from the released unit, which had DynamicUser=yes, is transferred to the new service user."""
    m.write("/etc/hosts", "127.0.0.1 localhost node.test\n")
    m.write("/etc/holdfast/node.conf", NODE)
    m.run("systemd-run --unit=before -p Type=notify -p DynamicUser=yes -p StateDirectory=holdfast/node "
          "-p LogsDirectory=holdfast/node -p SupplementaryGroups=holdfast holdfastd --config /etc/holdfast/node.conf")
    m.run(f"{HOLDFAST} acquire kept --ttl 1h; systemctl stop before")
    check(m.run("readlink -f /var/lib/holdfast/node").stdout.startswith("/var/lib/private/"), "as it used to be")


def service_restarts_until_its_name_resolves(m):
    """systemd restarts the service until its host name resolves."""
    m.write("/etc/hosts", "127.0.0.1 localhost\n")
    m.write("/etc/holdfast/node.conf", NODE)
    m.write("/etc/systemd/system/holdfastd.service.d/quick.conf", "[Service]\nRestartSec=50ms\n")
    m.run("systemctl daemon-reload; systemctl start holdfastd", status=1)
    wait_for("more starts than systemd allows by default", 60, lambda: int(m.show("holdfastd", "NRestarts")) > 5)
    m.write("/etc/hosts", "127.0.0.1 localhost node.test\n")
    wait_for("the node", 90, lambda: m.show("holdfastd", "ActiveState") == "active")
    owners = m.run("stat -c %U /var/lib/holdfast/node /var/lib/holdfast/node/*").stdout.split()
    equal(set(owners), {"holdfastd"}, "owners")
    check("kept" in m.run(f"{HOLDFAST} ls").stdout, "the data is there")


def etc_default_takes_precedence(m):
    """Options in /etc/default win, and need no other file."""
    m.run("systemctl stop holdfastd; mv /etc/holdfast/node.conf /root")
    options = NODE.replace("\n", " --").removesuffix(" --")
    m.write("/etc/default/holdfastd", f'HOLDFASTD_OPTIONS="--{options}"\n')
    m.run("systemctl start holdfastd")
    check("kept" in m.run(f"{HOLDFAST} ls").stdout, "the same data")
    m.run("systemctl stop holdfastd; mv /root/node.conf /etc/holdfast/; rm /etc/default/holdfastd")


def wait_for_lockers(m):
    """Wait for the lockers.  The lock file is unreliable: it shows a killed mount's lock until the session expires."""
    for name in LOCKERS:
        test = f"test -e /run/locker.$(systemctl show --value -p MainPID locker-{name})"
        wait_for(f"locker-{name} to hold its lock", 90, lambda test=test: m.run(test, status=None).returncode == 0, 0.1)


def lockers_start_after_the_mount(m):
    """When all units start together, services that need locks start after the mount is ready."""
    m.write("/etc/holdfast/gateway.conf", GATEWAY)
    m.write("/etc/holdfast/mounts/locks.conf", MOUNT)
    m.write("/root/locker", LOCKER_PROGRAM, 0o755)
    for name, (file, order) in LOCKERS.items():
        m.write(f"/etc/systemd/system/locker-{name}.service", LOCKER % (order, file, name))
    m.write("/etc/fstab", FSTAB)
    m.run("mkdir /srv/locks; systemctl daemon-reload")
    m.run("systemctl enable remote-fs.target")  # As Debian's package of systemd does.
    m.run(f"systemctl enable {' '.join(UNITS)} {' '.join('locker-' + name for name in LOCKERS)}")
    m.run("systemctl start multi-user.target")
    wait_for_lockers(m)


def certificate_at(m, address):
    return m.run(f"openssl s_client -connect {address} </dev/null 2>/dev/null | openssl x509 -noout -serial").stdout


def reload_keeps_locks(m):
    """A reload activates new certificates without losing a lock."""
    before = [certificate_at(m, address) for address in ("node.test:7100", "localhost:8080")]
    m.run("""
        mkdir old
        mv certs/node-1 certs/gateway-web certs/mount-booted old
        holdfast cert certs node/1 gateway/web mount/booted
        cp certs/node-1/* /etc/holdfast/tls/
        cp certs/gateway-web/* /etc/holdfast/gateway/
        cp certs/mount-booted/* /etc/holdfast/mount/
    """)
    m.run(f"systemctl reload {' '.join(UNITS)}")
    for address, old in zip(("node.test:7100", "localhost:8080"), before):
        wait_for(f"another certificate at {address}", 90, lambda a=address, o=old: certificate_at(m, a) not in ("", o))
    wait_for("the mount's", 90, lambda: "reloaded" in m.journal(UNITS[2]))


def is_new(m, unit, pid):
    """Return whether the service is running with a new pid."""
    return m.show(unit, "MainPID") not in ("0", pid) and m.show(unit, "ActiveState") == "active"


def killed_services_restart(m):
    """Killed services restart automatically, as do units that require the mount.  No dead mount remains."""
    before = {unit: m.show(unit, "MainPID") for unit in [*UNITS, "locker-requires"]}
    m.run(f"kill -9 {' '.join(before[unit] for unit in UNITS)}")
    for unit, pid in before.items():
        wait_for(f"{unit} again", 90, lambda u=unit, p=pid: is_new(m, u, p))
    m.run("until flock /locks/new true; do sleep 0.1; done")
    m.run("until curl --fail --silent --insecure https://localhost:8080/readyz; do sleep 0.1; done")
    equal(m.run("grep -c ' /locks fuse.holdfast' /proc/mounts").stdout, "1\n", "mounts")


def logs_reopen_after_rotation(m):
    """After logrotate runs with the Debian configuration, each daemon writes to a new log file."""
    logs = ["/var/log/holdfast/node/audit.log", "/var/log/holdfast/gateway/audit.log", "/var/log/holdfast-mount.log"]
    m.run("curl --insecure --header 'Origin: https://page.test' https://localhost:8080/locks/none")
    sizes = m.run(f"stat -c %s {' '.join(logs)}").stdout.split()
    said = m.run("logrotate --force --state /root/state /etc/logrotate.conf", status=None).stderr
    check("holdfast" not in said, said)
    equal(m.run(f"stat -c %s {'.1 '.join(logs[:2])}.1").stdout.split(), sizes[:2], "what there was")
    m.run("flock /locks/later true")
    wait_for("the next line", 90, lambda: "path=later" in m.read(logs[0]))


def lockers_stop_before_the_mount(m):
    """At shutdown, services stop before the mount and keep their locks until they exit."""
    m.run("systemctl restart locker-like-cron")  # It lost its lock when the mount was killed.
    wait_for_lockers(m)
    m.run("systemctl --no-block start poweroff.target", status=None)
    equal(m.unshare.wait(60), -signal.SIGINT, "exit status of init after poweroff")
    for name in LOCKERS:
        with open(f"{m.root}/var/log/{name}") as f:
            text = f.read()
        check("mode=exclusive" in text, f"{name}: {text}\n{m.last_words()}")
    with open(m.root + "/var/log/holdfast-mount.log") as f:
        check(f.read().startswith("ts="), "the mount's truncated log does not start with a record")
    check("ordering cycle" not in m.last_words(), m.last_words())


def main(t):
    system = t.arguments[0] if t.arguments else "/"
    with Booted(t, before="id -u holdfastd >/dev/null 2>&1 || useradd --system holdfastd", system=system) as m:
        for part in (service_users_have_group_access, units_pass_systemd_analyze,
                     unconfigured_services_name_their_files, install_certificates, dynamic_user_data_is_migrated,
                     service_restarts_until_its_name_resolves, etc_default_takes_precedence,
                     lockers_start_after_the_mount, reload_keeps_locks, killed_services_restart,
                     logs_reopen_after_rotation, lockers_stop_before_the_mount):
            part(m)


if __name__ == "__main__":
    run_case(main)
