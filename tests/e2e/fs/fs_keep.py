"""The option keep: a lease lasts as long as its maker, or who inherits from it.

The ttl is so long that nothing here ends by it."""
import os
import signal
import subprocess
import sys
import time

from mountlib import Helper, Mount, acquire, check_kept, say, take, wait_expired, wait_until

# seconds: 26
OPTIONS = "keep,ttl=10m"

# Makes a lock, goes into the background as a daemon with the open file, and says its process id there.
DAEMON = r"""
import os, signal, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_EXCL | os.O_RDWR)
if os.fork() > 0:
    os._exit(0)
os.setsid()
if os.fork() > 0:
    os._exit(0)
signal.signal(signal.SIGUSR1, lambda *_: os.close(fd))
print(os.getpid(), flush=True)
os.close(1)
while True:
    signal.pause()
"""


def ends(p):
    wait_until(lambda: not os.path.lexists(p))


def script():
    """One that we inherit nothing from."""
    return Helper(session=True)


def daemon(p):
    """Start DAEMON as from a prompt; its process id."""
    done = subprocess.run([sys.executable, "-c", DAEMON, p], check=True, stdout=subprocess.PIPE, text=True,
                          process_group=0)
    return int(done.stdout)


def test_maker(m):
    p = m.path("maker")
    take(p)
    check_kept(p, past_ttl=True)
    os.unlink(p)


def test_killed_maker(m):
    p = m.path("killed.lock")
    with script() as shell:  # It lives on, and inherits nothing.
        for command in ("set -C; : > \"$1\"; kill -9 $$", "mkdir \"$1\"; kill -9 $$", "ln -s text \"$1\"; kill $$",
                        "sh -c \"(set -C; : > \\\"$1\\\"); true\"; kill -9 $$"):
            status, _ = shell.run(f"sh -c '{command}' sh '{p}'")
            assert status > 128, (command, status)
            ends(p)


def test_subshells(m):
    """Two deep; the script goes on with the lock, and it ends with the script."""
    p = m.path("subshells")
    with script() as shell:
        shell.ok(f"( ( set -C; echo $$ > '{p}' ) )")
        check_kept(p)
        shell.ok(f"echo renew > '{p}'")
    ends(p)


def test_failed_helper(m):
    """The script may care for that, or not: it lives."""
    p = m.path("failed")
    with script() as shell:
        shell.run(f"( set -C; : > '{p}'; exit 3 )")
        check_kept(p)
        shell.ok(f"rm '{p}'")


def test_wrapper(m):
    """A script that calls a program which makes the lock by link(2), typed at a prompt."""
    p = m.path("wrapper")
    text = f"""sh -c 'set -C; : > "$1.tmp"; ln "$1.tmp" "$1"; rm "$1.tmp"; exit "$2"' sh '{p}'"""
    with script() as shell:
        shell.ok("set -m")  # Each command has a process group of its own, as at a prompt.
        shell.ok(text + " 0")
        check_kept(p)
        shell.ok(f"rm '{p}'")
        assert shell.run(text + " 1")[0] == 1  # What went wrong leaves nothing behind.
        ends(p)
        shell.ok(text + " 0")
    ends(p)


def test_session_of_its_own(m):
    p = m.path("session")
    with script() as shell:
        shell.ok(f"setsid -w mkdir '{p}.lock'")
        ends(p + ".lock")


def test_inherited_descriptor(m):
    """A daemon has the open file: the lock ends with that, and not with who started the daemon."""
    p = m.path("daemon")
    for number in (signal.SIGUSR1, signal.SIGKILL):
        pid = daemon(p)
        check_kept(p)
        os.kill(pid, number)
        ends(p)
        if number == signal.SIGUSR1:
            os.kill(pid, signal.SIGKILL)


def test_child_in_the_background(m):
    """It got the descriptor by chance; the script goes on with the lock when it is killed."""
    p = m.path("background")
    with script() as shell:
        shell.ok(f"( set -C; exec 9> '{p}'; sleep 1000 & echo $! > '{m.base}/pid' ) > /dev/null")
        check_kept(p)
        shell.ok(f"kill -9 $(cat '{m.base}/pid')")
        check_kept(p)
    ends(p)


def test_written_keep(m):
    """It is for one process, as on any mount."""
    p = m.path("written")
    with script() as shell:
        shell.ok(f"( set -C; : > '{p}'; set +C; echo keep > '{p}' )")
        ends(p)
        shell.ok(f"( set -C; : > '{p}' ); echo keep > '{p}'")
        check_kept(p)
    ends(p)


def test_released(m):
    """Nothing is left of it, and the next one is another's."""
    p = m.path("released")
    fd = acquire(p)
    os.write(fd, b"release")
    with script() as shell:
        shell.ok(f"( set -C; : > '{p}' )")
        os.close(fd)
        check_kept(p)
    ends(p)


def test_killed_mount(_):
    """Then the ttl counts, for makers that live, too."""
    with Mount("keep") as m:
        p = m.path("left")
        take(p)
        began = time.monotonic()
        say(p, "renew 3s")
        m.daemon.kill()
        m.start()
        wait_expired(p, began, 3)
        take(p)
        check_kept(p)
