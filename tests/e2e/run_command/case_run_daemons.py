#!/usr/bin/python3
"""holdfast run stops a daemon through its master with --service, and works in the sandboxes that daemons use."""
# seconds: 15
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from cluster import Skip, check, equal, run_case, wait_for
from jobs import USER, as_user, public_copy
from run_command.terminal_job import descendants, status_of

SECONDS = 60  # Only detects a hang.

# A master and a detached worker print their signals.  After SIGRTMIN, which is delivered last, they exit with 3.
POOL = """
import os, signal
numbers = {signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGRTMIN}
signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
name = "master" if os.fork() else "worker"
if name == "worker":
    os.setsid()
    print(os.getppid(), os.getpid(), flush=True)
while (number := signal.sigwait(numbers)) != signal.SIGRTMIN:
    os.write(1, f"{name} {number.name}\\n".encode())
os._exit(3)
"""
# A chain of processes that hidepid= hides, because they are not dumpable.
HIDDEN = """
import ctypes, os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
ctypes.CDLL(None).prctl(4, 0)
is_first = os.fork() != 0
if not is_first and os.fork() == 0:
    print(flush=True)
while signal.sigwait({signal.SIGTERM}):
    print("SIGTERM", flush=True)
"""
# Arguments: CALL COMMAND...  The system call kills the command, as under systemd's SystemCallFilter=.
FORBID_CALL = """
import ctypes, os, sys
seccomp, allow, kill = ctypes.CDLL("libseccomp.so.2"), 0x7fff0000, ctypes.c_uint(0x80000000)
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
assert seccomp.seccomp_rule_add(rules, kill, seccomp.seccomp_syscall_resolve_name(sys.argv[1].encode()), 0) == 0
assert seccomp.seccomp_load(rules) == 0
os.execv(sys.argv[2], sys.argv[2:])
"""


class Site:
    def __init__(self, t):
        self.program = public_copy(t, t.program("holdfast"), "holdfast")
        self.cluster = t.cluster(1).start()
        self.mount = self.cluster.mount("a", options="ttl=10m,session_ttl=10m,timeout=60s")

    def start(self, options, *command, prefix=()):
        argv = [*prefix, self.program, "run", "--cluster", self.cluster.addresses(), "--ttl", "10m", "--timeout", "60s",
                *options.split(), "job", "--", *command]
        # LeakSanitizer needs /proc, which some of these sandboxes hide.
        env = dict(os.environ, ASAN_OPTIONS="detect_leaks=0") if prefix else None
        return subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                env=env)

    def start_pool(self, grace):
        run = self.start(f"--service --grace {grace}", sys.executable, "-IS", "-c", POOL)
        return run, *map(int, run.stdout.readline().split())

    def hold(self):
        holder = self.start("", "sh", "-c", "echo; read line")
        holder.stdout.readline()
        return holder

    def break_lock(self):
        self.cluster.cli("break", "job", "--token", str(self.mount.token("job")))

    def finish(self, run, status):
        output, errors = run.communicate("\n", timeout=SECONDS)
        equal((run.returncode, output), (status, ""), f"exit status and remaining output ({errors})")
        return errors


def service_signals_only_the_master(site):
    run, master, worker = site.start_pool("10m")
    for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        run.send_signal(number)
        equal(run.stdout.readline(), f"master {number.name}\n", "the forwarded signal")
    site.break_lock()
    equal(run.stdout.readline(), "master SIGTERM\n", "the signal after the loss")
    os.kill(worker, signal.SIGRTMIN)
    wait_for(lambda: status_of(worker)["State"][0] == "Z")
    os.kill(master, signal.SIGRTMIN)
    site.finish(run, 79)


def service_holds_the_lock_until_the_rest_has_exited(site):
    run, master, worker = site.start_pool("10m")
    os.kill(master, signal.SIGKILL)
    equal(run.stdout.readline(), "worker SIGTERM\n", "the signal after the master's death")
    check(site.mount.read("job"), "the lock was released before the worker exited")
    os.kill(worker, signal.SIGRTMIN)
    site.finish(run, 137)


def service_kills_the_rest_after_the_grace_period(site):
    for grace, is_lost in ("1ms", False), ("200ms", False), ("200ms", True):
        run, master, worker = site.start_pool(grace)
        site.break_lock() if is_lost else os.kill(master, signal.SIGRTMIN)
        run.communicate(timeout=SECONDS)
        equal((run.returncode, status_of(worker)), (79 if is_lost else 3, {}), "exit status, and the worker")


def service_excludes_command_only(site):
    check("mutually exclusive" in site.finish(site.start("--service --command-only", "true"), 2), "no cause is named")


def standby_survives_a_reload_and_names_the_wait_option(site):
    for options in "--service", "--service --wait 10m":
        holder, standby = site.hold(), site.start(options, "true")
        equal("use --wait" in standby.stderr.readline(), "--wait" not in options, f"the hint with {options}")
        standby.send_signal(signal.SIGHUP)
        wait_for(lambda: int(status_of(standby.pid)["ShdPnd"], 16) == 0)
        site.finish(holder, 0)
        site.finish(standby, 0)


def lease_passes_to_the_calling_script(site):
    lease, run = site.mount.path("lease"), f"{site.program} run --timeout 60s {site.mount.dir}"
    for wrapper in f"{run}/outer --", f"{run}/outer -- {run}/inner --":
        subprocess.run(["sh", "-ec", f"{wrapper} sh -Cc 'echo renew >{lease}'; echo renew >{lease}; rm {lease}; exit"],
                       check=True, timeout=SECONDS)


def job_survives_a_filter_that_forbids_mlock(site):
    site.finish(site.start("", "sleep", "1", prefix=[sys.executable, "-c", FORBID_CALL, "mlock"]), 0)


def guard_locks_its_memory_under_another_filter(site):
    if "HOLDFAST_TEST_SLOW" not in os.environ:  # Sanitizers disable mlock(2).
        script = "until grep -q 'VmLck:.* [1-9]' /proc/$PPID/status; do sleep 0.05; done"
        site.finish(site.start("", "sh", "-c", script, prefix=[sys.executable, "-c", FORBID_CALL, "swapon"]), 0)


def hidden_descendants_are_signaled(site):
    hide = ["unshare", "--mount", "sh", "-ec", 'mount -t proc -o hidepid=2 proc /proc; exec "$@"', "sh", *as_user(USER)]
    run = site.start("--grace 200ms", "sh", "-c", f"/usr/bin/python3 -IS -c {shlex.quote(HIDDEN)}; exit", prefix=hide)
    run.stdout.readline()
    job = descendants(run.pid)
    run.terminate()
    equal(run.stdout.readline(), "SIGTERM\n", "the hidden process's signal")
    site.break_lock()
    run.communicate(timeout=SECONDS)
    equal((run.returncode, list(filter(status_of, job))), (79, []), "exit status and surviving processes")


def process_1_reaps_while_it_waits_and_obeys_its_command(site):
    holder = site.hold()
    container = ["unshare", "--pid", "--fork", "--mount-proc", "sh", "-c", 'sleep 600 & exec "$@"', "sh"]
    run = site.start("", "sh", "-c", "kill 1; exec sleep 600", prefix=container)
    wait_for(lambda: site.mount.read("job")["waiters"] == "1")
    orphan, = (pid for pid in descendants(run.pid) if status_of(pid)["Name"] == "sleep")
    os.kill(orphan, signal.SIGKILL)
    wait_for("the orphan to be reaped", SECONDS, lambda: not Path(f"/proc/{orphan}").exists())
    site.finish(holder, 0)
    site.finish(run, 143)


def main(t):
    t.need_root()
    t.need_fuse()
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("needs its own mount and PID namespaces; use tests/cases")
    site = Site(t)
    for part in (service_signals_only_the_master, service_holds_the_lock_until_the_rest_has_exited,
                 service_kills_the_rest_after_the_grace_period, service_excludes_command_only,
                 standby_survives_a_reload_and_names_the_wait_option, lease_passes_to_the_calling_script,
                 job_survives_a_filter_that_forbids_mlock, guard_locks_its_memory_under_another_filter,
                 hidden_descendants_are_signaled,
                 process_1_reaps_while_it_waits_and_obeys_its_command):
        print(part.__name__, flush=True)
        part(site)


if __name__ == "__main__":
    run_case(main)
