"""A lock file that has become a plain lease is free as soon as it expires.  Any other leaves its job a grace period."""
# seconds: 10
import errno

from cluster import check, expect_errno, run_case, wait_for
from host_scripts import wait_removed
from mountlib import RENEWED_TTL_S
from two_hosts import Host, finish, start_cluster

GRACE_S = 600  # No test can wait for it.
OPTIONS = f"ttl={int(RENEWED_TTL_S * 1000)}ms,session_ttl=1h,timeout=60s"
PROTECT = f"protect,grace={GRACE_S}s"
PRELUDE = """
def create(name, *writes):
    fd = os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    for data in writes:
        os.write(fd, data)
    os.close(fd)
"""


def can_create(host, name):
    try:
        host.create(name)
    except FileExistsError:
        return False
    return True


def renewed_lock_file_is_free_at_its_expiry(a, b):
    holder = a.start(PRELUDE + r"create('own.lock', b'7\n', b'renew\n'); create('handed-over.lock')")
    b.write("handed-over.lock", b"renew %d\n" % b.token("handed-over.lock"))
    for name in "own.lock", "handed-over.lock":
        wait_for(f"{name} to become free", 60, lambda: can_create(b, name))
    finish(holder)


def other_leases_keep_their_lock_delay(a, b, signaling):
    finish(a.start(PRELUDE + "create('left.lock')"))
    finish(signaling.start(PRELUDE + r"create('signaled.lock', b'renew\n')"))
    for name in "left.lock", "signaled.lock":
        wait_removed(b, name)
        expect_errno(errno.EEXIST, lambda: b.create(name), f"O_EXCL of {name} during its lock-delay")


def later_keep_gets_the_grace_period_again(a, b):
    holder = a.start(PRELUDE + r"create('kept.lock', b'renew 5m\n', b'renew 5m\n', b'keep\n')")
    wait_for("a TTL that includes the grace period", 60,
             lambda: int(b.report("kept.lock")["remaining_ms"]) > GRACE_S * 1000)
    finish(holder)
    wait_for("the release", 60, lambda: can_create(b, "kept.lock"))
    check(b.token("kept.lock"), "the successor has no lease")


def main(t):
    c = start_cluster(t)
    # This process holds the locks of b, whose unmount must not stop it.
    a, b, signaling = (Host(c.mount(name, options=f"{OPTIONS},host={name},{more}"), "jobs")
                       for name, more in (("a", PROTECT), ("b", "noprotect"), ("c", PROTECT + ",lost_scope=all")))
    a.mkdir("")
    try:
        renewed_lock_file_is_free_at_its_expiry(a, b)
        other_leases_keep_their_lock_delay(a, b, signaling)
        later_keep_gets_the_grace_period_again(a, b)
    finally:
        a.clean_up()
        signaling.clean_up()


if __name__ == "__main__":
    run_case(main)
