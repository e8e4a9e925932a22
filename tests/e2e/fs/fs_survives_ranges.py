"""After a daemon crash, a process holds exactly the byte ranges that its calls have locked."""
import fcntl
import os
import struct

from blocking_calls import Call
from daemon_crash import kill
from races import attempt, handled_signal, outcome, racing, syscall

OPTIONS = None
TRY = fcntl.LOCK_EX | fcntl.LOCK_NB


def test_last_byte_of_a_restored_range_is_held_until_the_close():
    with racing("files") as race:
        a, b = race.hosts()
        b.write("data", b"text")
        fd, other = a.open("data"), b.open("data")
        fcntl.lockf(fd, fcntl.LOCK_EX, 10)
        kill(race.mounts[0])
        fcntl.lockf(fd, fcntl.LOCK_UN, 9)
        assert attempt(fcntl.lockf, other, TRY, 1, 9) == "EAGAIN"
        waiter = race.queue(fcntl.lockf, other, fcntl.LOCK_EX)
        a.close(fd)
        waiter.returned()


def test_next_daemon_rolls_back_an_interrupted_upgrade():
    with racing("files") as race, handled_signal() as interrupt:
        a, b = race.hosts()
        b.write("data", b"text")
        fd, other = a.open("data"), b.open("data")
        fcntl.lockf(fd, fcntl.LOCK_SH, 10)
        wider = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 20, 0)
        upgrade = race.gate.start_applied(syscall, "fcntl", fd, fcntl.F_SETLKW, wider)
        interrupt(upgrade)
        assert outcome(upgrade) == "EINTR"
        kill(race.mounts[0])
        race.gate.release()
        Call(fcntl.lockf, other, fcntl.LOCK_SH).returned()
        assert attempt(fcntl.lockf, other, TRY, 10) == "EAGAIN"
        os.fsync(fd)
