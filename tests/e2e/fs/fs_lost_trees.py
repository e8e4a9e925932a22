"""A loss or the end of a mount stops every member of a job and no bystander, in random trees and real programs.

HOLDFAST_TEST_TREES sets the number of random trees for each event."""
# seconds: 30
# quiet: yes
import contextlib
import fcntl
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import process_trees
from cluster import wait_for
from mountlib import free_ports
from races import SHORT_SESSION, SHORT_TTL_MS, WINDOW_S, attempt, paused_supervisor, racing
from scheduling import give_service_weight
from seed import SEED, rng
from stopping_jobs import crash, is_working, status_of, systemd

# seconds: 75
OPTIONS = None
BATCH = 4 if "HOLDFAST_TEST_SLOW" in os.environ else 14
N_TREES = int(os.environ.get("HOLDFAST_TEST_TREES", BATCH))
GRACE = "lost=TERM,grace=2s,allow_other"
SHORT_TTLS = f"{SHORT_SESSION},ttl={SHORT_TTL_MS}ms"


class Tree(contextlib.ExitStack):
    """Processes that report their roles as process_trees.py does."""

    def __init__(self, race, name, argv, n_lines):
        super().__init__()
        self.name, self.locks = name, ["job"]
        self.host, self.other = race.hosts()
        self.log = Path(self.enter_context(tempfile.NamedTemporaryFile()).name)
        self.root = subprocess.Popen([*argv, self.host.path("job"), self.log], start_new_session=True,
                                     stderr=subprocess.DEVNULL)
        self.callback(self.stop)
        wait_for(lambda: len(self.log.read_text().splitlines()) >= n_lines)
        wait_for(lambda: not any(map(is_working, self.pids("exited"))))

    def pids(self, *roles):
        return [int(pid) for role, pid in map(str.split, self.log.read_text().splitlines()) if role in roles]

    def working_members(self):
        return list(filter(is_working, self.pids("member")))

    def stop(self):
        for pid in self.root.pid, *self.pids("member", "bystander"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.root.wait()

    def take_over(self, lock):
        fcntl.flock(self.other.open(lock, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
        working = self.working_members()
        assert not working, f"{self.name}: {working} still run after the next grant of {lock}"


def random_tree(race, seed):
    way, holder, n_lines = process_trees.plan(seed)
    tree = Tree(race, f"seed {seed} ({way})", [sys.executable, "-IS", process_trees.__file__, str(seed)], n_lines)
    tree.locks = [] if way == "leftover lease" else ["job", "job.2"] if holder.second_way else ["job"]
    return tree


def real_trees(race):
    """Commands under flock(1) that pass no descriptor to the process that works."""
    work = 'sh -c \'trap "" TERM; echo member $$ >>"$0"; exec sleep 600\' "$LOG"'
    commands = {
        "ssh": ["ssh", "-F", "/dev/null", "-o", f"ProxyCommand={work}", "none"],
        "Python": [sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1], shell=True)", work],
        "Node.js": ["node", "-e", "child_process.execSync(process.argv[1])", work],
        "flock --close": ["sh", "-c", work],
    }
    for name, command in commands.items():
        script = f'echo bystander $$ >>"$2"; LOG=$2 flock {"--close" * ("close" in name)} "$1" {shlex.join(command)}'
        yield Tree(race, name, ["sh", "-c", script + "; exec sleep 600", "sh"], 2)


def check_trees(event, options, cause, first_seed):
    """Call cause(race, trees) for batches of trees.  It returns when the members must have stopped."""
    seeds = range(SEED * 10**6 + first_seed, SEED * 10**6 + first_seed + N_TREES)
    for begin in range(0, N_TREES, BATCH):
        with racing(options, "") as race, contextlib.ExitStack() as stack:
            trees = [stack.enter_context(tree) for tree in real_trees(race)] if begin == 0 else []
            trees += [stack.enter_context(random_tree(race, seed)) for seed in seeds[begin:begin + BATCH]]
            if begin // BATCH % 3 == 2:
                crash(race.mounts[0])
                race.settle()
            cause(race, trees)
            time.sleep(WINDOW_S)
            for tree in trees:
                assert all(map(is_working, tree.pids("bystander"))), f"{tree.name}: {event} has ended a bystander"


def check_next_holders(race, trees, cause):
    give_service_weight(race.mounts[0].daemon(), race.mounts[0].process.pid)
    takers = [race.queue(tree.take_over, lock) for tree in trees for lock in tree.locks]
    cause()
    try:
        for taker in takers:
            taker.returned()
    except AssertionError as error:
        raise AssertionError(f"{error}\n{race.mounts[0].process.text()[-6000:]}") from None


def test_partition_stops_the_job_before_the_next_grant():
    check_trees("the partition", f"{GRACE},{SHORT_TTLS}",
                lambda race, trees: check_next_holders(race, trees, race.gate.partition), 0)


def test_break_stops_the_job_after_the_grace_period():
    def cause(race, trees):
        takers = [race.queue(tree.take_over, lock) for tree in trees for lock in tree.locks[1:]]
        for tree in trees:
            race.break_lock(tree.host, "job")
        for taker in takers:
            taker.returned()
        for tree in trees:
            wait_for(f"the end of {tree.name}", 60, lambda: not tree.working_members())

    check_trees("the break", GRACE, cause, 100000)


@contextlib.contextmanager
def daemon_dies_at_signal(mount, n):
    """Kill the daemon at its nth pidfd_send_signal(2), which it calls about twice for each member."""
    pid = mount.daemon()
    with subprocess.Popen(["strace", "-qq", "-o/dev/null", f"-p{pid}", "-etrace=pidfd_send_signal",
                           f"-einject=pidfd_send_signal:signal=KILL:when={n}"]) as strace:
        try:
            wait_for(lambda: int(status_of(pid)["TracerPid"]))
            yield
            wait_for(lambda: mount.daemon() not in (pid, None))
        finally:
            strace.kill()


def test_crash_between_the_signals_of_a_partition_hides_no_member():
    def cause(race, trees):
        with daemon_dies_at_signal(race.mounts[0], choices.randrange(6, 4 * len(trees))):
            check_next_holders(race, trees, race.gate.partition)

    choices = rng("partition")
    check_trees("the partition", f"lost=TERM,grace=5s,allow_other,{SHORT_TTLS}", cause, 300000)


def test_late_restart_of_the_daemon_does_not_postpone_the_kill():
    def restart_late(race):
        mount = race.mounts[0]
        race.gate.partition()
        wait_for(lambda: "signaling the holder of a lost lock" in mount.process.text())
        with paused_supervisor(mount):
            mount.kill_daemon()
            time.sleep(1.5)  # Much longer than the margin between SIGKILL and the next grant.

    check_trees("the partition", f"lost=TERM,grace=5s,allow_other,{SHORT_TTLS}",
                lambda race, trees: check_next_holders(race, trees, lambda: restart_late(race)), 600000)


def test_crash_between_the_signals_of_a_break_hides_no_member():
    for options in GRACE, "lost=KILL":
        with racing(options, "") as race:
            for tree in real_trees(race):
                with tree, daemon_dies_at_signal(race.mounts[0], 6):
                    race.break_lock(tree.host, "job")
                    wait_for(f"the end of {tree.name}", 60, lambda: not tree.working_members())
                # The lock of the exited job passes to this process, so its loss can fail a call of the next job.
                wait_for(lambda: attempt(race.settle) == "ok")


def test_shutdown_releases_a_lock_after_its_whole_job():
    with systemd("echo stopping"):
        check_trees("the shutdown", GRACE,
                    lambda race, trees: check_next_holders(race, trees, race.mounts[0].process.shut_down), 200000)


def test_terminated_mount_releases_a_lock_after_its_whole_job():
    check_trees("SIGTERM", GRACE,
                lambda race, trees: check_next_holders(race, trees, race.mounts[0].process.shut_down), 400000)


def test_killed_supervisor_stops_the_job_before_the_next_grant():
    check_trees("the death of the supervisor", GRACE,
                lambda race, trees: check_next_holders(race, trees, race.mounts[0].kill), 500000)


def test_locks_are_left_to_expire_if_systemd_does_not_answer():
    for script, result in ("exit 1", "EAGAIN"), ("echo degraded; exit 1", "ok"):
        with systemd(script), racing() as race:
            with Tree(race, script, ["sh", "-c", 'flock "$0" sh -c \'echo member $$ >>"$0"; exec sleep 600\' "$1"'],
                      1) as tree:
                race.mounts[0].process.shut_down()
                fd = tree.other.open("job", os.O_RDWR | os.O_CREAT)
                assert attempt(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) == result, script


def test_healed_partition_releases_a_lock_after_its_whole_job():
    with racing(f"lost=TERM,grace=10m,{SHORT_SESSION}", "") as race, contextlib.ExitStack() as stack:
        trees = [stack.enter_context(tree) for tree in real_trees(race)]
        takers = [race.queue(tree.take_over, "job") for tree in trees]
        race.gate.partition()
        for tree in trees:
            wait_for(lambda: Path(f"/proc/{tree.root.pid}/comm").read_text() == "sleep\n")  # flock(1) has died.
        race.gate.reconnect()
        wait_for(lambda: attempt(race.settle) == "ok")
        time.sleep(WINDOW_S)
        for tree, taker in zip(trees, takers):
            assert taker.is_alive(), f"{tree.name}: {taker.error}"
            os.kill(*tree.pids("member"), signal.SIGKILL)
            taker.returned()


def test_flock_from_another_session_waits_for_a_leftover_lease():
    script = 'setsid --wait sh -c \'(set -C; : >"$0"); flock -n "$0" echo same session\' "$0"'
    with racing() as race:
        path = race.hosts()[0].path("job")
        assert subprocess.check_output(["sh", "-c", script, path], text=True) == "same session\n"
        subprocess.run(["sh", "-c", 'set -C; : >"$0.left"', path], start_new_session=True, check=True)
        assert subprocess.run(["flock", "-n", f"{path}.left", "true"]).returncode == 1
        os.unlink(f"{path}.left")  # The right to remove it still passes to the ancestors.


def start_cron(directory, job):
    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "this test changes /run; use tests/cases"
    Path("/run/crond.reboot").unlink(missing_ok=True)
    (directory / "cron.d").mkdir()
    (directory / "cron.d/job").write_text(f'MAILTO=""\n@reboot root {job}\n')
    script = ('mount --bind "$0/cron.d" /etc/cron.d && mount --bind /dev/null /etc/crontab && '
              "mount -t tmpfs spool /var/spool/cron && exec /usr/sbin/cron -f")
    return subprocess.Popen(["unshare", "--mount", "sh", "-c", script, directory], start_new_session=True)


def start_sshd(directory, job):
    key, port = directory / "key", free_ports(1)[0]
    os.makedirs("/run/sshd", exist_ok=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    sshd = subprocess.Popen(["/usr/sbin/sshd", "-D", "-f", "/dev/null", "-h", key,
                             "-o", f"ListenAddress=127.0.0.1:{port}",
                             "-o", f"AuthorizedKeysFile={key}.pub", "-o", "StrictModes=no", "-o", "UsePAM=yes"],
                            start_new_session=True)
    ssh = ["ssh", "-q", "-F", "/dev/null", "-i", key, "-p", str(port), "-o", "StrictHostKeyChecking=no",
           "-o", "UserKnownHostsFile=/dev/null", "-o", "BatchMode=yes", "127.0.0.1", job]
    wait_for(lambda: subprocess.run(ssh, stdin=subprocess.DEVNULL).returncode == 0, pause=0.2)
    return sshd


def test_leftover_lease_does_not_end_cron_or_sshd():
    for start in start_cron, start_sshd:
        with racing("lost=KILL") as race, tempfile.TemporaryDirectory() as directory:
            host, pid_file = race.hosts()[0], Path(directory, "pid")
            service = start(Path(directory), f"set -C; : >{host.path('job')} && echo $PPID >{pid_file}")
            try:
                parent = int(wait_for(lambda: pid_file.exists() and pid_file.read_text()))
                wait_for(lambda: not is_working(parent))
                race.break_lock(host, "job")
                wait_for(lambda: host.lock_name("job") in Path(race.mounts[0].base, "mount.log").read_text())
                assert is_working(service.pid), f"{start.__name__}: the service was killed"
            finally:
                service.kill()
                service.wait()
