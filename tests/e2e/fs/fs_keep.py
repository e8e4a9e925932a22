"""With the keep option, a lease lasts as long as its creator or the process that inherits it.

The TTL is long enough that no lease expires during these tests."""
import os
import signal
import subprocess
import sys
import time

from cluster import wait_for as wait_until
from mountlib import Helper, Mount, acquire, check_kept, need_status_of_reaped_processes, say, take, wait_expired

# seconds: 26
OPTIONS = "autorenew,ttl=10m"

# Creates a lock, daemonizes with the file open, and reports the daemon's pid.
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
    """Start a shell whose leases the test process does not inherit."""
    return Helper(session=True)


def daemon(p):
    """Start DAEMON as an interactive shell would, and provide its pid."""
    done = subprocess.run([sys.executable, "-c", DAEMON, p], check=True, stdout=subprocess.PIPE, text=True,
                          process_group=0)
    return int(done.stdout)


def test_lease_outlasts_its_ttl_while_the_creator_lives(m):
    p = m.path("maker")
    take(p)
    check_kept(p, past_ttl=True)
    os.unlink(p)


KILLED = ("set -C; : > \"$1\"; kill -9 $$", "mkdir \"$1\"; kill -9 $$", "ln -s text \"$1\"; kill $$",
          "sh -c \"(set -C; : > \\\"$1\\\"); true\"; kill -9 $$")


def test_lease_is_released_when_its_creator_is_killed(m):
    p = m.path("killed.lock")
    for command in KILLED:
        with subprocess.Popen(["sh", "-ec", command, "sh", p]) as creator:
            assert os.waitid(os.P_PID, creator.pid, os.WEXITED | os.WNOWAIT).si_code == os.CLD_KILLED
            ends(p)


def test_lease_is_released_when_its_killed_creator_is_reaped_immediately(m):
    need_status_of_reaped_processes()
    p = m.path("killed.lock")
    with script() as shell:  # The shell survives but inherits no lease.
        for command in KILLED:
            status, _ = shell.run(f"sh -c '{command}' sh '{p}'")
            assert status > 128, (command, status)
            ends(p)


def test_script_inherits_from_nested_subshells(m):
    """A script inherits the lock from a doubly nested subshell and holds it until it exits."""
    p = m.path("subshells")
    with script() as shell:
        shell.ok(f"( ( set -C; echo $$ > '{p}' ) )")
        check_kept(p)
        shell.ok(f"echo renew > '{p}'")
    ends(p)


def test_script_inherits_from_a_failed_subshell(m):
    """The script keeps the lease whatever the subshell's exit status, because it may ignore that status."""
    p = m.path("failed")
    with script() as shell:
        shell.run(f"( set -C; : > '{p}'; exit 3 )")
        check_kept(p)
        shell.ok(f"rm '{p}'")


WRAPPER = """sh -c 'set -C; : > "$1.tmp"; ln "$1.tmp" "$1"; rm "$1.tmp"; exit "$2"' sh"""


def test_shell_inherits_from_a_successful_wrapper(m):
    """An interactive shell runs a wrapper script whose child creates the lock with link(2)."""
    p = m.path("wrapper")
    text = f"{WRAPPER} '{p}'"
    with script() as shell:
        shell.ok("set -m")  # Each command has a process group of its own, as at a prompt.
        shell.ok(text + " 0")
        check_kept(p)
        shell.ok(f"rm '{p}'")
        shell.ok(text + " 0")
    ends(p)


def test_shell_does_not_inherit_from_a_failed_wrapper(m):
    need_status_of_reaped_processes()
    p = m.path("wrapper")
    with script() as shell:
        assert shell.run(f"set -m; {WRAPPER} '{p}' 1")[0] == 1
        ends(p)


def test_lease_is_not_inherited_across_setsid(m):
    p = m.path("session")
    with script() as shell:
        shell.ok(f"setsid -w mkdir '{p}.lock'")
        ends(p + ".lock")


def test_lease_follows_a_daemon_with_the_descriptor(m):
    """The lock follows the daemon that has the file open, not the process that started the daemon."""
    p = m.path("daemon")
    for number in (signal.SIGUSR1, signal.SIGKILL):
        pid = daemon(p)
        check_kept(p)
        os.kill(pid, number)
        ends(p)
        if number == signal.SIGUSR1:
            os.kill(pid, signal.SIGKILL)


def test_lease_survives_a_killed_background_child(m):
    """A background child inherits the descriptor by accident.  The script keeps the lock when the child is killed."""
    p = m.path("background")
    with script() as shell:
        shell.ok(f"( set -C; exec 9> '{p}'; sleep 1000 & echo $! > '{m.base}/pid' ) > /dev/null")
        check_kept(p)
        shell.ok(f"kill -9 $(cat '{m.base}/pid')")
        check_kept(p)
    ends(p)


def test_keep_command_binds_the_lease_to_one_process(m):
    """An explicit keep command applies to a single process, as on any mount."""
    p = m.path("written")
    with script() as shell:
        shell.ok(f"( set -C; : > '{p}'; set +C; echo keep > '{p}' )")
        ends(p)
        shell.ok(f"( set -C; : > '{p}' ); echo keep > '{p}'")
        check_kept(p)
    ends(p)


def test_released_lease_does_not_affect_the_next_holder(m):
    """A released lease leaves no state that could affect the name's next holder."""
    p = m.path("released")
    fd = acquire(p)
    os.write(fd, b"release")
    with script() as shell:
        shell.ok(f"( set -C; : > '{p}' )")
        os.close(fd)
        check_kept(p)
    ends(p)


def test_lease_expires_after_the_mount_is_killed(_):
    """Without the mount, the TTL applies even if the creator is alive."""
    with Mount("autorenew") as m:
        p = m.path("left")
        take(p)
        began = time.monotonic()
        say(p, "renew 3s")
        m.kill()
        m.start()
        wait_expired(p, began, 3)
        take(p)
        check_kept(p)
