"""Run `holdfast doctor` on an isolated host, so that it does not inspect the mounts of other tests."""
import json
import os
import subprocess

from cluster import Skip, check, equal

# An isolated host with its own /etc, which sees only the named mounts.
HOST = """
etc=$1 keep=$2
shift 2
mount -t overlay overlay -o "lowerdir=$etc:/etc" /etc || exit 99
mount --bind "$etc/holdfast/mounts" /etc/holdfast/mounts
mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir /mnt/tls /mnt/data
mkdir -p /run/systemd && mount -t tmpfs tmpfs /run/systemd && mkdir /run/systemd/system  # The remedies use systemd.
[ ! -d "${SERVICE:-}" ] || { mount --bind "$SERVICE/tls" /mnt/tls; mount --bind "$SERVICE/data" /mnt/data; }
# Their tests may end some meanwhile.
awk '$3 == "fuse.holdfast" {print $2}' /proc/self/mounts | grep -vxF "$keep" | xargs -r -n 1 umount -c -l 2>/dev/null
exec "$@"
"""


class Host:
    def __init__(self, t):
        self.t = t
        self.etc = os.path.join(t.directory, "etc")
        os.makedirs(self.etc + "/default")
        os.makedirs(self.etc + "/holdfast/mounts")
        self.write("fstab", "")
        with open("/etc/passwd") as f:
            # The first entry wins, and the machine can have a real user of this name.
            self.write("passwd", "holdfastd:x:54321:54321::/:/bin/false\n" + f.read())

    def write(self, name, text):
        with open(os.path.join(self.etc, name), "w") as f:
            f.write(text)

    def ask(self, *words, mount="-", env=None):
        """Return the output of `holdfast doctor --json` on the isolated host."""
        path = ":".join([*(os.path.dirname(self.t.program(p)) for p in ("holdfastd", "mount.holdfast")),
                         os.environ["PATH"]])
        argv = ["unshare", "-m", "bash", "-c", HOST, "host", self.etc, mount, self.t.program("holdfast"), "doctor",
                "--json", *words]
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False,
                              env=dict(os.environ, PATH=path, **(env or {})))
        if done.returncode == 99:
            raise Skip("needs overlayfs")
        check(done.returncode in (0, 1) and not done.stderr, f"doctor: {done.returncode} {done.stderr}")
        told = json.loads(done.stdout)
        equal((told["well"], not told["findings"]), (done.returncode == 0,) * 2, "doctor's exit status")
        return told

    def doctor(self, *words, **options):
        """Return the findings as {identifier: messages and remedies}."""
        found = {}
        for f in self.ask(*words, **options)["findings"]:
            if f["finding"] != "disk":  # The test host's free disk space is irrelevant.
                found[f["finding"]] = f"{found.get(f['finding'], '')}{f['text']}\n{f['remedy']}\n"
        return found
