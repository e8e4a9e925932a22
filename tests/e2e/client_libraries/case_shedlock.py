#!/usr/bin/python3
"""The ShedLock provider excludes other replicas while a task runs, and reports a lost lock or an outage."""
# seconds: 35
# sanitized: no
import time
from pathlib import Path

import shedlock
from client_drivers import LIMIT_S, Program, run
from cluster import check, equal, run_case, wait_for
from frameworks import snippet
from gateway import PATIENT, Gateway

LONG_MS = 600_000
SHORT_TTL_MS = 6000
GUIDE_PROGRAM = """
import holdfast.HoldfastClient;
import java.time.*;
import net.javacrumbs.shedlock.core.*;

class Guide {
    interface LockRegistry { java.util.concurrent.locks.Lock obtain(Object key); }

    public static void main(String[] args) throws Exception {
        %s
        provider.lock(new LockConfiguration(Instant.now(), "report", Duration.ofHours(1), Duration.ZERO));
        assert client.get("shedlock/report").isPresent() : "the provider's lock is not held";
        registry.obtain("a/b").lock();
        assert registry.obtain("a/b").tryLock() : "the registry's lock is not reentrant";
        registry.obtain("a/b").unlock();
        assert client.get("shop/a%%2Fb").isPresent() : "the inner unlock released the lock";
        registry.obtain("a/b").unlock();
        assert client.get("shop/a%%2Fb").isEmpty() : "the outer unlock did not release the lock";
    }
}
"""


class Replica(Program):
    """A process that runs Commands.java."""

    def call(self, command, result="ok"):
        print(command, file=self.process.stdin, flush=True)
        return self.expect(result).strip()

    def lock(self, name, result="ok", at_most=LONG_MS, at_least=0, ttl=LONG_MS):
        return self.call(f"lock {name} {at_most} {at_least} {ttl}", result)

    def wait_free(self, name):
        wait_for(f"{name} to be free", LIMIT_S, lambda: self.lock(name, "") == "ok", 0.25)
        self.call("unlock")


def any_task_name_excludes_until_unlock(a, b):
    for name in "report", "../https://shop/.wait=1":
        a.lock(name)
        a.lock(name, "empty")
        b.lock(name, "empty")
        a.call("unlock")
        a.call("unlock", "IllegalStateException")
        a.call(f"extend {LONG_MS} 0", "IllegalStateException")
        b.lock(name)
        b.call("unlock")


def lock_at_least_for_outlasts_unlock(a, b):
    for at_least in 5, 1000:
        began = time.monotonic()
        a.lock("minimum", at_least=at_least)
        a.call("unlock")
        b.wait_free("minimum")
        check(time.monotonic() - began >= at_least / 1000, "the lock was free before lockAtLeastFor")


def lock_at_most_for_interrupts_the_task_and_keeps_the_lock(a, b):
    a.lock("slow", at_most=1)
    a.call(f"sleep {LONG_MS}", "InterruptedException")
    a.call(f"extend {LONG_MS} 0", "empty")
    b.lock("slow", "empty")
    a.call("unlock")
    b.lock("slow")
    b.call("unlock")


def unlock_leaves_no_interrupt(a, b):
    for at_most in 0, 300:
        a.lock("finished", at_most=at_most)
        a.call("unlock")
        a.call("sleep 500")
        b.wait_free("finished")


def extend_replaces_the_limits_and_the_handle(a, b):
    a.lock("extended")
    began = time.monotonic()
    a.call("extend 1 2", "IllegalArgumentException")
    a.call(f"extend {LONG_MS} 1500")
    a.call("unlock-previous", "IllegalStateException")
    a.call("extend 1 0")
    a.call(f"sleep {LONG_MS}", "InterruptedException")
    a.call("unlock")
    b.wait_free("extended")
    check(time.monotonic() - began >= 1.5, "the lock was free before the extended lockAtLeastFor")


def lost_lock_interrupts_the_task(a, gateway):
    a.lock("broken", ttl=SHORT_TTL_MS)
    equal(gateway.post("break", {"lock_id": "shop/broken"}).status, 200, "the status of the break")
    a.call(f"sleep {LONG_MS}", "InterruptedException")
    a.call(f"extend {LONG_MS} 0", "empty")
    a.call("unlock", "LockLostException")


def killed_task_blocks_for_its_ttl_or_minimum(a, b):
    a.lock("period", at_least=LONG_MS, ttl=SHORT_TTL_MS)
    a.lock("extended-period", ttl=SHORT_TTL_MS)
    a.call(f"extend {LONG_MS} {LONG_MS}")
    a.lock("killed", at_most=SHORT_TTL_MS, ttl=SHORT_TTL_MS)
    a.call(f"extend {LONG_MS} 0")
    a.call(f"sleep {SHORT_TTL_MS + 500}")
    b.lock("killed", "empty")
    a.process.kill()
    b.wait_free("killed")
    b.lock("period", "empty")
    b.lock("extended-period", "empty")


def outage_is_an_error(b, gateway):
    gateway.process.kill()
    b.call("timeout 500")
    b.lock("report", "UnavailableException")


def main(t):
    guide = Path(t.directory, "Guide.java")
    guide.write_text(GUIDE_PROGRAM % snippet("LockRegistry", {}))
    java = shedlock.build(t, guide)
    gateway = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    url = f"http://{gateway.host}:{gateway.port}"
    run([*java, "-ea", "Guide"], t.directory, HOLDFAST_URL=url)
    with Replica([*java, "Commands"], url, "a") as a, Replica([*java, "Commands"], url, "b") as b:
        any_task_name_excludes_until_unlock(a, b)
        lock_at_least_for_outlasts_unlock(a, b)
        lock_at_most_for_interrupts_the_task_and_keeps_the_lock(a, b)
        unlock_leaves_no_interrupt(a, b)
        extend_replaces_the_limits_and_the_handle(a, b)
        lost_lock_interrupts_the_task(a, gateway)
        killed_task_blocks_for_its_ttl_or_minimum(a, b)
        outage_is_an_error(b, gateway)


if __name__ == "__main__":
    run_case(main)
