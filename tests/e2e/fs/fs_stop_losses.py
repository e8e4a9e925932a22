"""An end of a hold that its holder did not request is logged and signaled, within the limits of `lost_scope=`."""
import itertools
import os
import time
from pathlib import Path

from cluster import wait_for
from gate import COMMAND
from mountlib import BUILD, Mount
from races import EXCL, SHORT_SESSION, SHORT_TTL_MS, WINDOW_S, attempt, check_all, racing
from stopping_jobs import Job, break_lock, crash, expire, release_by_token, started

# seconds: 20
OPTIONS = None
MKDIR = "os.mkdir(path('job'))"
RENEWED = ("flock('job')", "lockf('job')", "lease('job', 'keep')")
UNRENEWED = ("lease('job')", "lease('job', 'renew')")


def holding(race, acquires):
    return started(race, {code: code + "; stay('holder')" for code in acquires}, "holder")


def check_ends(options, acquires, ends, is_signaled, restart=None):
    with racing(f"lost=TERM,{options}", "") as race:
        for end in ends:
            with holding(race, acquires) as jobs:
                if restart:
                    restart(race.mounts[0])
                for job in jobs.values():
                    end(job, "job")
                for job in jobs.values():
                    job.wait_lost("job")
                    if is_signaled:
                        job.wait_signaled("holder")
                time.sleep(WINDOW_S)
                for code, job in jobs.items():
                    assert (job.is_signaled("holder"), job.n_losses("job")) == (is_signaled, 1), (code, end.__name__)


def test_end_by_another_client_is_a_loss():
    check_all(check_ends, (("grace=10m", RENEWED, [break_lock], True),
                           ("grace=10m", UNRENEWED, (break_lock, release_by_token, expire), True),
                           ("files", (MKDIR, "lease('job')"), (break_lock, release_by_token), True)))


def test_end_that_the_holder_requests_is_not_a_loss():
    def check(options, *scripts):
        with racing(f"lost=TERM,{options}", "") as race, holding(race, scripts) as jobs:
            for job in jobs.values():
                wait_for(lambda: job.token("job") is None)
            race.settle()
            time.sleep(WINDOW_S)
            for code, job in jobs.items():
                assert not job.is_signaled("holder") and not job.n_losses("job"), code

    check("grace=10m", "os.close(flock('job'))", "fcntl.lockf(lockf('job'), fcntl.LOCK_UN)", "lease('job', 'release')",
          "lease('job'); os.unlink(path('job'))", "lease('job'); step('''os.unlink(path('job'))''')",
          "lease('job'); os.rename(path('job'), path('new'))", "step('''lease('job', 'keep')''')")
    check("files", f"{MKDIR}; os.rmdir(path('job'))", f"{MKDIR}; os.chmod(path('job'), 0o755)",
          f"{MKDIR}; os.mkdir(path('job/entry'))")


def test_entry_that_another_host_creates_in_a_new_directory_is_not_a_loss():
    with racing("lost=TERM,files", "files") as race, Job(race, MKDIR + "; stay('holder')") as job:
        job.pid("holder")
        job.other.mkdir("job/entry")
        assert job.token("job") is None
        race.settle()
        time.sleep(WINDOW_S)
        assert not job.is_signaled("holder") and not job.n_losses("job")


def test_rename_or_removal_of_a_new_directory_with_a_file_is_not_a_loss():
    create = "mkdir job; touch job/x"
    scripts = [f"os.chdir(path('')); {start}{end}') == 0" for end in ("mv job new", "rm -r job")
               for start in (f"assert os.system('set -e; {create}; ", f"{MKDIR}; assert os.system('touch job/x && ")]
    with racing("lost=TERM,files", "") as race, holding(race, scripts) as jobs:
        race.settle()
        time.sleep(WINDOW_S)
        assert not [code for code, job in jobs.items() if job.is_signaled("holder")]
        assert 'lost" path=' not in race.mounts[0].process.text()


def test_release_by_token_that_times_out_is_a_loss():
    def check(start):
        with Job(race, "lease('job'); stay('holder')") as job:
            job.pid("holder")
            script = (f"fd = os.open(path('job'), os.O_WRONLY); await_signal('idle', signal.SIGUSR1)\n"
                      f"try: os.write(fd, b'release {job.token('job')}\\n')\n"
                      "except TimeoutError: stay('timed-out')")
            with Job(race, script, alongside=job) as releaser:
                start(lambda: (releaser.proceed(), releaser.pid("timed-out"))).returned()
                race.gate.release()
                job.wait_lost("job")
                job.wait_signaled("holder")
                assert not releaser.is_signaled("timed-out")

    with racing("lost=TERM,timeout=3s", "") as race:
        check_all(check, zip((race.gate.start_held, race.gate.start_applied)))


class FatalReleaseMount(Mount):
    """A mount whose daemon crashes on a written `release`, once the file `fatal` exists."""

    def argv(self):
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0:handle_abort=0"
        return ["env", f"LD_PRELOAD={BUILD}/tests/e2e/deathio.so", f"ASAN_OPTIONS={asan}", "DEATHIO_HANDLE=release",
                f"DEATHIO_IF={self.base}/fatal", *super().argv()]


def test_release_by_token_that_no_daemon_can_replay_is_a_loss():
    with racing("lost=TERM", "", mount_class=FatalReleaseMount) as race, Job(race, "lease('job'); stay('holder')") as job:
        mount = race.mounts[0]
        mount.cluster.test.faults = True
        job.pid("holder")
        release = race.gate.start_held(Path(job.host.path("job")).write_text, f"release {job.token('job')}\n")
        Path(mount.base, "fatal").touch()
        mount.kill_daemon()
        assert attempt(release.returned) == "ETIMEDOUT"
        job.wait_signaled("holder")


def test_release_during_the_holders_call_is_a_loss_if_the_name_is_leased_again():
    def check(acquire, delays_events):
        script = (f"{acquire}; worker(); await_signal('idle', signal.SIGUSR1)\n"
                  "try: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)\n"
                  "finally: stay('holder')")
        with Job(race, script) as job:
            job.pid("worker")
            race.gate.hold(COMMAND)
            job.proceed()
            wait_for(race.gate.held_requests)
            race.gate.hold()
            if delays_events:
                race.gate.pause_events()
            release_by_token(job, "job")
            wait_for(lambda: attempt(job.host.open, "job", EXCL) == "ok")
            race.gate.release()
            job.wait_lost("job")
            job.wait_signaled("worker")
            os.unlink(job.host.path("job"))

    acquires = "fd = lease('job')", "os.close(lease('job')); fd = opened('job')"
    with racing("lost=TERM", "") as race:
        check_all(check, itertools.product(acquires, (False, True)))


def test_scope_renewed_signals_only_for_locks_that_the_mount_renews():
    scope = "grace=10m,lost_scope=renewed"
    check_all(check_ends, ((scope, RENEWED, [break_lock], True),
                           (scope, RENEWED, [break_lock], True, crash),
                           (scope + ",autorenew", ["lease('job')"], [break_lock], True),
                           (scope + ",files", ["lease('job')", MKDIR], [break_lock], True),
                           (scope, UNRENEWED, (expire, break_lock, release_by_token), False),
                           (scope, UNRENEWED, [expire], False, crash),
                           ("lost_scope=all", UNRENEWED, [expire], True)))


def test_scope_renewed_applies_in_a_partition():
    with racing(f"lost=TERM,lost_scope=renewed,{SHORT_SESSION},ttl={SHORT_TTL_MS}ms", "") as race, \
            holding(race, RENEWED + UNRENEWED) as jobs:
        race.gate.partition()
        for code in RENEWED:
            jobs[code].wait_signaled("holder")
        for code in UNRENEWED:
            jobs[code].wait_lost("job")
        time.sleep(WINDOW_S)
        assert not [code for code in UNRENEWED if jobs[code].is_signaled("holder")]
