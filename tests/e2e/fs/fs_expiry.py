"""Leases end when their time is over, and not before; the holder is told first."""
import concurrent.futures
import errno
import os
import subprocess
import time

from mountlib import acquire, check_renews, expire_soon, fails, say, show, take, wait_expired

# seconds: 15
OPTIONS = "ttl=3s"
TTL = 3.0


def test_not_before_and_not_much_after(m):
    """The benchmarks measure how late a lease expires."""
    def expire(i):
        time.sleep(0.1 * i)
        before = time.monotonic()
        take(m.path("end-%d" % i))
        wait_expired(m.path("end-%d" % i), before, TTL)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(expire, range(3)))


def test_renewed_counts_from_then(m):
    p = m.path("renewed")
    take(p)
    check_renews(p, TTL, lambda: os.utime(p))
    time.sleep(0.3)
    before = time.monotonic()
    os.utime(p)
    wait_expired(p, before, TTL)


def test_holder_knows_first(m):
    """ESTALE on the descriptor comes before anybody else can be granted."""
    for i in range(3):
        p = m.path("first-%d" % i)
        fd = acquire(p)
        other = subprocess.Popen(["dash", "-c", 'until ( set -C; : > "$0" ) 2>/dev/null; do :; done; '
                                  'cat /proc/uptime >/dev/null; date +%s%N', p], stdout=subprocess.PIPE)
        last = time.time_ns()
        expire_soon(fd, 500)
        while True:
            asked = time.time_ns()  # Before the call: the process may be descheduled after a successful read.
            try:
                os.pread(fd, 1, 0)
                last = asked
            except OSError as e:
                assert e.errno == errno.ESTALE, e
                break
        granted = int(other.communicate()[0])
        assert last < granted
        for call in (lambda: os.pread(fd, 1, 0), lambda: os.write(fd, b"renew"), lambda: os.fsync(fd)):
            with fails("ESTALE"):
                call()
        assert os.fstat(fd).st_nlink == 0
        os.close(fd)


def test_given_up_before_the_cluster_did(m):
    """Between our own deadline and the cluster's it is a lost lease, not somebody else's."""
    p = m.path("x")
    take(p)
    time.sleep(2.98)  # 28 ms of allowance for drift.
    with fails("ESTALE", "ENOENT"):  # ENOENT: open() found nothing any more.
        say(p, "renew")


def test_remaining_goes_down(m):
    p = m.path("remaining")
    take(p)
    granted = time.monotonic()
    values = []
    try:
        while True:
            elapsed = time.monotonic() - granted
            if not (text := show(p)):
                break
            values.append(int(text["remaining_ms"]))
            assert values[-1] < (TTL - elapsed) * 1000 + 100, (values[-1], elapsed)
            time.sleep(0.01)
    except FileNotFoundError:
        pass
    assert values[0] <= TTL * 1000 and values == sorted(values, reverse=True), values
