"""A new process takes over a running mount, as when a container is replaced."""
import fcntl
import os
import signal
import subprocess

from cluster import wait_for
from daemon_crash import mounted
from fs_control import control
from mountlib import acquire, fails, is_mounted, program, show, take

OPTIONS = None


def test_locks_and_open_files_survive_a_takeover():
    """After each of two takeovers, the old process waits to be stopped and leaves the mount alone."""
    with mounted("take_over") as m:
        lease, mine, other = (open(m.path(name), mode, encoding="utf-8")
                              for name, mode in (("lease", "x"), ("locked", "w"), ("locked", "w")))
        with lease, mine, other:
            fcntl.flock(mine, fcntl.LOCK_EX)
            waiter = subprocess.Popen(["flock", m.path("locked"), "echo", "mine"], stdout=subprocess.PIPE)
            wait_for(lambda: int(show(control(m, "status"))["waiters"]) == 1)
            for _ in range(2):
                old = m.process
                m.spawn()
                wait_for(lambda o=old: int(show(control(m, "status"))["pid"]) != o.pid)
                assert int(show(control(m, "status"))["pid"]) == m.process.pid
                assert old.alive()  # If it exited, its service manager would restart it.
                with fails("EAGAIN"):
                    fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
                old.shut_down()
                assert is_mounted(m.dir)
                os.fsync(mine.fileno())  # ESTALE, if it was lost.
                lease.write("renew")
                lease.flush()
                with fails("EEXIST"):
                    acquire(m.path("lease"))
            assert waiter.poll() is None
            fcntl.flock(mine, fcntl.LOCK_UN)
            assert waiter.communicate(timeout=60)[0] == b"mine\n"


def test_old_mount_resumes_if_its_successor_dies():
    """The old supervisor starts a new daemon."""
    with mounted("take_over") as m, open(m.path("locked"), "w", encoding="utf-8") as mine:
        fcntl.flock(mine, fcntl.LOCK_EX)
        before = m.daemon()
        # Validating the received state needs a file of the same size.  TSan would first write one in TMPDIR.
        done = subprocess.run(["sh", "-c", 'ulimit -f 0 && exec "$@"', "sh", *m.argv()], check=False, timeout=60,
                              capture_output=True, text=True, env={**os.environ, "TMPDIR": "/nonexistent"})
        assert done.returncode == -signal.SIGXFSZ, done
        wait_for(lambda: m.daemon() not in (None, before))
        assert m.process.alive()
        os.fsync(mine.fileno())
        take(m.path("x"))


def test_takeover_requires_the_option():
    """Without the option, a live mount is left alone and a dead mount is replaced."""
    with mounted() as m:
        argv = [program("mount.holdfast"), m.source, m.dir, "-f", "-o", "take_over"]
        done = subprocess.run(argv, check=False, timeout=60, capture_output=True, text=True)
        assert done.returncode == 32 and "already" in done.stderr, done
        take(m.path("x"))
        os.kill(m.process.pid, signal.SIGKILL)
        m.process.wait(60)
        m.options = "take_over"
        m.start()
        take(m.path("y"))
