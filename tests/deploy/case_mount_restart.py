#!/usr/bin/python3
"""systemd restarts a mount that 100 processes use: their counters stay correct and no call fails.  Stopping the unit
still unmounts, and a killed mount stays dead until it is restarted."""
# seconds: 20
# sanitized: no
from booted import Booted
from cluster import equal, run_case, wait_for

UNIT = "holdfast-mount@locks"
N = 100

# Ten processes share each lock file.  Each writes its result to a separate file when it exits successfully.
LOCKERS = """\
import fcntl, os, sys
def work(i):
    n, name = 0, f"/locks/{i % 10}"
    while not os.path.exists("/run/enough"):
        fd = os.open(name, os.O_CREAT | os.O_RDWR, 0o644)
        fcntl.flock(fd, fcntl.LOCK_EX)
        with open(f"/run/count/{i % 10}", "r+") as f:
            number = int(f.read())
            f.seek(0)
            f.write(str(number + 1))
        n += 1
        os.close(fd)
    with open(f"/run/done/{i}", "w") as f:
        f.write(str(n))
for i in range(NUMBER):
    if os.fork() == 0:
        work(i)
        os._exit(0)
for i in range(NUMBER):
    if os.wait()[1] != 0:
        sys.exit(1)
""".replace("NUMBER", str(N))


def numbers(m, directory):
    return [int(n) for n in m.run(f"for file in /run/{directory}/*; do cat $file; echo; done").stdout.split()]


def restarts(m):
    said = m.run("sed -n 's/^restarts=//p' /locks/.holdfast/status", status=None).stdout
    return int(said) if said else None


def main(t):
    with Booted(t) as m:
        m.run("mkdir -p /etc/holdfast/mounts /run/count /run/done; for i in {0..9}; do echo 0 >/run/count/$i; done")
        m.write("/etc/holdfast/mounts/locks.conf", "source local\nsession_ttl 10m\ntimeout 10m\n")
        m.write("/root/lockers", LOCKERS)
        m.run(f"systemctl start {UNIT}; systemd-run --unit=lockers --property=KillMode=mixed python3 /root/lockers")
        wait_for("the lockers", 90, lambda: sum(numbers(m, "count")) > N)
        for i in range(1, 4):
            if i == 2:  # The mount keeps its previous configuration in the remaining restarts.
                m.run("echo ttl 1minute >>/etc/holdfast/mounts/locks.conf")
            m.run(f"systemctl restart {UNIT}")
            equal(restarts(m), i, "restarts")
            before = sum(numbers(m, "count"))
            wait_for("the lockers to resume", 90, lambda b=before: sum(numbers(m, "count")) > b + N)
        wait_for("the error in the journal", 60, lambda: "locks.conf:4" in m.journal(UNIT))
        m.run("sed -i /1minute/d /etc/holdfast/mounts/locks.conf; touch /run/enough")
        wait_for("their end", 60, lambda: m.show("lockers", "SubState") in ("dead", "failed"))
        done = numbers(m, "done")
        equal(len(done), N, f"lockers that ended well: {m.journal('lockers')[-1500:]}")
        equal(sum(numbers(m, "count")), sum(done), "the numbers under the locks")
        m.run(f"systemctl stop {UNIT}")
        equal(m.run("grep fuse.holdfast /proc/mounts", status=None).stdout, "", "mounts after a stop")
        m.run(f"systemctl start {UNIT}")
        m.run(f"exec 9>/locks/x; kill -9 {m.show(UNIT, 'MainPID')}; "
              "timeout 60 sh -c 'while cat; do sleep 0.1; done' <&9")
        wait_for("the next start", 90, lambda: restarts(m) == 0)
        print(f"{sum(done)} rounds of {N} lockers over 3 restarts")


if __name__ == "__main__":
    run_case(main)
