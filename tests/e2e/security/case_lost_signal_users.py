#!/usr/bin/python3
"""The mount option lost= affects only processes that the holder's user could signal."""
# seconds: 30
import fcntl
import os
import signal
import subprocess
import sys

from broken_mount import break_mount
from case_run import state
from cluster import check, equal, run_case, unmount, wait_for
from jobs import replace_daemon

USER, OTHER = 60001, 60002
# A service whose job locks a file as USER and exits.  The service keeps the file open, and takes the real, effective
# and saved user IDs from each line of its input.  It blocks SIGTERM, so that it can report whether one has arrived.
SERVICE = f"""
import fcntl, os, signal, sys
path, kind = sys.argv[1:]
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
if kind == "flock":
    fd = os.open(path, os.O_CREAT | os.O_RDWR, 0o666)
if os.fork() == 0:
    os.setuid({USER})
    if kind == "flock":
        fcntl.flock(fd, fcntl.LOCK_EX)
    else:
        os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR)
    os._exit(0)
assert os.wait()[1] == 0
for line in sys.stdin:
    os.setresuid(*map(int, line.split()))
    print(signal.SIGTERM in signal.sigpending(), flush=True)
"""
FOREIGN = [(0, 0, 0), (OTHER, OTHER, OTHER), (0, USER, 0)]
OWN = [(USER, USER, USER), (USER, 0, 0), (0, 0, USER)]


class Service:
    def __init__(self, m, kind, uids):
        self.name = "-".join(map(str, (m.name, kind, *uids)))
        self.process = subprocess.Popen([sys.executable, "-Sc", SERVICE, m.path(self.name), kind], text=True, bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.set_uids(*uids)

    def set_uids(self, *uids):
        check(state(self.process.pid) not in ("T", "Z"), f"{self.name} was stopped or killed")
        print(*uids, file=self.process.stdin)
        reply = self.process.stdout.readline().strip()
        check(reply, f"{self.name} has exited")
        return reply

    def has_sigterm(self):
        return self.set_uids(-1, -1, -1) == "True"

    def finish(self):
        self.process.communicate(timeout=60)
        equal(self.process.returncode, 0, f"exit status of {self.name}")


def mount(c, name, options):
    return c.mount(name, options=f"allow_other,ttl=10m,session_ttl=10m,timeout=60s,{options}")


def start_services(m, *kinds):
    return [[Service(m, kind, uids) for kind in kinds for uids in group] for group in (FOREIGN, OWN)]


def check_only_own_are_killed(foreign, own):
    for service in own:
        equal(service.process.wait(60), -signal.SIGKILL, f"exit status of {service.name}")
    for service in foreign:
        check(not service.has_sigterm(), f"{service.name} received SIGTERM")
        service.finish()


def break_lock(c, service):
    """Do not wait for the holder, because the mount may not stop another user's process."""
    c.cli("break", "--now", service.name, "--token", c.cli_json("show", service.name)["holds"][0]["token"])


def broken_locks_spare_other_users(c, name, options):
    m = mount(c, name, options)
    foreign, own = start_services(m, "flock", "lease")
    replace_daemon(m, m.kill_daemon)
    for service in foreign + own:
        break_lock(c, service)
    check_only_own_are_killed(foreign, own)


def unsignaled_lock_survives_an_outage(c):
    """A resumed session releases the locks of notified holders, but this holder has received no signal."""
    m = mount(c, "resumed", "lost=TERM,grace=1m,session_ttl=4s")
    foreign, own = Service(m, "flock", FOREIGN[0]), Service(m, "flock", OWN[0])
    c.nodes[1].process.stop()
    wait_for("SIGTERM", 60, own.has_sigterm)
    c.nodes[1].process.cont()
    own.finish()
    wait_for("the release of the notified holder's lock", 60, lambda: own.name not in c.cli("ls").stdout)
    check(c.cli_json("show", foreign.name)["holds"], "a lock was released without a notification")
    check(not foreign.has_sigterm(), "the root service received SIGTERM")
    foreign.finish()


def supervisor_spares_other_users(c, name, options):
    m = mount(c, name, f"{options},autorenew,session_ttl=5s")
    foreign, own = start_services(m, "flock", "lease")
    break_mount(c, m)
    m.process.wait(60)
    unmount(m.dir, lazily=True)
    check_only_own_are_killed(foreign, own)


def restored_kill_checks_the_current_user(c):
    m = mount(c, "restored", "lost=TERM,grace=5s")
    changing, own = Service(m, "lease", (USER, 0, 0)), Service(m, "lease", OWN[0])
    break_lock(c, changing)
    wait_for("SIGTERM", 60, changing.has_sigterm)
    changing.set_uids(0, 0, 0)
    replace_daemon(m, m.kill_daemon)
    break_lock(c, own)
    check_only_own_are_killed([], [own])
    changing.finish()


def foreign_parent_is_no_member(c):
    """This process is the parent of a helper that leaves a lease.  Its next worker and its own lock stay unaffected."""
    m = mount(c, "parent", "lost=TERM,grace=200ms")
    as_user = {"user": USER, "text": True, "stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    subprocess.run(["sh", "-Cc", ": >$0", m.path("left")], check=True, **as_user)
    c.cli("break", "--now", "left", "--token", c.cli_json("show", "left")["holds"][0]["token"])
    wait_for("the warning", 60, lambda: "not signaling" in m.process.text())
    worker = subprocess.Popen(["cat"], **as_user)
    with open(m.path("later"), "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    wait_for("the release of the parent's own lock", 60, lambda: "later" not in c.cli("ls").stdout)
    equal(worker.communicate("alive")[0], "alive", "output of the next worker")


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    os.umask(0)
    c = t.cluster(1, tls=True).start()
    for name, options in ("term", "lost=TERM,grace=200ms"), ("kill", "lost=KILL"):
        broken_locks_spare_other_users(c, name, options)
        supervisor_spares_other_users(c, f"supervisor-{name}", options)
    unsignaled_lock_survives_an_outage(c)
    restored_kill_checks_the_current_user(c)
    foreign_parent_is_no_member(c)


if __name__ == "__main__":
    run_case(main)
