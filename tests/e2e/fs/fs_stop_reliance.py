"""A loss stops only the processes that still rely on the lock, and a cleanup can take its own lock again."""
import errno
import fcntl
import itertools
import os
import signal
import subprocess
import time

from cluster import wait_for
from gate import COMMAND
from races import SHORT_SESSION, WINDOW_S, check_all, paused, paused_supervisor, racing
from stopping_jobs import Job, break_lock, crash, is_working, seemingly_runnable, started

# seconds: 65
OPTIONS = None
GRACE, LONG_GRACE = "lost=TERM,grace=3s", "lost=TERM,grace=10m"
WAIT = "opened('.wait=forever/job')"
CLOSE, UNLOCK = "os.close(fd)", "fcntl.flock(fd, fcntl.LOCK_UN)"
UNLOCKS = [("flock('job')", UNLOCK), ("lockf('job')", "fcntl.lockf(fd, fcntl.LOCK_UN)"),
           ("opened('job'); fcntl.lockf(fd, fcntl.LOCK_EX, 2, 5)", "fcntl.lockf(fd, fcntl.LOCK_UN, 2, 5)"),
           (WAIT, UNLOCK), (WAIT, "os.write(fd, b'release')")]
PARTIAL_UNLOCK = "lockf('job')", "fcntl.lockf(fd, fcntl.LOCK_UN, 1)"


def ignoring_errors(code):
    return f"\ntry: {code}\nexcept OSError: pass\n"


def check_spared(jobs, *names):
    time.sleep(WINDOW_S)
    signaled = [(label, name) for label, job in jobs.items() for name in names if job.is_signaled(name)]
    assert not signaled, signaled


def lose_session(race, how, victim):
    """Partition the mount until the holder of the job `victim` is dead."""
    race.gate.partition()
    if how == "crash":
        race.mounts[0].kill_daemon()
    if how != "starved daemon":
        victim.wait_exited("holder")
        return
    daemon = race.mounts[0].daemon()
    with seemingly_runnable(daemon):
        os.kill(daemon, signal.SIGSTOP)
        victim.wait_exited("holder")
        os.kill(daemon, signal.SIGCONT)


def test_outage_spares_a_process_that_is_unlocking_or_has_passed_its_descriptor_on():
    def check(how):
        scripts = {pair: f"fd = {pair[0]}; report('holder'); await_signal('idle', signal.SIGUSR1)"
                         f"{ignoring_errors(pair[1])}stay('holder')" for pair in (*UNLOCKS, PARTIAL_UNLOCK)}
        passes = f"""fd = {WAIT}; start("stay('heir')"); {CLOSE}; stay('holder')"""
        with racing(f"lost=KILL,{SHORT_SESSION}", "") as race, started(race, scripts, "idle") as jobs, \
                Job(race, passes) as scheduler:
            scheduler.pid("holder")
            scheduler.pid("heir")
            race.gate.hold(COMMAND)
            for job in jobs.values():
                job.proceed()
            wait_for(lambda: len(race.gate.held_requests()) >= len(jobs))
            lose_session(race, how, jobs.pop(PARTIAL_UNLOCK))
            scheduler.wait_exited("heir")
            check_spared({**jobs, "scheduler": scheduler}, "holder")
            race.gate.reconnect()

    check_all(check, zip(("partition", "crash", "starved daemon")))


def test_acquirer_is_the_holder_until_it_closes_its_last_descriptor():
    heir = """start("worker(); stay('heir')")"""
    scripts = {(acquire, copy): f"fd = {acquire}; {heir}; {copy}{CLOSE}; worker('later'); stay('acquirer')"
               for acquire, copy in itertools.product(("flock('job')", WAIT), ("", "os.dup(fd); "))}
    with racing("lost=KILL", "") as race:
        for restarts in False, True:
            with started(race, scripts, "heir", "worker", "later", "acquirer") as jobs:
                if restarts:
                    crash(race.mounts[0])
                for (_, copy), job in jobs.items():
                    break_lock(job, "job")
                    for name in ("heir", "worker", "later", "acquirer") if copy else ("heir", "worker"):
                        job.wait_exited(name)
                check_spared({key: job for key, job in jobs.items() if not key[1]}, "later", "acquirer")


def test_holder_that_gives_up_its_lost_lock_is_not_killed_with_its_job():
    leaves = [*UNLOCKS, ("flock('job')", CLOSE), ("lockf('job')", CLOSE), (WAIT, CLOSE),
              ("opened('job'); step('fcntl.flock(fd, fcntl.LOCK_EX)')", CLOSE)]
    stays = [PARTIAL_UNLOCK, ("flock('job'); os.dup(fd)", CLOSE), ("lease('job', 'keep')", CLOSE),
             ("flock('other'); flock('job')", CLOSE), ("flock('other'); flock('job')", UNLOCK)]
    scripts = {pair: f"fd = {pair[0]}; worker(); await_signal('holder'){ignoring_errors(pair[1])}"
                     "worker('later'); stay('holder')" for pair in leaves + stays}
    with racing(GRACE, "") as race:
        for restarts in False, True:
            with started(race, scripts, "holder", "worker") as jobs:
                for job in jobs.values():
                    break_lock(job, "job")
                    job.pid("later")
                if restarts:
                    crash(race.mounts[0])
                for pair, job in jobs.items():
                    for name in ("worker", "holder", "later") if pair in stays else ("worker",):
                        job.wait_exited(name)
                check_spared({pair: jobs[pair] for pair in leaves}, "holder", "later")


def test_exiting_acquirer_is_the_holder_only_if_its_exit_closes_the_lock():
    """The exit waits for the close of a file on the other mount, and /proc shows no descriptor meanwhile."""
    def check(copy):
        code = f"""slow = os.open({race.mounts[1].path('slow')!r}, os.O_RDWR | os.O_CREAT)
fd = flock('job'); start("os.close(slow); stay('heir')"); {copy}{CLOSE}; worker('later')
await_signal('idle', signal.SIGUSR1)"""
        with Job(race, code) as job:
            for name in "heir", "later", "idle":
                job.pid(name)
            with paused_supervisor(race.mounts[1]), paused(race.mounts[1].daemon()):
                job.proceed()
                wait_for(lambda: not is_working(job.pid("idle")) and not os.listdir(f"/proc/{job.pid('idle')}/fd"))
                break_lock(job, "job")
                job.wait_signaled("heir")
                check_spared({copy: job}, "later")
            if copy:
                job.wait_signaled("later")
            else:
                job.root.wait()
                check_spared({copy: job}, "later")

    with racing("protect", "") as race:
        for copy in "", "os.dup(fd); ":
            check(copy)


def test_holder_that_has_unlocked_its_lost_lock_keeps_its_valid_ones():
    scripts = {other: f"{other}; fd = flock('job'); worker(); await_signal('holder'){ignoring_errors(UNLOCK)}"
                      "stay('left')" for other in ("lease('other', 'keep')", "flock('other')", "lockf('other')")}
    with racing("protect", "") as race, started(race, scripts, "holder", "worker") as jobs:
        tokens = [job.token("other") for job in jobs.values()]
        crash(race.mounts[0])
        for job in jobs.values():
            break_lock(job, "job")
        for job in jobs.values():
            job.wait_exited("worker")
        check_spared(jobs, "left")
        assert [job.token("other") for job in jobs.values()] == tokens


def test_holder_leaves_after_a_crash_during_the_unlock_of_a_lost_lock():
    code = (f"first = flock('first'); fd = flock('job'); worker(); await_signal('holder')"
            f"{ignoring_errors('fcntl.flock(first, fcntl.LOCK_UN)')}{ignoring_errors(UNLOCK)}stay('left')")
    with racing("protect", "") as race, Job(race, code) as job:
        job.pid("holder")
        job.pid("worker")
        race.gate.hold(COMMAND)
        break_lock(job, "job")
        wait_for(lambda: len(race.gate.held_requests()) >= 2)  # The release of 'job', and the unlock of 'first'.
        break_lock(job, "first")
        job.wait_lost("first")
        race.mounts[0].kill_daemon()
        race.gate.release()
        job.wait_exited("worker")
        check_spared({"job": job}, "left")


def test_holder_leaves_by_an_unlock_if_another_request_was_in_flight_at_the_loss():
    request = ignoring_errors("fcntl.lockf(fd, fcntl.LOCK_EX, 1, 5)")
    code = ("import threading; fd = opened('job'); fcntl.lockf(fd, fcntl.LOCK_EX, 1); worker(); "
            "await_signal('idle', signal.SIGUSR1); "
            f"thread = threading.Thread(target=exec, args=({request!r}, globals())); "
            "thread.start(); await_signal('holder'); thread.join()"
            f"{ignoring_errors('fcntl.lockf(fd, fcntl.LOCK_UN)')}stay('left')")
    with racing("protect", "") as race, Job(race, code) as job:
        job.pid("idle")
        job.pid("worker")
        race.gate.hold(COMMAND)
        job.proceed()
        wait_for(race.gate.held_requests)
        break_lock(job, "job")
        job.wait_lost("job")
        race.gate.release()
        job.wait_exited("worker")
        check_spared({"job": job}, "left")


def test_shell_survives_its_job():
    with racing(GRACE, "") as race, Job(race, "flock('job'); stay('holder')") as clock:
        shells = []
        for shell, script in itertools.product(("bash", "dash"), (
                '{ sh -c "echo; exec sleep 600"; } 9<>"$0/.wait=1m/job"',
                'exec 9>"$0/job"; flock 9; sh -c "echo; exec sleep 600"; flock -u 9')):
            host, other = race.hosts()
            shells.append(subprocess.Popen([shell, "-c", f"trap : TERM; {script}; cat", host.path()],
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True))
            shells[-1].stdout.readline()
            race.break_lock(other, "job")
        clock.pid("holder")
        break_lock(clock, "job")
        clock.wait_exited("holder")
        assert [(shell.communicate(b"alive")[0], shell.returncode) for shell in shells] == [(b"alive", 0)] * 4


def test_other_lock_of_a_holder_that_has_left_waits_for_the_job():
    scripts = {call: f"kept = {call}('kept'); fd = flock('job'); worker(); await_signal('holder'); {CLOSE}; "
                     "os.close(kept); stay('left')" for call in ("flock", "lockf")}
    with racing(LONG_GRACE, "") as race, started(race, scripts, "holder", "worker") as jobs:
        for job in jobs.values():
            taker = job.queue_next_holder("kept")
            break_lock(job, "job")
            job.pid("left")
            time.sleep(WINDOW_S)
            os.kill(job.pid("worker"), signal.SIGKILL)
            assert "worker" not in taker.returned()


def test_holder_that_has_left_waits_for_its_lost_lock_and_then_sees_only_real_deadlocks():
    code = (f"fd = lockf('job'); worker(); await_signal('holder'); {CLOSE}; await_signal('idle', signal.SIGUSR1); "
            "report('asking'); lockf('job'); await_signal('again', signal.SIGUSR1)\n"
            "try: lockf('second')\nexcept OSError as e: stay(f'errno-{e.errno}')")
    for crashes in False, True:
        with racing(f"{LONG_GRACE},{SHORT_SESSION}", "") as race, Job(race, code) as job:
            job.pid("holder")
            job.pid("worker")
            race.gate.partition()
            job.pid("idle")
            race.gate.reconnect()
            job.proceed()
            job.pid("asking")
            time.sleep(WINDOW_S)
            if crashes:
                crash(race.mounts[0])
            assert "again" not in job.pids()
            os.kill(job.pid("worker"), signal.SIGKILL)
            job.pid("again")
            race.queue(lambda other=job.other: [fcntl.lockf(other.open(name, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
                                                for name in ("second", "job")])
            wait_for(lambda other=job.other: other.mount.read(other.lock_name("job"))["waiters"] == "1")
            os.kill(job.pid("again"), signal.SIGUSR1)
            job.pid(f"errno-{errno.EDEADLK}")


def test_break_of_one_hold_stops_no_other_holder_of_the_name():
    acquires = "fd = opened('.wait=1m,limit=3/job')", "fd = opened('job'); fcntl.flock(fd, fcntl.LOCK_SH)"
    launches = (
        "for i in range(3): {}; start('stay(i)'); os.close(fd)",
        "for i in range(3): {}; start('os.dup2(fd, 0); os.close(fd); stay(i)'); os.close(fd)",
        "fds = []\nfor i in range(3): {}; fds.append(fd)\n"
        "for i in range(3): start('[os.close(fd) for fd in fds if fd != fds[i]]; stay(i)')\nos.closerange(3, 64)")
    cases = list(itertools.product(acquires, launches, ("stay", "report"), range(3)))
    with racing("lost=KILL", "") as race:
        for batch in cases[0::3], cases[1::3], cases[2::3]:
            scripts = {case: f"{case[1].format(case[0])}\n{case[2]}('launcher')" for case in batch}
            broken = batch[0][3]
            with started(race, scripts, "launcher", "0", "1", "2") as jobs, race.client() as client:
                client.open_session()
                for job in jobs.values():
                    name = job.host.lock_name("job")
                    assert client.command("break", [name], f8=sorted(client.tokens(name))[broken])["code"] == "ok"
                    job.wait_exited(str(broken))
                check_spared(jobs, *{"0", "1", "2"} - {str(broken)})
                check_spared({case: job for case, job in jobs.items() if case[2] == "stay"}, "launcher")


def test_older_child_that_receives_the_descriptor_is_a_member():
    scripts = {(early, end): f"""import socket
ours, theirs = socket.socketpair()
other = opened('job')
start("{early}socket.recv_fds(theirs, 1, 1); stay('receiver')")
fd = flock('job'); socket.send_fds(ours, [b'.'], [fd]); {end}; stay('sender')"""
               for early, end in itertools.product(("", "os.close(other); "), ("pass", CLOSE))}
    with racing("lost=KILL", "") as race, started(race, scripts, "sender", "receiver") as jobs:
        for job in jobs.values():
            break_lock(job, "job")
            job.wait_exited("receiver")


def test_cleanup_gets_its_closed_lock_again_before_any_rival():
    def check(acquire, cleanup):
        code = f"""
def save():
    os.fsync({acquire}); report('saved')
leader = flock('leader'); fd = {acquire}; worker(); await_signal('holder'); {cleanup}"""
        with Job(race, code) as job:
            job.pid("holder")
            job.pid("worker")
            taker = job.queue_next_holder("job")
            break_lock(job, "leader")
            job.pid("saved")
            job.wait_exited("holder")
            race.settle()
            assert taker.is_alive(), "released while the worker runs"
            job.kill()
            assert taker.returned() == []

    cleanups = (f"{CLOSE}; save()", f"{CLOSE}; step('save()')", f"{CLOSE}; os.close(leader); save()",
                f"start('time.sleep(0.2)'); {CLOSE}; save()")
    for options in LONG_GRACE, f"{LONG_GRACE},files":
        with racing(options, "") as race:
            check_all(check, itertools.product(("flock('job')", "lockf('job')", WAIT), cleanups))


def test_cleanup_gets_its_closed_lock_in_another_form():
    code = f"flock('leader'); fd = {WAIT}; await_signal('holder'); {CLOSE}; lockf('job'); stay('saved')"
    with racing(LONG_GRACE, "") as race, Job(race, code) as job:
        job.pid("holder")
        break_lock(job, "leader")
        job.pid("saved")


def test_log_warns_if_the_file_of_a_lost_lock_is_open_and_no_member_is_known():
    hides = f"import socket; pair = socket.socketpair(); socket.send_fds(pair[0], [b'.'], [fd]); {CLOSE}"
    with racing("lost=KILL", "") as race:
        for code in "pass", hides:
            with Job(race, f"fd = flock('job'); {code}; stay('holder')") as job:
                job.pid("holder")
                break_lock(job, "job")
                job.wait_lost("job")
                wait_for(lambda: ("fuser -vm" in race.mounts[0].process.text()) == (code == hides))
