#!/usr/bin/python3
"""A user who exhausts a quota gets an error that names it, and other users are still served."""
# seconds: 5
# sanitized: no
import errno
import fcntl
import os
import shutil
import subprocess

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway, problem

QUOTAS = {"files": 40, "file_bytes": 4096, "directories": 20, "session_holds": 30, "holds": 60}
GREEDY, OTHER = 60001, 60002


def write(path, size, flags=0):
    fd = os.open(path, os.O_CREAT | os.O_WRONLY | flags)
    os.write(fd, b"x" * size)
    os.close(fd)


def flock(path):
    fcntl.flock(os.open(path, os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)


def as_user(uid, function):
    """Run a function in a child process, which keeps its locks until the returned descriptor is closed."""
    (result_r, result_w), (end_r, end_w) = os.pipe(), os.pipe()
    if os.fork() == 0:
        os.close(end_w)
        os.setresgid(uid, uid, uid)
        os.setresuid(uid, uid, uid)
        try:
            os.write(result_w, repr(function()).encode())
        except OSError as e:
            os.write(result_w, repr(e).encode())
        os.read(end_r, 1)
        os._exit(0)
    return os.read(result_r, 4096).decode(), end_w


def exhaust(function):
    for i in range(1000):
        try:
            function(i)
        except OSError as e:
            return i, e.errno
    return None


def quota(c, name):
    return next(q for q in c.cli_json("status")["quotas"] if q["name"] == name)


def quota_is_per_mount_user(c, m):
    loops = {
        "file_bytes": (lambda i: write(m.path(f"text{i}"), 1024), 4, errno.ENOSPC),
        "files": (lambda i: write(m.path(f"name{i}"), 0), 40 - 5, errno.ENOSPC),  # Five names from the loop above.
        "directories": (lambda i: os.mkdir(m.path(f"dir{i}")), 20, errno.ENOSPC),
        "session_holds": (lambda i: flock(m.path(f"name{i}")), 30, errno.ENOLCK),
    }
    for name, (function, count, number) in loops.items():
        equal(as_user(GREEDY, lambda: exhaust(function))[0], repr((count, number)), name)
        equal((quota(c, name)["quota"], quota(c, name)["largest"][0]),
              (QUOTAS[name], {"user": f"a:{GREEDY}", "used": QUOTAS[name]}), name)
    check(f"user a:{GREEDY} has reached the quota file_bytes=4096" in m.process.text(), m.process.text())
    check(f"quota files: 40 per user; used: 40 by a:{GREEDY}" in c.cli("status").stdout, "the text of status")
    result, _ = as_user(OTHER, lambda: (write(m.path("other"), 1024), os.mkdir(m.path("d")), flock(m.path("job"))))
    equal(result, repr((None, None, None)), "another user of the mount")


def pid_file_is_allowed_above_the_quota(m):
    equal(as_user(GREEDY, lambda: write(m.path("pid"), 8, os.O_EXCL))[0], "None", "a pid file above the quota")


def quota_applies_over_http(c):
    g = Gateway(c, "1", PATIENT).wait_ready()
    for i in range(QUOTAS["holds"]):
        equal(g.acquire(f"http{i}", "me").status, 200, "a lease within the quota")
    refused = g.acquire("one-more", "me")
    problem(refused, 503, "limit", "a lease above the quota")
    check("quota holds=60" in refused.json["detail"], refused.json["detail"])
    several = {"lock_ids": ["two", "more"], "owner_id": "me", "ttl": 600}
    problem(g.post("acquire-all", several), 503, "limit", "several leases above the quota")


def users_of_one_owner_name_are_distinct(t, c):
    """Without a mount to check it, the lock table still tells two users of one owner name apart."""
    holdfast = shutil.copy(t.program("holdfast"), t.directory)
    argv = [holdfast, "--cluster", c.addresses(), "acquire", "backup", "--owner", "backup", "--ttl", "10m"]
    first, second = (subprocess.run(argv, user=uid, group=uid, capture_output=True, text=True, check=False)
                     for uid in (OTHER, GREEDY))
    equal((first.returncode, second.returncode), (0, 1), f"two users: {first.stderr} {second.stderr}")
    check("another user" in second.stderr, second.stderr)


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    options = [word for name, value in QUOTAS.items() for word in ("--quota", f"{name}={value}")]
    for bad in ("files", "names=1", "files=0", "files=1k"):
        done = subprocess.run([t.program("holdfastd"), "--quota", bad], capture_output=True, text=True, check=False)
        check(done.returncode == 2 and f"--quota {bad}:" in done.stderr, done.stderr)
    c = t.cluster(1, options=options).start()
    m = c.mount("a", options="ttl=10m,timeout=60s,session_ttl=10m,files,persist,host=a")
    leases = c.mount("b", options="ttl=10m,timeout=60s,session_ttl=10m,files,host=a")
    quota_is_per_mount_user(c, m)
    pid_file_is_allowed_above_the_quota(leases)
    quota_applies_over_http(c)
    users_of_one_owner_name_are_distinct(t, c)
    c.nodes[1].kill()
    c.options.clear()
    c.nodes[1].start()
    c.wait_leader()
    wait_for("the default quota", 60, lambda: quota(c, "files")["quota"] == 65536, 0.1)


run_case(main)
