#!/usr/bin/python3
"""The ShedLock provider excludes other replicas while a task runs, and reports a lost lock or an outage."""
# seconds: 40
# sanitized: no
# newest: host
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
import java.util.concurrent.locks.Lock;
import net.javacrumbs.shedlock.core.*;

class Guide {
    interface Work<E extends Throwable> { void run() throws E; }

    // As in Spring Integration 7.  With the raw type, a call of executeLocked throws Throwable and does not compile.
    interface LockRegistry<L extends Lock> {
        L obtain(Object key);

        default <E extends Throwable> void executeLocked(Object key, Work<E> work) throws E {
            obtain(key).lock();
            work.run();
            obtain(key).unlock();
        }
    }

    public static void main(String[] args) throws Exception {
        %s
        var run = provider.lock(new LockConfiguration(Instant.now(), "report", Duration.ofHours(1), Duration.ZERO));
        assert client.get("shop/report").isPresent() : "the provider's lock is not held";
        run.get().unlock();
        registry.executeLocked("c", () -> { assert client.get("shop/c").isPresent() : "the work has no lock"; });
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

    def begin(self, name, at_most=LONG_MS, ttl=LONG_MS, command="begin"):
        self.call(f"{command} {name} {at_most} 0 {ttl}", "began")

    def expect_overdue(self, name, interrupted=False):
        warning = self.call("next-log", "WARNING")
        check(f"shop/{name} has exceeded lockAtMostFor" in warning, f"the warning is {warning!r}")
        equal("was interrupted" in warning, interrupted, f"whether {warning!r} reports an interrupt")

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


def each_service_needs_its_own_directory(a, b):
    a.lock("report")
    b.call("directory ")
    b.lock("report", "IllegalArgumentException")
    b.call("directory pay")
    b.lock("report")
    b.call("unlock")
    b.call("directory shop")
    a.call("unlock")


def overdue_task_logs_a_warning_and_keeps_the_lock(a, b):
    a.begin("slow", at_most=1)
    a.expect_overdue("slow")
    a.call("sleep 100")
    b.lock("slow", "empty")
    a.call(f"extend-active {LONG_MS} 0")
    a.call("end")
    equal(a.call("count-log"), "ok 0", "the number of further warnings")
    b.lock("slow")
    b.call("unlock")


def option_interrupts_an_overdue_task_and_keeps_the_lock(a, b):
    a.begin("slow")
    a.call("extend-active 1 0")
    a.call(f"sleep {LONG_MS}", "InterruptedException")
    a.expect_overdue("slow", interrupted=True)
    a.call(f"extend-active {LONG_MS} 0", "LockCanNotBeExtendedException")
    b.lock("slow", "empty")
    a.call("end")
    b.lock("slow")
    b.call("unlock")


def non_interrupting_provider_spares_the_thread(a, gateway):
    """The thread takes one lock before a task and one within it, and does other work."""
    a.call("interrupt-without-thread", "IllegalStateException")
    a.lock("before", at_most=1, ttl=SHORT_TTL_MS)
    a.expect_overdue("before")
    a.begin("unrelated")
    a.lock("within", at_most=1, ttl=SHORT_TTL_MS)
    a.expect_overdue("within")
    for name in "before", "within":
        break_lock(gateway, name)
    a.call(f"sleep {SHORT_TTL_MS}")  # The client notices each loss within the TTL.
    a.call(f"extend {LONG_MS} 0", "empty")
    a.call("unlock", "LockLostException")
    a.call("end")


def finished_task_leaves_no_interrupt(a, b):
    for at_most in 0, 300:
        a.begin("finished", at_most=at_most)
        a.call("end")
        a.call("sleep 500")
        b.wait_free("finished")


def extend_replaces_the_limits_and_the_handle(a, b):
    a.lock("extended")
    began = time.monotonic()
    a.call("extend 1 2", "IllegalArgumentException")
    a.call(f"extend {LONG_MS} 1500")
    a.call("unlock-previous", "IllegalStateException")
    a.call("extend 1 0")
    a.expect_overdue("extended")
    a.call("unlock")
    b.wait_free("extended")
    check(time.monotonic() - began >= 1.5, "the lock was free before the extended lockAtLeastFor")


def break_lock(gateway, name):
    equal(gateway.post("break", {"lock_id": f"shop/{name}"}).status, 200, f"the status of the break of {name}")


def lost_lock_interrupts_the_task(a, gateway):
    """ShedLock's manual recommends wrapping a provider, so the interrupt must not depend on the provider's caller."""
    for command in "begin", "begin-wrapped":
        a.begin(command, ttl=SHORT_TTL_MS, command=command)
        break_lock(gateway, command)
        a.call(f"sleep {LONG_MS}", "InterruptedException")
        a.call(f"extend-active {LONG_MS} 0", "LockCanNotBeExtendedException")
        a.call("end", "LockLostException")
        a.call("sleep 1")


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
        each_service_needs_its_own_directory(a, b)
        overdue_task_logs_a_warning_and_keeps_the_lock(a, b)
        extend_replaces_the_limits_and_the_handle(a, b)
        lost_lock_interrupts_the_task(a, gateway)
        a.call("interrupt true")
        option_interrupts_an_overdue_task_and_keeps_the_lock(a, b)
        non_interrupting_provider_spares_the_thread(a, gateway)
        finished_task_leaves_no_interrupt(a, b)
        killed_task_blocks_for_its_ttl_or_minimum(a, b)
        outage_is_an_error(b, gateway)


if __name__ == "__main__":
    run_case(main)
