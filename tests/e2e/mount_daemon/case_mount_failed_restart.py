#!/usr/bin/python3
"""A restart, live upgrade or takeover that fails keeps the mount's locks, or signals their holders."""
# seconds: 42
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from cluster import Process, check, equal, run_case, wait_for
from service_manager import Manager
from stopping_jobs import is_working

LIMIT_S = 60
HOLDER = """
import fcntl, signal, sys
signal.signal(signal.SIGTERM, lambda *_: print("signaled", flush=True))
lock = open(sys.argv[1], "a")
fcntl.flock(lock, fcntl.LOCK_EX)
print("locked", flush=True)
sys.stdin.read()
"""


class Service(Manager):
    def __init__(self, t, c):
        self.dir = t.directory + "/mnt"
        self.file = Path(t.directory, "locks.conf")
        self.valid = (f"source {c.addresses()}\nlost TERM\ngrace 2s\ntimeout 60s\nnoguard\ntake_over\n"
                      "x-note 'a \"quoted\" \\ #value'\n")
        self.program = Path(shutil.copy(t.program("mount.holdfast"), t.directory))
        super().__init__(t, [str(self.program), "--config", str(self.file), "--foreground", self.dir])

    def start_with(self, text, session_ttl="10m"):
        self.file.write_text(f"{text}\nsession_ttl {session_ttl}\n")
        self.start()
        self.receive_until("READY".__eq__)
        while self.kept:
            self.receive()

    def hold(self, name):
        holder = subprocess.Popen([sys.executable, "-c", HOLDER, f"{self.dir}/{name}"], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE, text=True)
        equal(holder.stdout.readline(), "locked\n", "the holder's output")
        return holder

    def check_held(self, holder, name="job"):
        equal(subprocess.run(["flock", "-n", f"{self.dir}/{name}", "true"]).returncode, 1, "the status of flock -n")
        equal(holder.poll(), None, "the holder's exit status")

    def drop_store(self):
        while self.kept:
            os.close(self.kept.popitem()[1])


def invalid_configuration_keeps_the_locks(s, holder):
    for text in (s.valid + "ttl 1minute", s.valid + "tls /proc/none", s.valid + "log /proc/none/log", "source x", ""):
        s.stop_for_a_restart()
        s.start_with(text)
        s.check_held(holder)
    log = Path(s.log).read_text()
    check(f"{s.file}:8: " in log, f"the log does not name the invalid line: {log}")
    equal(log.count("keeps its previous one"), 5, "rejected configurations")


def corrected_configuration_is_applied(s, holder):
    s.stop_for_a_restart()
    s.start_with(f"{s.valid}log {s.file}.log")
    s.check_held(holder)
    check(os.path.exists(f"{s.file}.log"), "the new log file was not created")


def invalid_takeover_keeps_the_locks(s, holder):
    done = subprocess.run([*s.argv, "-o", "tls=/proc/none"], capture_output=True, text=True, timeout=LIMIT_S)
    check(done.returncode != 0 and "/proc/none" in done.stderr, f"the takeover was not refused: {done}")
    s.check_held(holder)


def wrong_source_keeps_the_locks(s, holder, sources):
    right = s.valid.split()[1]
    for source in sources:
        s.stop_for_a_restart()
        s.start_with(s.valid.replace(right, source))
        s.check_held(holder)
        with subprocess.Popen([*s.argv, "-o", "timeout=200ms"], stderr=subprocess.PIPE, text=True) as successor:
            line = successor.stderr.readline()
            successor.terminate()
        check("cannot serve the existing mount" in line, f"the takeover with {source} did not wait: {line}")
        log = Path(f"{s.file}.log")
        n_refusals = log.read_text().count("live upgrade refused")
        s.process.send_signal(signal.SIGUSR2)
        wait_for(lambda: log.read_text().count("live upgrade refused") > n_refusals)
        s.check_held(holder)
        equal(os.getxattr(s.dir, "user.holdfast.cluster").decode(), right, "the mount's addresses")


def other_address_of_the_cluster_is_applied(s, holder):
    def is_applied():  # An overloaded machine can miss the time limit of the check.
        s.stop_for_a_restart()
        s.start_with(s.valid.replace("127.0.0.1", "localhost"))
        return b"localhost" in os.getxattr(s.dir, "user.holdfast.cluster")

    wait_for(is_applied)
    s.check_held(holder)


def failed_successor_stops_the_holder(s, holder):
    s.stop_for_a_restart()
    s.start("--no-such-option")
    s.receive_until(lambda _: not s.kept)
    equal(holder.wait(LIMIT_S), -signal.SIGKILL, "the holder's exit status after the grace period")
    equal(holder.stdout.read(), "signaled\n", "the holder's output")
    s.process.wait(LIMIT_S)
    check("lock lost" in Path(s.log).read_text(), "the loss was not logged")


def missing_successor_signals_the_holder(s):
    s.start_with(s.valid, session_ttl="6s")
    holder = s.hold("other")
    s.stop_for_a_restart()
    equal(holder.stdout.readline(), "signaled\n", "the holder's output")
    s.drop_store()  # The holder cannot close its file before the mount ends.
    equal(holder.wait(LIMIT_S), -signal.SIGKILL, "the holder's exit status after the grace period")


def late_successor_keeps_the_lock_until_an_orphan_is_killed(s):
    """The standby's signal ends a shell without the descriptor, so the new daemon cannot find that shell's child."""
    s.start_with(s.valid.replace("grace 2s", "grace 6s"), session_ttl="6s")
    script = """echo $$; sh -c 'trap "" TERM; echo $$; exec sleep 600'; true"""
    with subprocess.Popen(["flock", "--close", f"{s.dir}/late", "sh", "-c", script], stdout=subprocess.PIPE) as job:
        shell, orphan = int(job.stdout.readline()), int(job.stdout.readline())
        s.stop_for_a_restart()
        wait_for("the signal", LIMIT_S, lambda: not is_working(shell))
        s.start_with(s.valid.replace("grace 2s", "grace 6s"), session_ttl="6s")
        subprocess.run(["flock", f"{s.dir}/late", "true"], check=True, timeout=LIMIT_S)
        check(not is_working(orphan), "the orphan still works after the next grant")
    s.process.terminate()
    s.process.wait(LIMIT_S)


def late_successor_keeps_the_other_lock_of_a_signaled_job(s):
    options = s.valid.replace("grace 2s", "grace 4s")
    script = """set -C; echo renew 10m >"$0/first"; sh -c 'trap "" TERM; echo $$; exec sleep 600' & read -r _
                flock --close "$0/second" sh -c 'echo renew 2s >>"$0/first"; echo; exec sleep 600' "$0"; true"""
    s.start_with(options)
    with subprocess.Popen(["sh", "-c", script, s.dir], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          start_new_session=True) as job:
        orphan = int(job.stdout.readline())
        job.stdin.close()
        job.stdout.readline()
        s.stop_for_a_restart()
        job.wait(LIMIT_S)
        s.start_with(options)
        subprocess.run(["flock", f"{s.dir}/second", "true"], check=True, timeout=LIMIT_S)
        check(not is_working(orphan), "the orphan still works after the next grant")
    s.process.terminate()
    s.process.wait(LIMIT_S)


def hanging_takeover_signals_the_holder(s):
    s.start_with(s.valid, session_ttl="6s")
    holder = s.hold("taken-over")
    os.mkfifo(f"{s.file}.fifo")  # The new process blocks when it opens this log file.
    successor = subprocess.Popen([*s.argv, "-o", f"log={s.file}.fifo"])
    equal(holder.stdout.readline(), "signaled\n", "the holder's output")
    successor.kill()
    successor.wait(LIMIT_S)
    holder.communicate(timeout=LIMIT_S)
    s.process.terminate()
    s.process.wait(LIMIT_S)


def only_a_failed_live_upgrade_stops_the_holder(s):
    s.start_with(s.valid)
    holder = s.hold("upgraded")
    s.process.send_signal(signal.SIGUSR2)
    s.receive_until("READY".__eq__)
    s.check_held(holder, "upgraded")
    s.program.unlink()
    s.program.write_text("#!/bin/sh\nexit 0\n")  # Passes the check, and then serves nothing.
    s.program.chmod(0o755)
    s.process.send_signal(signal.SIGUSR2)
    equal(holder.wait(LIMIT_S), -signal.SIGKILL, "the holder's exit status after the grace period")
    equal(holder.stdout.read(), "signaled\n", "the holder's output")


def main(t):
    t.need_root()
    t.need_fuse()
    s = Service(t, t.cluster(1).start())
    try:
        s.start_with(s.valid)
        holder = s.hold("job")
        invalid_configuration_keeps_the_locks(s, holder)
        corrected_configuration_is_applied(s, holder)
        invalid_takeover_keeps_the_locks(s, holder)
        port = t.free_port("127.0.0.1")
        Process(t, "other", [t.program("holdfastd"), "--id", "1", "--data", f"{t.directory}/other", "--member",
                             f"1=127.0.0.1:{t.free_port('127.0.0.1')},127.0.0.1:{port}"])
        wrong_source_keeps_the_locks(s, holder, [f"127.0.0.1:{t.free_port('127.0.0.1')}", f"127.0.0.1:{port}"])
        other_address_of_the_cluster_is_applied(s, holder)
        failed_successor_stops_the_holder(s, holder)
        missing_successor_signals_the_holder(s)
        late_successor_keeps_the_lock_until_an_orphan_is_killed(s)
        late_successor_keeps_the_other_lock_of_a_signaled_job(s)
        hanging_takeover_signals_the_holder(s)
        only_a_failed_live_upgrade_stops_the_holder(s)
    finally:
        s.drop_store()
        s.process.kill()
        s.process.wait(LIMIT_S)


if __name__ == "__main__":
    run_case(main)
