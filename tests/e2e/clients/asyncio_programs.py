"""Programs for case_client_asyncio.py.  Each gets the name of a lock."""
import asyncio
import contextlib
import http.client
import json
import logging
import os
import sys
import unittest

import holdfast

LONG = 600  # No lease or sleep of this length ends during the test.
LIMIT_S = 60
client = holdfast.AsyncClient(timeout=LIMIT_S)
raises = unittest.TestCase().assertRaises


class Missing:
    def __get__(self, instance, owner):
        raise AttributeError


class OldTask(asyncio.Task):
    """A task of Python 3.9 or 3.10."""

    cancelling = uncancel = Missing()


def post(operation, **body):
    with contextlib.closing(http.client.HTTPConnection(os.environ["HOLDFAST_URL"].removeprefix("http://"))) as gateway:
        gateway.request("POST", f"/locks/{operation}", json.dumps(body))
        return gateway.getresponse().status


def is_free(name):
    return post("acquire", lock_id=name, owner_id="next", ttl=LONG) == 200


async def lose(lock, name):
    """Break the lock, and make the client notice that without waiting for a renewal."""
    assert post("break", lock_id=name) == 200
    with raises(holdfast.LockLost):
        await lock.set_note("lost")


async def work_until_lost(lock, name):
    breaker = asyncio.create_task(lose(lock, name))
    await asyncio.sleep(LONG)
    await breaker


async def test_loss_cancels_the_block_and_releases_after_its_cleanup(name):
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG) as lock:
            try:
                await work_until_lost(lock, name)
            finally:
                await asyncio.sleep(0.6)  # A second cancellation would interrupt this.
                was_free = is_free(name)
    assert not was_free and is_free(name) and asyncio.current_task().cancelling() == 0


async def test_every_kind_of_block_is_canceled(name):
    with raises(holdfast.LockLost):
        await client.run_once(name, lambda lock: work_until_lost(lock, name), at_least=LONG)
    detached = await client.lock(f"{name}-0", ttl=LONG)
    await detached.detach()
    for i, acquisition in enumerate((client.adopt(detached.name, detached.owner, detached.token),
                                     client.lock_all([f"{name}-1", f"{name}-other"]), client.lock_any([f"{name}-2"]),
                                     await client.lock(f"{name}-3"))):
        with raises(holdfast.LockLost):
            async with acquisition as lock:
                await work_until_lost(lock, f"{name}-{i}")
        assert is_free(f"{name}-{i}")
    assert is_free(name)


async def test_at_most_cancels_the_block(name):
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG, at_most=0.1):
            await asyncio.sleep(LONG)


async def test_outside_cancellation_stays_a_cancellation(name):
    async def work(name, moment):
        async with client.lock(name, ttl=LONG) as lock:
            if moment == "before":
                asyncio.current_task().cancel()
            try:
                await (asyncio.sleep(LONG) if moment == "before" else work_until_lost(lock, name))
            finally:
                if moment == "after":
                    asyncio.current_task().cancel()
                await work_until_lost(lock, name) if moment == "before" else await asyncio.sleep(LONG)

    for moment in "before", "after":
        await asyncio.wait([task := asyncio.create_task(work(f"{name}-{moment}", moment))])
        assert task.cancelled() and is_free(f"{name}-{moment}"), moment


async def test_cancellation_near_the_loss_stays_a_cancellation(name):
    async def work(name):
        async with client.lock(name, ttl=LONG) as lock:
            held.set_result(lock)
            await asyncio.sleep(LONG)

    for steps in range(4):
        held = asyncio.get_running_loop().create_future()
        task = asyncio.create_task(work(f"{name}-{steps}"))
        (await held)._lease.close()  # No public call reports a loss at an exact step of the loop.
        for _ in range(steps):
            await asyncio.sleep(0)
        assert task.cancel()
        await asyncio.wait([task])
        assert task.cancelled(), steps


async def test_loss_of_an_inner_lock_spares_the_outer_block(name):
    async with client.lock(f"{name}-outer", ttl=LONG):
        with raises(holdfast.LockLost):
            async with client.lock(name, ttl=LONG) as inner:
                await work_until_lost(inner, name)
        await asyncio.sleep(0.3)


async def test_loss_of_an_outer_lock_passes_through_the_inner_block(name):
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG) as outer:
            with contextlib.suppress(holdfast.LockLost):
                async with client.lock(f"{name}-inner", ttl=LONG) as inner:
                    try:
                        await work_until_lost(outer, name)
                    finally:
                        await work_until_lost(inner, inner.name)
            raise AssertionError("the outer block continues")
    assert is_free(name) and is_free(inner.name)


async def test_handled_cancellation_does_not_hide_a_later_loss(name):
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG) as lock:
            asyncio.current_task().cancel()  # As a timeout library that does not call uncancel().
            with raises(asyncio.CancelledError):
                await asyncio.sleep(LONG)
            await work_until_lost(lock, name)


async def test_wait_for_works_inside_and_outside(name):
    async def hold():
        async with client.lock(f"{name}-timed", ttl=LONG):
            await asyncio.sleep(LONG)

    with raises(asyncio.TimeoutError):
        await asyncio.wait_for(hold(), 0.3)
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG) as lock:
            with raises(asyncio.TimeoutError):
                await asyncio.wait_for(asyncio.sleep(LONG), 0.01)
            await asyncio.wait_for(work_until_lost(lock, name), LONG)


async def test_wait_for_the_loss_returns_before_the_cancellation(name):
    with raises(holdfast.LockLost):
        async with client.lock(name, ttl=LONG) as lock:
            breaker = asyncio.create_task(lose(lock, name))
            has_returned = await lock.lost.wait()
            await asyncio.sleep(LONG)
    await breaker
    assert has_returned


async def test_lock_that_is_lost_before_its_block_is_released(name):
    lock = await client.lock(name, ttl=LONG)
    await lose(lock, name)
    await asyncio.sleep(0.3)  # Without a block, nothing is canceled.
    with raises(holdfast.LockLost):
        async with lock:
            raise AssertionError("the block runs")
    assert is_free(name)


async def test_closing_the_client_stops_a_block_before_the_release(name):
    async def work():
        async with own.lock(name, ttl=LONG):
            held.set()
            try:
                await asyncio.sleep(LONG)
            finally:
                await asyncio.sleep(0.3)
                assert not is_free(name)

    own, held = holdfast.AsyncClient(timeout=LIMIT_S), asyncio.Event()
    task = asyncio.create_task(work())
    await held.wait()
    await own.aclose()
    assert is_free(name)
    with raises(holdfast.LockLost):
        await task


async def task_groups_and_timeouts_work(name):
    async def fail():
        raise KeyError

    with raises(holdfast.LockLost):
        async with asyncio.timeout(LONG), client.lock(name, ttl=LONG) as lock, asyncio.timeout(LONG):
            async with asyncio.TaskGroup() as group:
                child = group.create_task(work_until_lost(lock, name))
    assert child.cancelled() and asyncio.current_task().cancelling() == 0
    with raises(TimeoutError):
        async with asyncio.timeout(0.3), client.lock(f"{name}-timed", ttl=LONG):
            await asyncio.sleep(LONG)
    with raises(Exception) as caught:
        async with asyncio.TaskGroup() as group, client.lock(f"{name}-group", ttl=LONG):
            group.create_task(fail())
            await asyncio.sleep(LONG)
    assert [type(error) for error in caught.exception.exceptions] == [KeyError]


async def main(kind, programs):
    asyncio.get_running_loop().set_task_factory(lambda loop, work, **options: kind(work, loop=loop, **options))
    tasks = {asyncio.create_task(program(f"{kind.__name__}-{program.__name__}")): program for program in programs}
    await asyncio.wait(tasks, timeout=LIMIT_S)
    for task, program in tasks.items():
        assert task.done() and not task.cancelled(), f"{program.__name__} hangs or was canceled"
        task.result()
    print(f"{len(tasks)} programs passed with {kind.__name__} on Python {sys.version.split()[0]}")


logging.getLogger("holdfast").setLevel(logging.ERROR)  # A canceled block logs the loss that it cannot raise.
PROGRAMS = [program for name, program in list(globals().items()) if name.startswith("test_")]
asyncio.run(main(asyncio.Task, PROGRAMS + [task_groups_and_timeouts_work] * (sys.version_info >= (3, 11))))
if sys.version_info[:2] == (3, 11):  # In later versions, asyncio.wait_for() needs the count too.
    asyncio.run(main(OldTask, PROGRAMS))
