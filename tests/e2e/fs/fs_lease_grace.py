"""With `lost_scope=renewed`, a lease has a grace period only while the mount renews it."""
import fcntl
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import wait_for
from gate import gated
from mountlib import Mount
from races import EXCL, SHORT_TTL_MS, WINDOW_S, attempt, check_all, racing
from stopping_jobs import Job, crash, is_working, started, upgrade
from wire import OP

# seconds: 20
OPTIONS = None
RENEWED = {"kept": "lease('job', 'keep')", "locked": "fcntl.flock(lease('job', 'renew'), fcntl.LOCK_EX)"}


class DefaultTtlMount(Mount):
    limits = {name: value for name, value in Mount.limits.items() if name != "ttl"}


def ttl_ms(path: str) -> int:
    return int(os.getxattr(path, "user.holdfast.ttl_ms"))


def wait_ttl(path: str, expected_ms: int) -> None:
    wait_for(f"a TTL of {expected_ms} ms", 60, lambda: ttl_ms(path) == expected_ms)


def test_throttle_is_free_after_its_ttl() -> None:
    with racing("protect,grace=10m,ttl=1h", "") as race:
        a, b = race.hosts()
        attempt(os.write, a.open("plain", EXCL), b"renew 300ms\n")
        wait_for("the expiry", 60, lambda: attempt(b.open, "plain", EXCL) == "ok")


def test_keep_extends_the_ttl_once() -> None:
    def check(options: str, before_ms: int, after_ms: int) -> None:
        with racing(f"protect,{options}", "", mount_class=DefaultTtlMount) as race:
            a, b = race.hosts()
            fd = a.open("job", EXCL)
            assert ttl_ms(b.path("job")) == before_ms
            for restart in crash, upgrade:
                os.write(fd, b"keep\n")
                assert ttl_ms(b.path("job")) == after_ms
                restart(race.mounts[0])
            os.write(fd, b"renew\n")
            assert ttl_ms(b.path("job")) == after_ms
            os.write(fd, b"release\n")  # Otherwise the unmount stops this process.

    check_all(check, (("", 30000, 65000), ("ttl=30s", 30000, 35000), ("lost_scope=all", 30000, 60000),
                      ("autorenew", 60000, 60000)))


def test_only_the_holder_shortens_the_ttl_after_an_unlock() -> None:
    with racing("protect", "", mount_class=DefaultTtlMount) as race:
        a, b = race.hosts()
        os.write(fd := a.open("job", EXCL), b"renew\n")
        fcntl.flock(fd, fcntl.LOCK_EX)
        wait_ttl(b.path("job"), 65000)
        os.write(fd, b"renew 100s\n")
        assert ttl_ms(b.path("job")) == 105000
        crash(race.mounts[0])
        fcntl.flock(fd, fcntl.LOCK_UN)
        race.settle()
        assert ttl_ms(b.path("job")) == 105000
        os.write(fd, b"renew 100s\n")
        assert ttl_ms(b.path("job")) == 100000


def test_delayed_extension_does_not_replace_a_later_ttl() -> None:
    with gated("protect") as (m, other, gate), open(m.path("job"), "xb", 0) as file, ThreadPoolExecutor() as pool:
        file.write(b"renew\n")
        gate.pause_commands({OP["renew"]})
        fcntl.flock(file, fcntl.LOCK_EX)
        wait_for(lambda: gate.paused)
        renewal = pool.submit(file.write, b"renew 1h\n")
        wait_for(lambda: len(gate.paused) > 1)
        with gate.mutex:
            gate.paused.reverse()
        gate.resume()
        renewal.result()
        assert ttl_ms(other.path("job")) == 3605000
        file.write(b"release\n")


def test_two_mounts_that_keep_a_lease_agree_on_its_ttl() -> None:
    with racing("protect,ttl=60s") as race, Job(race, "lease('job', 'keep'); stay('holder')") as first:
        first.pid("holder")
        path, token = first.other.path("job"), first.token("job")
        with Job(race, f"os.write(os.open({path!r}, os.O_WRONLY), b'keep {token}\\n'); stay('holder')"):
            wait_ttl(path, 70000)
            Path(first.host.path("job")).write_text(f"renew {token}\n")
            time.sleep(WINDOW_S)
            assert ttl_ms(path) == 70000


def test_partitioned_job_keeps_its_lease_for_the_grace_period() -> None:
    scripts = {name: code + "; stay('holder')" for name, code in {**RENEWED, "by token": RENEWED["kept"]}.items()}
    with racing(f"protect,grace=10m,ttl={SHORT_TTL_MS}ms", "") as race, started(race, scripts, "holder") as jobs:
        Path(jobs["by token"].other.path("job")).write_text(f"renew {SHORT_TTL_MS}ms {jobs['by token'].token('job')}\n")
        for job in jobs.values():
            wait_ttl(job.host.path("job"), SHORT_TTL_MS + 600000)
        race.settle()
        race.gate.partition()
        race.mounts[0].kill_daemon()
        for job in jobs.values():
            job.wait_signaled("holder")
        time.sleep(WINDOW_S)
        for name, job in jobs.items():
            assert is_working(job.pid("holder")) and attempt(job.other.open, "job", EXCL) == "EEXIST", name


def test_partitioned_job_is_dead_before_its_lease_moves() -> None:
    scripts = {name: code + "; stay('holder')" for name, code in RENEWED.items()}
    with racing(f"protect,grace=2s,ttl={SHORT_TTL_MS}ms", "") as race, started(race, scripts, "holder") as jobs:
        waiters = [job.queue_next_holder("job") for job in jobs.values()]
        race.gate.partition()
        assert [waiter.returned() for waiter in waiters] == [[], []]
