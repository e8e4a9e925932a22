"""The daemon's life: start, refusals, end, kill -9, restart, ordinary users."""
import contextlib
import errno
import os
import re
import select
import shutil
import signal
import subprocess
import tempfile
import time

from mountlib import (MOUNTED, NOBODY, RENEWED_TTL_S, Daemon, Helper, Mount, Node, acquire, expiry, fails, free_ports,
                      fuse_for_all, in_child, is_mounted, mounts, need, processes_with, program, say, show, take,
                      wait_expired, wait_renewed, wait_until)
from shipped_mount import ShippedMount

# seconds: 24
OPTIONS = None


def close_dead(fd):
    """Close a descriptor whose mount is gone: it is closed, whatever close(2) says."""
    try:
        os.close(fd)
    except OSError as e:
        assert e.errno in (errno.ENOTCONN, errno.ECONNABORTED)


def mount_holdfast(*argv, **more):
    return subprocess.run([program("mount.holdfast"), *argv], check=False, capture_output=True, text=True, timeout=60,
                          **more)


def test_usage():
    for argv, word in (((), "SOURCE"), (("local",), "DIR"), (("local", "/x", "-o", "nonsense"), "nonsense"),
                       (("a:1", "/x", "-o", "data=/y"), "data"), (("local", "/x", "-o", "ttl=1ns"), "ttl")):
        r = mount_holdfast(*argv)
        assert r.returncode == 1 and word in r.stderr, r
    assert mount_holdfast("--help").returncode == 0 and "session_ttl" in mount_holdfast("-h").stdout
    assert mount_holdfast("--version").stdout.startswith("mount.holdfast ")


def test_refusals():
    """Exit status 32 and a sentence, from the background too; nothing stays mounted."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    try:
        d = base + "/mnt"
        (port,) = free_ports(1)
        for argv, word in (
            (("local", base + "/none/mnt", "-o", "data=" + base + "/data"), "none"),
            (("local", d, "-o", "data=" + base + "/data"), "mnt"),
            (("127.0.0.1:%d" % port, base, "-o", "timeout=300ms,log=" + base + "/log"), "127.0.0.1:%d" % port),
            (("nonsense", base, "-o", "log=" + base + "/log"), "nonsense"),
            (("local", base, "-o", "data=" + base + "/" + "x" * 120), "x" * 120),
            (("local", base, "-o", "data=/proc/none/data,log=" + base + "/log"), "/proc/none/data"),
            (("local", base, "-o", "otlp=ftp://127.0.0.1/,data=%s/data,log=%s/log" % (base, base)), "otlp=ftp:"),
            (("local", base, "-o", "log=" + base + "/log,data=" + base + "/a,stray"), "stray"),
        ):
            for more in ((), ("-f",)):
                r = mount_holdfast(*argv, *more)
                assert r.returncode == (1 if word == "stray" else 32), r
                assert word in r.stderr, r
        assert not [m for m in mounts() if m[0].startswith(base)]
    finally:
        shutil.rmtree(base)


def test_names_of_the_mount_point():
    """As it is given, so it is found: ".", and with slashes at its end."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    d = base + "/mnt"
    os.mkdir(d)
    try:
        for name, here in ((".", d), ("mnt//", base)):
            r = mount_holdfast("local", name, "-o", "timeout=60s,data=" + base + "/data", cwd=here)
            assert r.returncode == 0, r
            assert is_mounted(d), name
            os.close(acquire(d + "/x"))
            os.unlink(d + "/x")
            subprocess.run(["umount", d], check=True)
    finally:
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        shutil.rmtree(base, ignore_errors=True)


def test_store_fails():
    """A store under the mount that can't write any more ends the daemon with status 4: nothing is answered
    from then on, who holds a flock is told, and what was acknowledged is there when it starts again."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    d, data, log, trigger = (base + "/" + x for x in ("mnt", "data", "log", "fail"))
    os.mkdir(d)
    env = dict(os.environ, LD_PRELOAD=program("failio.so"), FAILIO_DIR=data, FAILIO_CALL="sync", FAILIO_AFTER="0",
               FAILIO_FILE=trigger,
               ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0:detect_leaks=0")
    argv = [program("mount.holdfast"), "local", d, "-f", "-o", "ttl=10m,session_ttl=10m,timeout=60s,data=" + data]
    locker = None

    def logged():
        with open(log, encoding="utf-8") as f:
            return f.read()

    try:
        daemon = Daemon(argv, log, env)
        wait_until(lambda: len(MOUNTED.findall(logged())) == 1)
        fd = acquire(d + "/kept")
        locker = subprocess.Popen(["flock", "-F", d + "/locked", "sh", "-c", "echo locked; exec cat"], text=True,
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert locker.stdout.readline() == "locked\n"
        with open(trigger, "w", encoding="utf-8"):
            pass
        with fails("ENOTCONN", "ECONNABORTED", "EIO"):
            acquire(d + "/never")
        assert daemon.process.wait(60) == 4
        assert locker.wait(60) == -signal.SIGTERM
        with fails("ENOTCONN"):
            os.listdir(d)
        assert re.search("level=error .* reason=.*" + re.escape(data), logged()), logged()[-3000:]
        close_dead(fd)
        os.unlink(trigger)
        daemon = Daemon(argv, log)
        wait_until(lambda: len(MOUNTED.findall(logged())) == 2)
        with fails("EEXIST"):
            acquire(d + "/kept")
        daemon.stop()
    finally:
        if locker:
            locker.kill()
            locker.wait(60)
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        shutil.rmtree(base, ignore_errors=True)


def test_background():
    """The mount is usable when the command returns; umount ends the daemon."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    try:
        d = base + "/a dir"
        os.mkdir(d)
        data = base + "/data"
        for _ in range(3):
            r = mount_holdfast("local", os.path.relpath(d, base), "-v", "-n", "-o",
                               "rw,nosuid,nodev,noexec,_netdev,nofail,x-systemd.automount,timeout=60s,data=" +
                               os.path.relpath(data, base), cwd=base)
            assert r.returncode == 0 and not r.stderr and not r.stdout, r
            take(d + "/lock")
            os.unlink(d + "/lock")
            again = mount_holdfast("local", d, "-o", "data=" + base + "/data2")
            assert again.returncode == 32 and "already" in again.stderr, again
            with open("/proc/self/mounts", encoding="utf-8") as f:
                line = [x for x in f if x.split()[1] == d.replace(" ", "\\040")]
            assert len(line) == 1 and line[0].startswith("local ") and "noexec" in line[0] and "nosuid" in line[0]
            subprocess.run(["umount", d], check=True)
        wait_until(lambda: not processes_with("timeout=60s,data=data"))
        with open(data + "/mount.log", encoding="utf-8") as f:
            log = f.read()
        assert len(MOUNTED.findall(log)) == 3 and "Sanitizer" not in log and "runtime error" not in log, log[-3000:]
    finally:
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        shutil.rmtree(base, ignore_errors=True)


def test_without_standard_files():
    """Programs that are started with their standard files closed don't take others for them."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    closed = ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"]
    raft, client, http = ("127.0.0.1:%d" % port for port in free_ports(3))
    d = base + "/mnt"
    os.mkdir(d)
    node = subprocess.Popen([*closed, program("holdfastd"), "--id", "1", "--data", base + "/node", "--member",
                             "1=%s,%s" % (raft, client)])
    gateway = subprocess.Popen([*closed, program("holdfast-gateway"), "--no-auth", "--listen", http, "--cluster", client])
    try:
        mount = [*closed, program("mount.holdfast"), client, d, "-o", "timeout=60s,log=" + base + "/log"]
        assert subprocess.run(mount, timeout=60, check=False).returncode == 0
        # The command finds them closed, too.
        script = 'for n in 0 1 2; do [ ! -e /proc/$$/fd/$n ] || exit 9; done; grep -q "=$HOLDFAST_TOKEN$" "$HOLDFAST_LOCK"'
        run = [*closed, program("holdfast"), "run", d + "/x", "--", "sh", "-c", script]
        assert subprocess.run(run, timeout=60, check=False).returncode == 0
        ask = ["curl", "-sf", "-o", "/dev/null", "http://%s/readyz" % http]
        wait_until(lambda: subprocess.run(ask, timeout=60, check=False).returncode == 0)
        # Lazily, because the daemon can keep the mount busy for an instant (fs/notifier.h).  It exits only
        # when the last reference is gone, which proves that `run` has left nothing open.
        subprocess.run(["umount", "-l", d], check=True)
        wait_until(lambda: not processes_with(base + "/log"))
        for daemon in (gateway, node):
            daemon.terminate()
            assert daemon.wait(60) == 0
    finally:
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        for daemon in (gateway, node):
            daemon.kill()
            daemon.wait()
        shutil.rmtree(base, ignore_errors=True)


def test_default_ttls():
    with ShippedMount() as m:
        take(m.path("x"))
        assert show(m.path("x"))["ttl_ms"] == "30000"
        assert show(m.path(".holdfast", "status"))["session_ttl_ms"] == "45000"


def test_read_only():
    with Mount("ro") as m:
        with fails("EROFS"):
            acquire(m.path("x"))
        assert os.listdir(m.dir) == []


def test_busy_at_the_end():
    """SIGTERM with open files and a process inside: the daemon ends all the same."""
    with Mount() as m:
        os.mkdir(m.path("d"))
        fd = acquire(m.path("d", "x"))
        holder = subprocess.Popen(["sleep", "600"], cwd=m.path("d"))
        m.daemon.stop()
        assert not is_mounted(m.dir)
        with fails("ENOTCONN", "ECONNABORTED"):
            os.write(fd, b"renew")
        close_dead(fd)
        holder.kill()
        holder.wait()
        m.start()
        os.unlink(m.path("d", "x"))  # A lease outlives the daemon, and authority the restart.


def test_watched_at_the_end():
    """SIGTERM while somebody polls a lease of an hour: it ends at once."""
    with Mount("ttl=1h") as m:
        fd = acquire(m.path("x"))
        poller = select.poll()
        poller.register(fd, select.POLLIN | select.POLLPRI)
        assert poller.poll(10) == []
        m.daemon.stop()
        with open(m.base + "/mount.log", encoding="utf-8") as f:
            assert "handle" not in f.read()
        close_dead(fd)


def test_kill_and_mount_again():
    with Mount() as m:
        p, q = m.path("p"), m.path("q")
        fd = acquire(p)
        take(q)
        token = show(p)["token"]
        with Helper() as script:
            script.ok("( exec 7>/dev/null; set -C; : > '%s' ); exec 8<'%s'" % (m.path("r"), m.path("r")))
            m.daemon.kill()
            with fails("ENOTCONN", "ECONNABORTED"):
                os.stat(p)
            again = time.monotonic()
            m.start()
            assert is_mounted(m.dir)
            print("mounted again %.0f ms after kill -9" % ((time.monotonic() - again) * 1000))
            assert show(p)["token"] == token  # Not gone before its time.
            with Helper(stranger=True) as stranger:
                stranger.refused("rm -f '%s'" % p, "not permitted")
            with fails("EEXIST"):
                acquire(p)
            say(p, "renew")  # Host, boot, process are told by the owner text.
            os.unlink(q)
            script.refused("rm -f '%s'" % m.path("r"), "not permitted")  # Its subshell is gone, with the memory.
        with fails("ENOTCONN", "ECONNABORTED"):  # The old mount's descriptor.
            os.read(fd, 1)
        close_dead(fd)
        assert show(m.path("r"))  # test_kill_keeps_time covers its expiry.
        say(p, "release")


def test_kill_keeps_time():
    """Leases of a killed daemon end after their ttl, and not before."""
    with Mount() as m:
        take(m.path("long"))
        time.sleep(1)  # A restart that resets the TTL moves the expiry by at least this much.
        take(m.path("p"))
        before = time.monotonic()
        say(m.path("p"), "renew 3s")
        latest = expiry(m.path("long"))[1]
        m.daemon.kill()
        m.start()
        assert expiry(m.path("long"))[0] < latest + 0.5 + time.monotonic() - before  # A restart stops the clock.
        wait_expired(m.path("p"), before, 3)
        take(m.path("p"))


def test_keep_ends_with_the_daemon():
    with Mount() as m:
        take(m.path("p"))
        say(m.path("p"), "keep")
        say(m.path("p"), "renew %dms" % (RENEWED_TTL_S * 1000))
        wait_renewed(m.path("p"), show(m.path("p"))["token"])
        m.daemon.kill()
        m.start()
        wait_until(lambda: not os.path.exists(m.path("p")))


def test_two_mounts_of_a_node():
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    os.chmod(base, 0o755)
    node = Node(base)
    try:
        os.mkdir(base + "/1")
        os.mkdir(base + "/2")
        with Mount("host=one", node.address, base + "/1") as a, Mount("host=two", node.address, base + "/2") as b:
            assert os.getxattr(a.dir, "user.holdfast.cluster").decode() == node.address
            fd = acquire(a.path("x"))
            with fails("EEXIST"):
                acquire(b.path("x"))
            assert show(b.path("x"))["host"] == "one"
            assert os.stat(a.path("x")).st_ino == os.stat(b.path("x")).st_ino
            with fails("EPERM"):  # Another host's lock: never.
                os.unlink(b.path("x"))
            with fails("EPERM"):
                say(b.path("x"), "renew")
            say(b.path("x"), "renew 900s " + show(b.path("x"))["token"])
            assert show(a.path("x"))["ttl_ms"] == "900000"
            say(b.path("x"), "release " + show(b.path("x"))["token"])
            take(b.path("x"))
            wait_until(lambda: stale(fd))
            with fails("EPERM"):
                os.unlink(a.path("x"))
            os.close(fd)
            os.unlink(b.path("x"))
            os.mkdir(a.path("d"), 0o700)
            assert os.stat(b.path("d")).st_mode == 0o40700
            for i in range(200):  # What one has been answered, the other sees.
                take(a.path("d", "y"))
                assert os.path.exists(b.path("d", "y"))
                os.unlink(a.path("d", "y"))
                assert not os.path.exists(b.path("d", "y")), i
    finally:
        node.close()
        shutil.rmtree(base)


def stale(fd):
    try:
        os.pread(fd, 1, 0)
    except OSError as e:
        return e.errno == 116
    return False


def test_ordinary_user():
    """Through fusermount3, with the store in the user's state directory."""
    need("fusermount3", "fuse3")
    with fuse_for_all():
        ordinary_user()


def ordinary_user():
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    copy = base + "/mount.holdfast"  # The build may be where the user can't look.
    shutil.copy(program("mount.holdfast"), copy)
    d = base + "/mnt"
    os.mkdir(d)
    for name in (base, d):
        os.chown(name, NOBODY, NOBODY)
    env = {"PATH": os.environ["PATH"], "HOME": base, "XDG_STATE_HOME": base + "/state"}
    as_user = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups"]
    try:
        r = subprocess.run(as_user + [copy, "local", d, "-o", "timeout=60s"], env=env, check=False, capture_output=True,
                           text=True, timeout=60)
        assert r.returncode == 0, r
        assert is_mounted(d)
        script = ("( set -C; echo $$ > '%s/x' ) && cat '%s/x' && echo renew > '%s/x' && ls -l '%s' && rm '%s/x' && "
                  "! ls '%s/x' 2>/dev/null" % ((d,) * 6))
        r = subprocess.run(as_user + ["bash", "-c", script], env=env, check=False, capture_output=True, text=True)
        assert r.returncode == 0 and "token=" in r.stdout, r
        assert os.path.isdir(base + "/state/holdfast")
        # The command line goes through the mount's socket, in a directory of the user's own.
        command_line = shutil.copy(program("holdfast"), base)
        r = subprocess.run(as_user + [command_line, "run", d + "/x", "--", "find", base + "/state", "-name", "socket"],
                           env=env, check=False, capture_output=True, text=True, timeout=60)
        assert r.returncode == 0 and r.stdout.startswith(base + "/state/holdfast/run/mnt-"), r
        r = subprocess.run(as_user + [copy, "local", d], env={"PATH": env["PATH"]}, check=False, capture_output=True,
                           text=True, timeout=60)
        assert r.returncode == 1 and "data=" in r.stderr, r
        other = base + "/other"  # Root's: fusermount3 refuses it, and says why.
        os.mkdir(other)
        r = subprocess.run(as_user + [copy, "local", other, "-o", "data=" + base + "/state/other"], env=env, check=False,
                           capture_output=True, text=True, timeout=60)
        assert r.returncode == 32 and "user has no write access to mountpoint" in r.stderr, r
        with fails("EACCES"):  # Without allow_other not even root.
            os.listdir(d)
        # A daemon of the user's that died leaves nothing in the way.
        pids = processes_with(copy)
        assert pids
        for pid in sorted(pids):  # The supervisor first; its daemon may then exit by itself.
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not processes_with(copy))
        r = subprocess.run(as_user + [copy, "local", d, "-o", "timeout=60s"], env=env, check=False, capture_output=True,
                           text=True, timeout=60)
        assert r.returncode == 0, r
        r = subprocess.run(as_user + ["fusermount3", "-u", d], env=env, check=False, capture_output=True, text=True)
        assert r.returncode == 0, r
        wait_until(lambda: not processes_with(copy))
        with open(base + "/state/holdfast/mount.log", encoding="utf-8") as f:
            log = f.read()
        assert "Sanitizer" not in log and "runtime error" not in log, log[-3000:]
    finally:
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        shutil.rmtree(base, ignore_errors=True)


def test_cluster_list_as_a_user():
    """A SOURCE with commas survives fusermount3."""
    need("fusermount3", "fuse3")
    with fuse_for_all():
        cluster_list()


def cluster_list():
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    os.chmod(base, 0o755)
    node = Node(base)
    copy, d = base + "/mount.holdfast", base + "/mnt"
    shutil.copy(program("mount.holdfast"), copy)
    os.mkdir(d)
    os.chown(d, NOBODY, NOBODY)
    (port,) = free_ports(1)
    source = "%s,127.0.0.1:%d" % (node.address, port)
    as_user = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups"]
    try:
        r = subprocess.run(as_user + [copy, source, d, "-o", "log=" + d + "/../mnt.log"], check=False,
                           capture_output=True, text=True, timeout=60)
        assert r.returncode == 32 and "log" in r.stderr, r  # It may not write there.
        r = subprocess.run(as_user + [copy, source, d, "-o", "timeout=60s,log=/dev/null"], check=False,
                           capture_output=True, text=True, timeout=60)
        assert r.returncode == 0, r
        with open("/proc/self/mounts", encoding="utf-8") as f:
            assert [x.split()[0] for x in f if x.split()[1] == d] == [source]
        in_child(lambda: (take(d + "/x"), os.unlink(d + "/x")), NOBODY)
        subprocess.run(as_user + ["fusermount3", "-u", d], check=True)
    finally:
        subprocess.run(["umount", "-l", d], check=False, stderr=subprocess.DEVNULL)
        wait_until(lambda: not processes_with(copy))
        node.close()
        shutil.rmtree(base, ignore_errors=True)


def test_store_in_use():
    """A second daemon on the same data is refused."""
    with Mount() as m:
        d = m.base + "/second"
        os.mkdir(d)
        r = mount_holdfast("local", d, "-f", "-o", "data=" + m.data)
        assert r.returncode == 32 and m.data in r.stderr, r
        assert not is_mounted(d)
        take(m.path("x"))
