#!/usr/bin/python3
"""`holdfast cluster create` under a real systemd: the services start, also after a reboot, and other machines can
join."""
# seconds: 10
# sanitized: no
import json

from booted import Booted
from cluster import check, equal, run_case, wait_for

UNIT = "holdfast-invitations.service"
PLACE = "/usr/local/lib/systemd/system"
EXPOSURE_MAX = 25  # In tenths of a `systemd-analyze security` score; 100 means unprotected.
ADDRESS = "10.99.0.1"  # Simulates an external address on the loopback interface.


def set_loopback_host_name(m):
    """Map the host name to a loopback address, as Debian does.  Other hosts cannot use that address."""
    m.run(f"ip address add {ADDRESS}/32 dev lo; ip link set lo up")
    m.write("/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 booted\n")


def refused(m, text, *words):
    done = m.run(text, status=1)
    check(all(word in done.stderr for word in words), f"$ {text}\n{done.stderr}")


def files_of_another_cluster_are_kept(m):
    """Files left by another cluster are not modified."""
    m.run("mkdir -p /var/lib/holdfast/node; touch /var/lib/holdfast/node/something")
    refused(m, f"holdfast cluster create --name {ADDRESS}", "/var/lib/holdfast/node")
    m.run("rm -r /var/lib/holdfast/node; test ! -e /etc/holdfast/ca")


def interrupted_create_resumes(m):
    """The command reports a port that is in use, and a second run resumes the setup."""
    m.run("systemd-run --quiet --unit=taken python3 -m http.server 7100")
    wait_for("another server", 90, lambda: m.run("ss -Hltn 'sport = 7100'").stdout)
    refused(m, f"holdfast cluster create --name {ADDRESS}", "7100")
    m.run("systemctl stop taken")


def main(t):
    with Booted(t) as m:
        m.run(f"systemd-analyze verify {UNIT}")
        m.run(f"systemd-analyze security --offline=true --threshold={EXPOSURE_MAX} {PLACE}/{UNIT}")
        set_loopback_host_name(m)
        files_of_another_cluster_are_kept(m)
        interrupted_create_resumes(m)
        made = json.loads(m.run("holdfast cluster create --json").stdout)
        equal(made["client_address"], ADDRESS + ":7100", "its address")
        m.run("set -C; echo x >/locks/job")
        for unit in ("holdfastd", "holdfast-mount@locks"):
            equal(m.run(f"systemctl is-enabled {unit}").stdout, "enabled\n", unit)

        # Reuse the machine as a client host, which has no mount and no mount certificate yet.
        m.run("systemctl stop holdfast-mount@locks; rm -r /etc/holdfast/mounts /etc/holdfast/tls-mount")
        word = made["invitations"][1]["word"]
        done = m.run(f"holdfast cluster join {word}", status=1)
        check("'booted'" in done.stderr, done.stderr)
        m.run(f"rm -r /etc/holdfast/ca/mount-booted; holdfast cluster join {word}; test -e /locks/job")
        for one in json.loads(m.run("holdfast cluster invite --list --json").stdout)["invitations"]:
            m.run(f"holdfast cluster invite --revoke {one['id']}")
        wait_for("the end of the service with the last word", 90, lambda: m.show(UNIT, "ActiveState") == "inactive")


if __name__ == "__main__":
    run_case(main)
