#!/usr/bin/python3
"""An operator who follows the changelog finds what 2.0.0 breaks, and upgrades a working cluster without a lost lock.

The nodes a, b and c are set up as in the README of 1.0.0.  The host d has mounts with other options."""
# seconds: 120
# released: yes
# sanitized: no
import json
import re
import shlex
import shutil
from pathlib import Path

import released
from booted_fleet import booted_hosts
from cluster import Failed, Missing, check, equal, run_case, wait_for
from invitations import invite
from upgrade_step_examples import CHANGES, FINDS, THRESHOLDS

CHANGELOG = (Path(__file__).resolve().parents[2] / "CHANGELOG.md").read_text("utf-8")
STEPS = CHANGELOG.partition("### Upgrade steps for 2.0.0")[2].partition("\n## ")[0]
HOLDS = re.search(r"^holds\(\).*?^}", STEPS, re.M | re.S)[0]
PROGRAMS = ["bin/holdfast", "sbin/holdfastd", "sbin/holdfast-gateway", "sbin/mount.holdfast"]
# The mounts of d: their options on 1.0.0, and the line that the operator adds after the host's upgrade.
MOUNTS = {"locks": ("", ""), "quick": ("", "session_ttl=10s"), "loose": ("", "noprotect"), "slow": ("", "grace=20s"),
          "signaled": ("lost=HUP", ""), "lockfiles": ("files,protect", "")}
STANDBY = """[Unit]
Wants=holdfast-mount@locks.service
After=holdfast-mount@locks.service
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=holdfast run --service --grace 30s /locks/app -- sleep infinity
KillMode=mixed
SuccessExitStatus=143
Restart=always
RestartSec=1s
"""
LIBRARY_HOLDER = """import holdfast
with holdfast.Client().lock("shop/web", wait=60) as lock:
    lock.lost.wait()
"""
CRON = """PATH=/usr/local/bin:/usr/bin:/bin
* * * * * root holdfast run --ttl 45s --wait 0 --quiet --at-least 50s --at-most 10m /locks/report -- true
"""


def find_command(title):
    """Return the Find command of the one step whose title contains this text."""
    steps = [step for step in re.split(r"^- \*\*|^#### .*\n\n", STEPS, flags=re.M)
             if title in " ".join(step.partition("**")[0].split())[:120] and "Find: " in step]
    equal(len(steps), 1, f"the number of steps about '{title}'")
    return re.search(r"Find: `(.*)`", steps[0])[1]


def find(host, command, directory="."):
    done = host.run(f"cd {directory}\n{HOLDS}\n{command}", status=None)
    equal(done.stderr, "", f"the errors of {command}")
    return done.stdout


def check_find_commands(host):
    equal({find_command(title) for title in {*FINDS, *THRESHOLDS}}, set(re.findall(r"Find: `(.*)`", STEPS)),
          "the Find commands that have an example")
    for title, setups in FINDS.items():
        command = find_command(title)
        for setup in setups:
            directory = host.run("mktemp -d").stdout.strip()
            host.run(f"cd {directory}; {setup.unaffected}")
            equal(find(host, command, directory), "", f"the output of {command} after {setup.unaffected}")
            host.run(f"cd {directory}; {setup.new_check}")
            host.run(f"cd {directory}; {setup.affected}")
            wait_for(f"{command} to report {setup.affected}", 20, lambda: find(host, command, directory), 0.5)
            if setup.new_check != "true":
                host.run(f"cd {directory}; ! {setup.new_check}")
            host.run(f"cd {directory}; {setup.undo}")
    for title, (threshold, lower) in THRESHOLDS.items():
        command = find_command(title)
        equal(find(host, command), "", f"the output of {command}")
        check(find(host, command.replace(threshold, lower)), f"{command} reports nothing with {lower}")


def check_changes(host, is_upgraded):
    def output(script):
        start = "cd $(mktemp -d -p /locks); REPORTS=/locks/.holdfast/locks/${PWD#/locks/}; "
        return host.run(f"setsid -w bash -c {shlex.quote(start + script)}", status=None).stdout.strip()

    for change in CHANGES.values():
        equal(output(change.script), change.after if is_upgraded else change.before, f"the output of {change.script}")
        equal(output(change.remedy), change.before, f"the output of {change.remedy}")


def query(host, command):
    return json.loads(host.run(f"holdfast {command} --json").stdout)


def mount_status(host, name):
    return dict(line.split("=", 1) for line in host.read(f"/{name}/.holdfast/status").splitlines())


def install_old(host, directory):
    """Install the programs and the Python library of 1.0.0.  The unit files of both versions are the same."""
    host.run("mkdir new && cp -a /usr/local/bin /usr/local/sbin new/")
    shutil.copytree(Path(directory, "../source/tools/clients/python"), Path(host.root, "root/library"))
    for path in PROGRAMS:
        shutil.copy(Path(directory, Path(path).name), Path(host.root, "usr/local", path))


def install_new(host):
    """Follow "Source installations" in docs/operations/upgrade.md."""
    host.run("; ".join(f"install new/{path} /usr/local/{path}" for path in PROGRAMS))
    host.run("systemctl daemon-reload && systemctl try-restart holdfast-gateway holdfast-invitations holdfast-renew")
    for name in MOUNTS if host.name == "d" else ["locks"]:
        host.run(f"kill -USR2 $(sed -n 's/^pid=//p' /{name}/.holdfast/status)")
        wait_for(f"the upgrade of /{name}", 60, lambda: mount_status(host, name).get("version") != "1.0.0", 0.2)


def set_up_cluster(a, b, c, d):
    a.run("holdfast cluster create --protect")
    for host in b, c:
        host.run(f"holdfast cluster join --protect {invite(a, 'node')}")
    d.run(f"holdfast cluster join {invite(a, 'mount')}")
    b.run(f"holdfast cluster join {invite(a, 'gateway')}")  # Without a name, it gets no-auth.
    c.run(f"holdfast cluster join {invite(a, 'gateway --name c')}")  # Without cluster users, it gets the user app.
    a.run("holdfast user add first --path first")
    a.run(f"holdfast cluster join {invite(a, 'gateway --name a')} && holdfast user remove first")
    for name, (options, _) in list(MOUNTS.items())[1:]:
        d.run(f"cd /etc/holdfast/mounts; (grep -v ^http locks.conf; echo {options}) >{name}.conf; "
              f"systemctl start holdfast-mount@{name}")


def add_teams(a, d):
    for number, team in enumerate(("pay", "shop"), 2001):
        d.write(f"/root/{team}.login", a.run(f"holdfast user add {team} --path {team}").stdout)
        d.run(f"groupadd -g {number} {team} && useradd -u {number} -g {team} {team}1 && "
              f"useradd -u {number + 10} -g {team} {team}2 && install -d -m 2770 -g {team} /locks/{team}")
    d.write("/root/ca.crt", a.read("/etc/holdfast/tls-gateway/ca.crt"))


def http(host, team, verb, **body):
    return host.run(f"curl -s -o /dev/null -w '%{{http_code}}' --cacert ca.crt -u $(cat {team}.login) "
                    f"https://a:8443/locks/{verb} -d '{json.dumps(body)}'").stdout


def start_jobs(a, b, c, d):
    """Start the standby, the cron job and the holders.  Return the host of each holder, by its lock."""
    for host in a, b:
        host.write("/etc/systemd/system/app.service", STANDBY)
        host.run("systemctl daemon-reload && systemctl start app")
    for host in a, b, c, d:
        host.write("/etc/cron.d/report", CRON)
        host.run("systemctl start cron")
    d.write("/root/holder.py", LIBRARY_HOLDER)
    jobs = {"shop/web": (d, "cd /root; PYTHONPATH=library HOLDFAST_URL=https://a:8443 HOLDFAST_CA_FILE=ca.crt "
                            "HOLDFAST_BASIC_AUTH=$(cat shop.login) exec python3 holder.py"),
            "daemon.pid": (d, "set -C; echo 4711 >/lockfiles/daemon.pid; exec sleep infinity"),
            "leader": (c, "exec sleep infinity 9<>/locks/.wait=forever/leader"),
            "pool": (c, "exec holdfast run --any pool spare -- sleep infinity"),
            "kept": (d, "set -C; : >/locks/kept; set +C; echo keep >/locks/kept; exec sleep infinity"),
            "pay/job": (d, "exec setpriv --reuid pay1 --regid pay --clear-groups flock /locks/pay/job sleep infinity"),
            "shop/job": (d, "exec setpriv --reuid shop1 --regid shop --clear-groups flock /locks/shop/job sleep 1d"),
            **{f"on-{name}": (d, f"exec flock /{name}/on-{name} sleep infinity") for name in MOUNTS}}
    for name, (host, script) in jobs.items():
        host.run(f"systemd-run --unit {unit_of(name)} bash -c '{script}'")
    equal(http(d, "pay", "acquire", lock_id="pay/web", owner_id="w1", ttl=3600), "200", "the status of an acquire")
    wait_for("the holders", 60, lambda: {*jobs, "app"} <= tokens(a).keys(), 0.5)
    return {name: host for name, (host, _) in jobs.items()}


def unit_of(lock):
    return "job-" + lock.replace("/", "-")


def tokens(admin):
    """Return the token of each lock that the holders must keep."""
    return {lock["path"]: lock["holds"][0]["token"] for lock in query(admin, "ls")["locks"]
            if lock["holds"] and lock["path"] != "report" and not lock["path"].startswith("tmp.")}


def upgrade_nodes(a, b, c):
    """Follow "Upgrade the nodes" in docs/operations/upgrade.md."""
    a.run("holdfast status --check && holdfast backup save before-upgrade.tar.gz && holdfast cluster level --hold")
    a.run("holdfast leader transfer 1")
    for number, host in (2, b), (3, c), (1, a):
        a.run(f"holdfast member check {number}")
        host.run("systemctl stop holdfastd && echo level-wait 1s >>/etc/holdfast/node.conf")
        install_new(host)
        host.run("systemctl start holdfastd")
        host.run("timeout 60 sh -c 'until holdfast status --check; do sleep 1; done'")
        if host is b:
            a.run("holdfast leader transfer 2; sleep 2; holdfast leader transfer 1")
            b.run("holdfast status --check")


def check_mount_times(d):
    wanted = {"locks": ("yes", "45000", "5000"), "quick": ("yes", "10000", "5000"), "loose": ("no", "10000", "0"),
              "slow": ("yes", "45000", "20000"), "signaled": ("yes", "45000", "5000"),
              "lockfiles": ("yes", "45000", "5000")}

    def times():
        return {name: tuple(map(mount_status(d, name).get, ("protect", "session_ttl_ms", "session_grace_ms")))
                for name in MOUNTS}

    try:
        wait_for("the new times", 60, lambda: times() == wanted, 0.5)
    except Failed:
        equal(times(), wanted, "the protection, TTL and grace period of the mounts")


def check_team_breaks(a, d):
    """A member can stop a teammate's job, unless the directory is sticky."""
    held = tokens(a)
    d.run("chmod +t /locks/shop")
    d.run(f"sleep 1; runuser -u shop2 -- holdfast break shop/job --token {held['shop/job']}", status=77)
    d.run(f"runuser -u pay2 -- holdfast break pay/job --token {held['pay/job']}")
    d.run("flock --wait 60 /locks/pay/job true")
    wait_for("the broken job to stop", 60, lambda: d.show(unit_of("pay/job"), "ActiveState") != "active", 0.2)


def close_gateways(a, *hosts):
    def causes():
        return sorted(gateway["cause"] for gateway in query(a, "status")["open_gateways"])

    equal(causes(), ["app", "no-auth"], "the open gateways")
    on_node, *on_gateway = re.search(r"To close one.*?```sh\n(.*?)```", STEPS, re.S)[1].splitlines()
    a.run(on_node)
    for host, url in zip(hosts, ("http://127.0.0.1:8080", "https://c:8443")):
        host.run(" && ".join(f"{{ {line}; }}" for line in on_gateway))
        curl = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert /etc/holdfast/tls-gateway/ca.crt {url}/locks"
        wait_for(f"the login at {url}", 60,
                 lambda: host.run(f"{curl} -u {a.read('web.login')}", status=None).stdout == "200", 0.5)
        equal(host.run(curl).stdout, "401", f"the status of {url} without a login")
    wait_for("no open gateway", 60, lambda: not causes(), 0.5)


def check_cron_runs(a, since):
    def starts():
        return [record["start"] for record in query(a, "history report")["records"]]

    wait_for("a run after the upgrade", 90, lambda: max(starts(), default="") > since, 1)
    minutes = [start[:len("2027-01-01T00:00")] for start in starts()]
    equal(len(set(minutes)), len(minutes), f"the number of different minutes in {minutes}")


def upgrade(a, b, c, d):
    set_up_cluster(a, b, c, d)
    check_find_commands(a)
    for host in b, c:
        check(find(host, find_command("keeps working")), f"the open gateway on {host.name} is not found")
    check(find(d, find_command("Every mount stops")), "the default mount of d is not found")
    add_teams(a, d)
    check_changes(d, is_upgraded=False)
    jobs = start_jobs(a, b, c, d)
    held = tokens(a)

    def verify(step):
        equal(tokens(a), held, f"the tokens after {step}")
        for name, host in jobs.items():
            equal(host.show(unit_of(name), "ActiveState"), "active", f"the job '{name}' after {step}")
        equal(http(d, "pay", "renew", lock_id="pay/web", owner_id="w1", ttl=3600), "200", f"a renewal after {step}")

    upgrade_nodes(a, b, c)
    verify("the upgrade of the nodes")
    install_new(d)
    for name, (_, option) in MOUNTS.items():
        if option:
            d.run(f"echo {option} >>/etc/holdfast/mounts/{name}.conf && systemctl restart holdfast-mount@{name}")
    verify("the upgrade of the mounts")
    for host in b, a:
        host.run("systemctl restart app")
    wait_for("the standby", 60, lambda: tokens(a).get("app", 0) > held["app"], 0.5)
    held["app"] = tokens(a)["app"]
    a.run("holdfast cluster level --release")
    wait_for("feature level 11", 60, lambda: query(a, "cluster level")["level"] > 10, 0.5)
    risen = a.run("date -u +%FT%T").stdout.strip()
    check_mount_times(d)
    verify("the rise of the feature level")
    check_changes(d, is_upgraded=True)
    close_gateways(a, b, c)
    check_team_breaks(a, d)
    check_cron_runs(a, risen)
    a.run("holdfast status --check")


def main(t):
    if not shutil.which("cron"):
        raise Missing("cron", "deploy")
    old = released.programs(released.RELEASES["1.0.0"])
    with booted_hosts(t, ("a", "b", "c", "d")) as hosts:
        for host in hosts:
            install_old(host, old)
        try:
            upgrade(*hosts)
        except Failed:
            for host in hosts:
                print(host.last_words())
            raise


if __name__ == "__main__":
    run_case(main)
