"""Mounts made by mount(8), with its rules, and from fstab."""
import os
import re
import subprocess
import tempfile
import unittest

from mountlib import free_ports, is_mounted, need, program, remove

OPTIONS = None

# Scripts that have used a file unmount lazily, because the daemon can keep the mount busy for an instant
# (fs/report/watch/inotify_thread.h). mount(8) looks for helpers only in /sbin, so they are placed there for this
# script only.
PREPARE = """
set -eu
cd "$BASE"
mkdir -p mnt work sbin helpers
ln -s "$HELPER" helpers/mount.holdfast
ln -s mount.holdfast helpers/mount.fuse.holdfast
sbin=$(realpath /sbin)
mount -t overlay overlay -o "lowerdir=$BASE/helpers:$sbin" "$sbin" || exit 77
touch fstab
mount --bind fstab /etc/fstab
mounted() { grep -c " $BASE/mnt fuse.holdfast " /proc/self/mounts || true; }
end() { while umount -l "$BASE/mnt" 2>/dev/null; do :; done; chattr -i "$BASE/mnt" 2>/dev/null || true; }
trap end EXIT
say() { printf '%s: ' "$1"; shift; "$@" 2>&1 || echo "status $?"; }
"""


def run(script):
    """Run the script in a private mount namespace and return its output."""
    base = tempfile.mkdtemp(prefix="holdfast-fs-")
    fstab = os.path.exists("/etc/fstab")
    if not fstab:
        raise unittest.SkipTest("no /etc/fstab here")
    env = dict(os.environ, BASE=base, HELPER=program("mount.holdfast"), LC_ALL="C")
    try:
        done = subprocess.run(["unshare", "--mount", "--propagation", "private", "bash", "-c", PREPARE + script],
                              env=env, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=60)
        if done.returncode == 77:
            raise unittest.SkipTest("no overlayfs here")
        assert done.returncode == 0, done.stdout
        assert not is_mounted(base + "/mnt")
        return done.stdout
    finally:
        remove(base)


def test_fake_mount_only_validates_arguments():
    """-f validates the arguments and mounts nothing."""
    out = run("""
        say good mount -f -v -t holdfast local "$BASE/mnt" -o "timeout=60s,data=$BASE/data"
        say bad_option mount -f -t holdfast local "$BASE/mnt" -o nonsense
        say bad_source mount -f -t holdfast nonsense "$BASE/mnt"
        say bad_tls mount -f -t holdfast a:1 "$BASE/mnt" -o "tls=$BASE/none"
        echo "local $BASE/mnt holdfast data=$BASE/data 0 0" >fstab
        say all mount -fav
        echo "mounted: $(mounted)"
    """)
    assert "good: status" not in out and "mounted: 0" in out, out
    assert re.search(r"bad_option: mount.holdfast: .*nonsense.*\nstatus 1\n", out), out
    assert re.search(r"bad_source: mount.holdfast: .*nonsense.*\nstatus 32\n", out), out
    assert "bad_tls: mount.holdfast: " in out and out.count("status 32") == 2, out
    assert "successfully mounted" in out, out


def test_fstab_entry_accepts_generic_options():
    """An fstab line with common generic options mounts while the cluster is down."""
    (port,) = free_ports(1)
    out = run("""
        echo "127.0.0.1:%d $BASE/mnt fuse.holdfast %s,log=$BASE/log,timeout=500ms 0 0" >fstab
        mount -a
        mount -a
        echo "mounted: $(mounted)"
        say take touch "$BASE/mnt/x"
        umount "$BASE/mnt"
    """ % (port, "defaults,noatime,nodiratime,strictatime,lazytime,iversion,silent,nosymfollow,user,exec,_netdev,"
           "nofail,x-systemd.automount,comment=ours,helper=x,uhelper=y"))
    assert "mounted: 1" in out and re.search(r"127.0.0.1:%d\b.*ETIMEDOUT" % port, out), out
    assert "Connection timed out" in out, out


def test_remount_changes_kernel_flags():
    """A remount can change the flags that the kernel handles."""
    out = run("""
        mount -t fuse.holdfast local "$BASE/mnt" -o "timeout=60s,data=$BASE/data"
        touch "$BASE/mnt/x"
        mount -o remount,ro "$BASE/mnt"
        say read_only touch "$BASE/mnt/y"
        mount -o remount,rw,noexec "$BASE/mnt"
        touch "$BASE/mnt/z"
        grep " $BASE/mnt " /proc/self/mounts
        echo "mounted: $(mounted)"
        umount -l "$BASE/mnt"
        say nothing mount -t holdfast -o remount local "$BASE/mnt"
    """)
    assert "Read-only file system" in out and "noexec" in out and "mounted: 1" in out, out
    assert re.search(r"nothing: mount.holdfast: .*remount.*\nstatus \d+\n", out), out


def test_source_local_is_not_treated_as_a_path():
    """The source `local` works even if the working directory has an entry of that name."""
    out = run("""
        mkdir local
        mount -t holdfast local "$BASE/mnt" -o "timeout=60s,data=$BASE/data"
        grep -o "^local $BASE/mnt " /proc/self/mounts
        umount "$BASE/mnt"
        mount -t holdfast local: "$BASE/mnt" -o "timeout=60s,data=$BASE/data2"
        say path mount -t holdfast /usr/bin "$BASE/sbin"
    """)
    assert out.startswith("local ") and re.search(r"path: .*/usr/bin.* local:", out), out


def test_underlying_directory_is_write_protected():
    """mount(8) write-protects the underlying directory, unless it is world-writable."""
    out = run("""
        mount -t tmpfs -o mode=755 tmpfs /mnt
        mkdir /mnt/locks
        for d in "$BASE/mnt" /mnt/locks; do
            mount -t holdfast local "$d" -o "timeout=60s,data=$BASE/data"
            touch "$d/x"
            rm "$d/x"
            umount -l "$d"
            say "$d" touch "$d/x"
        done
        grep "immutable" data/mount.log
        rm -r "$BASE/mnt"
        mkdir "$BASE/mnt"
    """)
    assert "/mnt: /mnt/locks: " in out, out
    if " error=" in out:
        raise unittest.SkipTest("tmpfs has no immutable attribute")
    assert re.search(r"/mnt/locks: touch: .*not permitted", out), out


def test_ordinary_user_mounts_an_fstab_entry():
    """A line with `user` in fstab.  mount(8) runs with the rights of root, and the helper with the user's."""
    need("fusermount3", "fuse3")
    out = run("""
        sbin=$(realpath /sbin)
        umount "$sbin"
        chmod 755 "$BASE"
        rm helpers/mount.holdfast
        cp "$HELPER" helpers/mount.holdfast  # The build may be where the user can't look.
        mount -t overlay overlay -o "lowerdir=$BASE/helpers:$sbin" "$sbin"
        mkdir home dev
        mknod -m 666 dev/fuse c 10 229
        mount --bind dev/fuse /dev/fuse
        sed "s,^nobody:.*,nobody:x:65534:65534::$BASE/home:/bin/sh," /etc/passwd >passwd
        mount --bind passwd /etc/passwd
        chown nobody mnt home
        echo "local $BASE/mnt holdfast user,noauto,timeout=60s 0 0" >fstab
        as_user() { setpriv --reuid nobody --regid nogroup --clear-groups "$@"; }
        say fake as_user mount -f "$BASE/mnt"
        echo "mounted: $(mounted)"
        say real as_user mount "$BASE/mnt"
        echo "mounted: $(mounted)"
        say lock as_user touch "$BASE/mnt/x"
        ls home/.local/state/holdfast
        say end as_user umount -l "$BASE/mnt"
        echo "mounted: $(mounted)"
    """)
    assert [line[-1] for line in out.splitlines() if "mounted: " in line] == ["0", "1", "0"], out
    assert "mount.log" in out and "status" not in out, out


def test_root_needs_no_mount_programs():
    """Root mounts with the requested flags, and SIGTERM unmounts, although mount(8) and umount(8) cannot run."""
    out = run("""
        mkdir etc etc-work
        touch etc/mtab  # Every version of libfuse runs both programs if this is a writable regular file.
        mount -t overlay overlay -o "lowerdir=/etc,upperdir=$BASE/etc,workdir=$BASE/etc-work" /etc || exit 77
        mount --bind /dev/null /bin/umount
        mount --bind /dev/null /bin/mount
        "$HELPER" local "$BASE/mnt" --foreground -o "noexec,timeout=60s,data=$BASE/data,log=$BASE/log" &
        until [ -e mnt/.holdfast ]; do kill -0 $!; sleep 0.05; done
        flock mnt/job grep " $BASE/mnt " /proc/self/mounts
        kill $!
        wait $!
        echo "mounted: $(mounted)"
    """)
    assert re.search(r"^local \S+ fuse.holdfast rw,nosuid,nodev,noexec,.*default_permissions", out, re.M), out
    assert "mounted: 0" in out, out
