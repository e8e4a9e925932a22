"""Locks when the mount's daemon is killed: those that are held, and those that are just being taken, given back or
waited for.  The node is stopped meanwhile, so that nothing is answered before the daemon dies."""
import contextlib
import fcntl
import os
import signal
import subprocess
import tempfile
import threading
import time

from fs_survives import daemon, kill
from mountlib import RENEWED_TTL_S, Helper, Mount, Node, acquire, fails, say, show, wait_renewed, wait_until
from seed import rng
from wire import Client

# seconds: 28
OPTIONS = None
MAKE = os.O_CREAT | os.O_TRUNC | os.O_WRONLY


@contextlib.contextmanager
def mounted(options=""):
    """A mount whose daemon may be killed, another one that knows nothing of it, and their node."""
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        node = Node(base)
        try:
            node.wait_ready()
            with Mount(options, node.address) as m, Mount("host=other", node.address) as other:
                yield m, other, node
        finally:
            node.close()


class Call(threading.Thread):
    """A system call that may take its time."""

    def __init__(self, call, *args):
        super().__init__(daemon=True)
        self.call, self.args, self.result, self.error = call, args, None, None
        self.start()

    def run(self):
        try:
            self.result = self.call(*self.args)
        except Exception as e:  # returned() raises it in the test's thread.
            self.error = e

    def returned(self):
        """Its result, which there must be soon."""
        self.join(60)
        assert not self.is_alive(), "it does not return"
        if self.error is not None:
            raise self.error
        return self.result


def waits(thread):
    """Does the thread sit in a call to the mount?"""
    try:
        with open(f"/proc/self/task/{thread.native_id}/stack", encoding="utf-8") as f:
            return "request_wait_answer" in f.read()
    except (FileNotFoundError, ProcessLookupError):  # The thread has exited.
        return False


def begin(m, node, *calls):
    """Begin calls one after the other, and let the daemon have them; the node hears nothing of them yet."""
    fd = os.open(m.path("beside"), os.O_CREAT | os.O_RDWR)
    node.daemon.signal(signal.SIGSTOP)
    threads = []
    for call in calls:
        threads.append(Call(*call))
        wait_until(lambda: waits(threads[-1]) or not threads[-1].is_alive())
    os.fsync(fd)  # The daemon answers in the order in which it reads.
    os.close(fd)
    return threads


def kill_under(m, node, *calls, by=signal.SIGKILL):
    """Begin calls, and kill the daemon before any of them can be answered."""
    threads = begin(m, node, *calls)
    for _ in range(2):
        before = daemon(m)
        kill(m, by)
        wait_until(lambda: daemon(m) not in (before, None))
    node.daemon.signal(signal.SIGCONT)
    return [t.returned() for t in threads]


def lock_in_time(fd, call=fcntl.flock):
    """Wait for a lock that nobody has.  (Who only tries makes the cluster ask whether it is in use.)"""
    Call(call, fd, fcntl.LOCK_EX).returned()


def open_lock(m, name):
    return os.open(m.path(name), os.O_CREAT | os.O_RDWR, 0o644)


def is_free(m, name):
    fd = open_lock(m, name)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except BlockingIOError:
        return False
    finally:
        os.close(fd)


def test_held():
    with mounted() as (m, other, _):
        whole, part, made = open_lock(m, "whole"), open_lock(m, "part"), acquire(m.path("made"))
        fcntl.flock(whole, fcntl.LOCK_EX)
        fcntl.lockf(part, fcntl.LOCK_EX, 10, 100)
        fcntl.lockf(part, fcntl.LOCK_SH, 10, 200)
        token = show(m.path("made"))["token"]
        for _ in range(3):
            kill(m)
            for fd in whole, part, made:
                os.fsync(fd)
            assert not is_free(other, "whole")
            theirs = open_lock(other, "part")
            with fails("EAGAIN", "EACCES"):
                fcntl.lockf(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 109)
            with fails("EAGAIN", "EACCES"):
                fcntl.lockf(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 200)
            fcntl.lockf(theirs, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 200)
            fcntl.lockf(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 110)
            os.close(theirs)
            with fails("EEXIST"):
                acquire(other.path("made"))
            assert show(m.path("made"))["token"] == token
        fcntl.flock(whole, fcntl.LOCK_UN)
        assert is_free(other, "whole")
        os.close(part)
        wait_until(lambda: is_free(other, "part"))
        os.write(made, b"renew\n")
        os.unlink(m.path("made"))
        os.close(acquire(other.path("made")))


def test_both_kinds():
    """The second locker of a descriptor relies on the first one's hold."""
    with mounted() as (m, other, _):
        fd = open_lock(m, "a")
        fcntl.flock(fd, fcntl.LOCK_EX)
        fcntl.lockf(fd, fcntl.LOCK_EX, 10)
        kill(m)
        fcntl.flock(fd, fcntl.LOCK_UN)
        kill(m)
        assert not is_free(other, "a")
        fcntl.lockf(fd, fcntl.LOCK_UN, 10)
        wait_until(lambda: is_free(other, "a"))
        os.close(fd)


def test_locked_what_was_made():
    with mounted("keep") as (m, other, _):
        fd = acquire(m.path("a"))
        fcntl.flock(fd, fcntl.LOCK_EX)
        kill(m)
        os.fsync(fd)
        assert not is_free(other, "a")
        os.close(fd)
        wait_until(lambda: is_free(other, "a"))


def test_taken():
    with mounted() as (m, other, node):
        flocked, ranges, both = open_lock(m, "flocked"), open_lock(m, "ranges"), open_lock(m, "both")
        fcntl.flock(both, fcntl.LOCK_SH)
        kill_under(m, node, (fcntl.flock, flocked, fcntl.LOCK_EX), (fcntl.lockf, ranges, fcntl.LOCK_EX, 10),
                   (fcntl.flock, both, fcntl.LOCK_EX))
        for fd in flocked, ranges, both:
            os.fsync(fd)
        for name in "flocked", "ranges", "both":
            assert not is_free(other, name)


def test_whole_directories():
    with mounted() as (m, other, node):
        for name in "a", "b":
            os.mkdir(m.path(name))
        flocked, made = open_lock(m, "a/.holdfast"), acquire(m.path("b/.holdfast"))
        kill_under(m, node, (fcntl.flock, flocked, fcntl.LOCK_EX), (fcntl.flock, made, fcntl.LOCK_EX))
        for fd, name in (flocked, "a"), (made, "b"):
            os.fsync(fd)
            assert not is_free(other, name + "/job") and os.listdir(other.path(name)) == [".holdfast"]
        kill_under(m, node, (os.unlink, m.path("a/.holdfast")), (fcntl.flock, made, fcntl.LOCK_UN))
        for name in "a", "b":
            assert is_free(other, name + "/job") and not os.listdir(other.path(name))


def test_given_back():
    with mounted() as (m, other, node):
        flocked, made = open_lock(m, "flocked"), acquire(m.path("made"))
        fcntl.flock(flocked, fcntl.LOCK_EX)
        kill_under(m, node, (fcntl.flock, flocked, fcntl.LOCK_UN), (os.write, made, b"release\n"))
        assert is_free(other, "flocked")
        os.close(acquire(other.path("made")))
        fcntl.flock(flocked, fcntl.LOCK_EX)  # Nothing that was on its way takes it away again.
        kill(m)
        os.fsync(flocked)
        assert not is_free(other, "flocked")


def test_shared_after_a_signal():
    """A lock that becomes less counts as less at once, also where its call is repeated after a signal."""
    with mounted() as (m, other, node):
        fd = open_lock(m, "a")
        fcntl.flock(fd, fcntl.LOCK_EX)
        before = signal.signal(signal.SIGUSR1, lambda number, frame: None)
        try:
            call, = begin(m, node, (fcntl.flock, fd, fcntl.LOCK_SH))
            signal.pthread_kill(call.ident, signal.SIGUSR1)
            time.sleep(0.03)
            os.fsync(fd)
            kill(m)
            os.fsync(fd)
            node.daemon.signal(signal.SIGCONT)
            call.returned()
        finally:
            signal.signal(signal.SIGUSR1, before)
        os.fsync(fd)
        assert not is_free(other, "a")
        fcntl.flock(open_lock(other, "a"), fcntl.LOCK_SH | fcntl.LOCK_NB)


def make(m, name):
    os.close(os.open(m.path(name), MAKE))
    return m.path(name)


def test_without_a_node():
    """What was never sent is carried out by the next daemon."""
    with mounted() as (m, other, node):
        wait_until(lambda: os.path.exists(make(m, "file")))  # A new cluster has files after a moment.
        locked, unlocked, released = open_lock(m, "locked"), open_lock(m, "unlocked"), acquire(m.path("released"))
        made = os.open(m.path("a-name-of-its-own"), MAKE)
        fcntl.flock(unlocked, fcntl.LOCK_EX)
        node.daemon.kill()
        calls = [Call(*call) for call in (
            (fcntl.flock, locked, fcntl.LOCK_EX), (fcntl.flock, unlocked, fcntl.LOCK_UN),
            (os.write, released, b"release\n"), (os.close, made))]
        wait_until(lambda: all(map(waits, calls)))
        kill(m)
        os.fsync(locked)
        kill(m)
        node.start()
        for call in calls:
            call.returned()
        assert not is_free(other, "locked")
        assert is_free(other, "unlocked")
        os.close(acquire(other.path("released")))
        assert os.path.exists(other.path("a-name-of-its-own"))


def make_and_remove(m):
    """Each name is this process's alone: whatever it does must succeed, and once."""
    with open(m.path("file"), "w", encoding="utf-8") as f:
        f.write("text")
    os.link(m.path("file"), m.path("linked"))
    os.unlink(m.path("linked"))
    os.rename(m.path("file"), m.path("published"))
    os.unlink(m.path("published"))
    os.mkdir(m.path("d"))
    os.rmdir(m.path("d"))
    os.mkdir(m.path("d.lock"))
    os.rename(m.path("d.lock"), m.path("e.lock"))
    os.rmdir(m.path("e.lock"))
    fd = acquire(m.path("a"))
    os.rename(m.path("a"), m.path("b"))
    os.unlink(m.path("b"))
    os.close(fd)
    fd = open_lock(m, "a")
    fcntl.flock(fd, fcntl.LOCK_EX)
    os.unlink(m.path("a"))
    os.close(fd)


def test_names():
    """A request by name is seldom met by a kill: so there are many of both."""
    with mounted() as (m, _, _):
        over, random = [], rng("kills")

        def rounds():
            while not over:
                make_and_remove(m)

        caller = Call(rounds)
        for _ in range(40):
            caller.join(random.uniform(0.1, 0.2))
            assert caller.is_alive(), caller.error
            os.statvfs(m.dir)  # The mount would end if none of them got to serve.
            kill(m)
        over.append(True)
        caller.returned()
        assert os.listdir(m.dir) == [], os.listdir(m.dir)


def test_place_in_the_queue():
    with mounted() as (m, other, _):
        held, first, second = open_lock(other, "a"), open_lock(m, "a"), open_lock(other, "a")
        fcntl.flock(held, fcntl.LOCK_EX)
        one = Call(fcntl.flock, first, fcntl.LOCK_EX)
        wait_until(lambda: show(other.path("a")).get("waiters") == "1")
        two = Call(fcntl.flock, second, fcntl.LOCK_EX)
        wait_until(lambda: show(other.path("a")).get("waiters") == "2")
        kill(m)
        kill(m)
        os.fsync(first)
        fcntl.flock(held, fcntl.LOCK_UN)
        one.returned()
        assert two.is_alive()
        fcntl.flock(first, fcntl.LOCK_UN)
        two.returned()


def test_kept():
    """A lease that is kept for a process goes on, and ends with it."""
    with mounted() as (m, other, _):
        helper = Helper(session=True)
        helper.ok(f"(set -C; :>{m.path('a')}) && echo keep >{m.path('a')}")
        token = show(m.path("a"))["token"]
        say(m.path("a"), f"renew {RENEWED_TTL_S * 1000:.0f}ms {token}")
        for _ in range(3):
            kill(m)
            wait_renewed(other.path("a"), token)
        say(m.path("a"), f"renew 10m {token}")
        helper.process.kill()
        helper.process.wait()
        wait_until(lambda: not os.path.exists(other.path("a")))


def test_lost():
    """Nobody hears from the cluster for longer than the session lasts: whoever goes on tells of it."""
    with mounted("session_ttl=3s,lost=USR1") as (m, _, node):
        signals = []
        signal.signal(signal.SIGUSR1, lambda number, frame: signals.append(number))
        try:
            fd = open_lock(m, "a")
            fcntl.flock(fd, fcntl.LOCK_EX)
            node.daemon.signal(signal.SIGSTOP)
            kill(m)
            wait_until(lambda: signals)
            with fails("ESTALE"):
                os.fsync(fd)
            kill(m)
            with fails("ESTALE"):
                os.fsync(fd)
            node.daemon.signal(signal.SIGCONT)
            os.close(fd)
            wait_until(lambda: is_free(m, "a"))
        finally:
            signal.signal(signal.SIGUSR1, signal.SIG_DFL)


def test_renamed_under_who_leans():
    """The lock that another one relies on is unlocked before the file gets another name."""
    with mounted() as (m, other, _):
        fd = open_lock(m, "a")
        fcntl.lockf(fd, fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_EX)
        os.close(os.dup(fd))  # Unlocks the first.
        kill(m)
        os.rename(m.path("a"), m.path("b"))
        fcntl.flock(fd, fcntl.LOCK_UN)
        lock_in_time(open_lock(other, "b"))


def test_broken_while_interrupted():
    """A signal is handled while a call waits.  Meanwhile it gets the lock, but that is broken, and another has it."""
    with mounted() as (m, other, node), Client("127.0.0.1", node.client, 60) as third:
        fd, theirs, news = open_lock(m, "a"), open_lock(other, "a"), []
        fcntl.flock(theirs, fcntl.LOCK_EX)
        third.open_session(600000)
        before = third.tokens("a")

        def give_back(token):
            news.append("released")
            third.release("a", token, 60)

        def handler(_number, _frame):
            fcntl.flock(theirs, fcntl.LOCK_UN)
            wait_until(lambda: third.tokens("a") != before)
            for token in third.tokens("a"):  # None if the mount has cancelled the wait, which it does after 40 ms.
                third.command("break", ["a"], 60, f8=token)
            granted = third.acquire("a", "third", 600000, 60)
            assert granted["token"], granted
            threading.Timer(0.3, give_back, [granted["token"]]).start()

        def interrupt():
            wait_until(lambda: show(other.path("a"))["waiters"] == "1")
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

        old = signal.signal(signal.SIGUSR1, handler)
        try:
            interrupter = Call(interrupt)
            fcntl.flock(fd, fcntl.LOCK_EX)
            interrupter.returned()
            assert news == ["released"], "two have it"
        finally:
            signal.signal(signal.SIGUSR1, old)


def test_given_back_after_faults():
    """A daemon that comes after several faults tries one request at a time, and hears meanwhile what the others have
    done: nobody has lost what he gave back."""
    with mounted("lost=USR1") as (m, other, node):
        m.daemon.faults = True
        signals = []
        signal.signal(signal.SIGUSR1, lambda number, frame: signals.append(number))
        try:
            flocked, made = open_lock(m, "flocked"), [acquire(m.path(f"made{i}")) for i in range(4)]
            fcntl.flock(flocked, fcntl.LOCK_EX)
            kill_under(m, node, *((os.write, fd, b"release\n") for fd in made), (fcntl.flock, flocked, fcntl.LOCK_UN),
                       by=signal.SIGALRM)  # A sanitizer does not handle it, and may hang where it does.
            assert is_free(other, "flocked")
            assert not signals
        finally:
            signal.signal(signal.SIGUSR1, signal.SIG_DFL)


def state(process):
    with open(f"/proc/{process.pid}/stat", encoding="utf-8") as f:
        return f.read().rsplit(")", 1)[1].split()[0]


def test_stopped():
    """Who may have lost his lock does not run, whatever the last daemon did to him before it died."""
    with mounted("session_ttl=3s,lost=freeze") as (m, _, node):
        holder = subprocess.Popen(["flock", "-F", m.path("a"), "sh", "-c", "echo; exec sleep 1000"],
                                  stdout=subprocess.PIPE)
        try:
            holder.stdout.readline()
            node.daemon.signal(signal.SIGSTOP)
            wait_until(lambda: state(holder) == "T")
            holder.send_signal(signal.SIGCONT)
            kill(m)
            wait_until(lambda: state(holder) == "T")
            node.daemon.signal(signal.SIGCONT)
            wait_until(lambda: state(holder) == "S")
        finally:
            holder.kill()
            holder.wait()
