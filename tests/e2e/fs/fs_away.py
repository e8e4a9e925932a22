"""Mounting while the cluster is unreachable, and guarding the directory underneath the mount point."""
import contextlib
import os
import signal
import socket
import subprocess
import tempfile
import threading
import unittest

from cluster import Process, wait_for
from mountlib import (Directory, Mount, Node, acquire, fails, free_ports, is_mounted, processes_with, program, remove,
                      take)

# seconds: 11
OPTIONS = None
ALERT = b"\x15\x03\x03\x00\x02\x02\x28"  # A TLS server's response to plaintext (RFC 8446, 6).


@contextlib.contextmanager
def base_with_mount_point():
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    os.mkdir(base + "/mnt")
    try:
        yield base, base + "/mnt"
    finally:
        while is_mounted(base + "/mnt"):
            if subprocess.run(["umount", "-l", base + "/mnt"], check=False).returncode:
                break
        subprocess.run(["chattr", "-i", base + "/mnt"], check=False, stderr=subprocess.DEVNULL)
        remove(base)


def mount(source, directory, options):
    return subprocess.run([program("mount.holdfast"), source, directory, "-o", "timeout=60s," + options],
                          check=False, capture_output=True, text=True, timeout=90)


def supports_immutable(base):
    probe = base + "/probe"
    os.mkdir(probe)
    done = subprocess.run(["chattr", "+i", probe], check=False, stderr=subprocess.DEVNULL)
    subprocess.run(["chattr", "-i", probe], check=False, stderr=subprocess.DEVNULL)
    return done.returncode == 0


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def test_mount_starts_before_its_cluster():
    """The mount starts, reports the outage, grants nothing, and works as soon as the cluster does."""
    with base_with_mount_point() as (base, d):
        ports = free_ports(2)
        address, log = "127.0.0.1:%d" % ports[1], base + "/log"
        done = mount(address, d, "bg,timeout=2s,ttl=10m,log=" + log)
        assert done.returncode == 0 and is_mounted(d), done
        assert address in done.stderr and "ETIMEDOUT" in done.stderr, done.stderr
        for _ in range(2):
            with fails("ETIMEDOUT"):
                acquire(d + "/x")
        with fails("ETIMEDOUT"):
            os.mkdir(d + "/d")
        assert "connected=no\n" in read(d + "/.holdfast/status"), read(d + "/.holdfast/status")
        wait_for(lambda: read(log).count(" why=") >= 2)  # At mount time, and for the outage.
        node = Node(base, ports)
        try:
            def granted():
                try:
                    take(d + "/x")
                except OSError:
                    return False
                return True

            wait_for(granted)
            with fails("EEXIST"):
                acquire(d + "/x")
            wait_for(lambda: " after_s=" in read(log))
            subprocess.run(["umount", d], check=True)
            wait_for(lambda: not processes_with(log))
            assert "unmounted" in read(log)
        finally:
            node.close()


def test_systemd_is_notified_when_the_mount_is_ready():
    """With -f in a Type=notify unit, the mount exists before dependent units start."""
    with base_with_mount_point() as (base, d), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices:
        notices.bind(base + "/notify")
        notices.settimeout(60)
        argv = [program("mount.holdfast"), "local", d, "-f", "-o", "timeout=60s,data=%s/data" % base]
        daemon = Process(Directory(base), "mount", argv, {"NOTIFY_SOCKET": base + "/notify"})
        try:
            assert notices.recv(100) == b"READY=1" and is_mounted(d)
            daemon.signal(signal.SIGHUP)  # Reload, although there are no files to reread.
            wait_for(lambda: "reload" in daemon.text())
            assert is_mounted(d)
        finally:
            daemon.shut_down()


def test_missing_certificates_are_not_an_outage():
    """Missing certificates need action from the operator, so the mount does not treat them as an outage."""
    server = socket.create_server(("127.0.0.1", 0))

    def serve():
        with contextlib.suppress(OSError):
            while True:
                client = server.accept()[0]
                client.recv(4096)
                client.sendall(ALERT)
                client.close()

    threading.Thread(target=serve, daemon=True).start()
    with base_with_mount_point() as (base, d):
        done = mount("127.0.0.1:%d" % server.getsockname()[1], d, "bg,log=%s/log" % base)
        assert done.returncode == 32 and "tls=" in done.stderr, done
        assert not is_mounted(d)
    server.shutdown(socket.SHUT_RDWR)
    server.close()


def test_unmounted_directory_rejects_new_files():
    """No file can be created in the unmounted directory, and existing files are reported."""
    with base_with_mount_point() as (base, d):
        options = "guard,data=%s/data" % base
        with open(d + "/old", "w", encoding="utf-8"):
            pass
        done = mount("local", d, options)
        assert done.returncode == 0 and d in done.stderr and " 1 " in done.stderr, done
        subprocess.run(["umount", d], check=True)
        os.unlink(d + "/old")
        done = mount("local", d, options)
        assert done.returncode == 0 and done.stderr == "", done
        take(d + "/x")
        subprocess.run(["umount", d], check=True)
        if not supports_immutable(base):
            assert "immutable" in read(base + "/data/mount.log")
            raise unittest.SkipTest("the file system of /tmp has no immutable attribute")
        with fails("EPERM"):
            acquire(d + "/x")
        assert mount("local", d, options).returncode == 0
        subprocess.run(["umount", d], check=True)


def test_direct_mount_guards_only_a_lasting_directory():
    """The rule is that of mount(8): root owns the directory, and no directory above it is world-writable."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/mnt"], check=True)
    try:
        if not supports_immutable("/mnt"):
            raise unittest.SkipTest("tmpfs has no immutable attribute")
        os.mkdir("/mnt/locks")
        with base_with_mount_point() as (base, temporary):
            for number, d in enumerate(("/mnt/locks", temporary)):
                assert mount("local", d, f"data={base}/data{number}").returncode == 0
                subprocess.run(["umount", d], check=True)
            with fails("EPERM"):
                acquire("/mnt/locks/x")
            take(temporary + "/x")
    finally:
        subprocess.run(["umount", "-l", "/mnt"], check=True)


def test_mount_fails_without_a_guarded_directory():
    """Mounting succeeds only if no process can have locked a plain file underneath the mount point."""
    with base_with_mount_point() as (base, d):
        options = "guard_required,data=%s/data" % base
        with open(d + "/old", "w", encoding="utf-8"):
            pass
        done = mount("local", d, options)
        assert done.returncode == 32 and "empty" in done.stderr and not is_mounted(d), done
        os.unlink(d + "/old")
        done = mount("local", d, options)
        if not supports_immutable(base):
            assert done.returncode == 32 and "immutable" in done.stderr and not is_mounted(d), done
            raise unittest.SkipTest("the file system of /tmp has no immutable attribute")
        assert done.returncode == 0, done
        subprocess.run(["umount", d], check=True)
        with fails("EPERM"):
            acquire(d + "/x")


def test_existing_mount_is_detected_through_a_symlink():
    """A dead mount is replaced, and a live mount is not mounted over."""
    with Mount() as m:
        link, far = m.base + "/link", m.base + "/far"
        os.symlink("mnt", link)
        os.symlink(link, far)
        done = mount("local", far, "data=%s/data2" % m.base)
        assert done.returncode == 32 and "already" in done.stderr, done
        m.kill()
        with fails("ENOTCONN", "ECONNABORTED"):
            os.listdir(m.dir)
        done = mount("local", far + "/", "data=" + m.data)
        assert done.returncode == 0, done
        take(m.path("x"))
        subprocess.run(["umount", m.dir], check=True)
        assert not is_mounted(m.dir)
