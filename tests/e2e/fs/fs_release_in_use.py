"""With default options, `release TOKEN` does not end a hold under which another process works."""
import os
import subprocess

from cluster import wait_for
from mountlib import Helper, fails, program, say, show
from races import racing
from shipped_mount import ShippedMount
from stopping_jobs import Job, started

# seconds: 8
OPTIONS = None
WORKING = {"flock": "flock('job'); stay('holder')", "fcntl": "lockf('job'); stay('holder')",
           "keep": "lease('job', 'keep'); stay('holder')"}


def check_refused(race, scripts):
    with started(race, scripts, "holder") as jobs:
        for label, job in jobs.items():
            token = job.token("job")
            for host in job.other, job.host:
                with fails("EBUSY"):
                    say(host.path("job"), f"release {token}")
            assert job.token("job") == token and not job.is_signaled("holder"), label
    for m in race.mounts:
        assert "use 'holdfast break'" in m.process.text()


def test_working_holds_are_refused():
    with racing(mount_class=ShippedMount) as race:
        check_refused(race, WORKING)


def test_autorenew_leases_are_refused_from_the_start():
    for option in "autorenew", "files":
        with racing(option, "", mount_class=ShippedMount) as race, Job(race, "lease('job'); stay('holder')") as job:
            job.pid("holder")
            with fails("EBUSY"):
                say(job.other.path("job"), f"release {job.token('job')}")
            assert not job.is_signaled("holder")


def test_other_leases_are_released_and_the_history_names_the_sender():
    with racing(mount_class=ShippedMount) as race:
        for name in "job", "job.lock":
            with Job(race, f"lease({name!r}); stay('holder')") as job:
                job.pid("holder")
                say(job.other.path(name), f"release {job.token(name)}")
                assert job.token(name) is None
                argv = [program("holdfast"), "history", "--json", job.other.path(name)]
                wait_for(lambda: "root on other" in subprocess.run(argv, capture_output=True, text=True).stdout)


def test_holder_releases_its_kept_lease_by_token():
    with ShippedMount() as m, Helper(session=True) as shell:
        path = m.path("job")
        shell.ok(f"set -C; : >{path}; set +C; echo keep >{path}")
        shell.ok(f"echo release {show(path)['token']} >{path}")
        assert not os.path.exists(path)


def test_broken_lock_is_shown_until_its_job_has_exited():
    with racing("grace=10m", "", mount_class=ShippedMount) as race, started(race, WORKING, "holder") as jobs:
        for label, job in jobs.items():
            owner, token = job.other.report("job")["owner"], job.token("job")
            job.command("break", "job")
            job.wait_signaled("holder")
            for host in job.other, job.host:
                report = host.report("job")
                assert report["owner"] == "stopping/" + owner and int(report["token"]) > token, (label, report)
                assert host.names() == ["job"] and os.path.isfile(host.path("job"))
                assert host.mount.read(".holdfast/locks/" + host.lock_name("job"))["token"] == report["token"]
                with fails("EBUSY"):
                    say(host.path("job"), f"release {report['token']}")
                with fails("EPERM"):
                    host.unlink("job")
            job.kill()
            wait_for(lambda: job.other.names() == [])
