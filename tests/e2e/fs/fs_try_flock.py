"""A non-blocking flock reports a failure as EWOULDBLOCK, and the log gives the cause."""
import fcntl
import os

from cluster import wait_for
from races import attempt, check_all, outcome, racing
from wait_dirs import take

# seconds: 12
OPTIONS = None


def try_flock(fd, mode=fcntl.LOCK_EX):
    fcntl.flock(fd, mode | fcntl.LOCK_NB)


def test_timeout_is_a_busy_lock_only_for_flock():
    def check(options, restarts):
        with racing(f"timeout=3s,{options}", "") as race:
            a, b = race.hosts()
            fds = [a.open(name, os.O_CREAT | os.O_RDWR) for name in "abc"]
            calls = [race.gate.start_held(*call) for call in (
                (try_flock, fds[0]), (try_flock, fds[1], fcntl.LOCK_SH),
                (fcntl.lockf, fds[2], fcntl.LOCK_EX | fcntl.LOCK_NB), (take, a, "d", "0"))]
            if restarts:
                a.mount.kill_daemon()
            assert list(map(outcome, calls)) == ["EAGAIN", "EAGAIN", "ETIMEDOUT", "ETIMEDOUT"]
            wait_for(lambda: "errno=ETIMEDOUT" in a.mount.process.text())
            race.gate.release()
            take(b, "b")
            try_flock(fds[0])

    check_all(check, (("files", False), ("files,persist", True), ("", False)))


def test_lost_descriptor_of_a_files_mount_is_busy_only_for_a_non_blocking_request():
    with racing("files") as race:
        a, b = race.hosts()
        fd = a.flock("job")
        race.break_lock(b, "job")
        wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
        assert attempt(try_flock, fd) == "EAGAIN"
        assert attempt(fcntl.flock, fd, fcntl.LOCK_EX) == attempt(try_flock, fd, fcntl.LOCK_UN) == "ESTALE"


def test_dotnet_can_still_open_a_wait_descriptor_and_a_control_file():
    for options in "files", "":
        with racing(options) as race, open(race.mounts[0].path(".holdfast/status")) as status:
            assert attempt(try_flock, take(race.hosts()[0], "job")) == attempt(try_flock, status) == "ENOLCK"
