"""Programs for case_client_python.py.  The argument names the function to run, which is also the name of its lock."""
import asyncio
import contextlib
import gc
import http.server
import inspect
import json
import logging
import os
import resource
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest.mock
import urllib.request
import warnings

import holdfast

NAME = sys.argv[1]
LONG = 600  # No lease or wait of this length expires during the test.
client, aclient = holdfast.Client(timeout=60), holdfast.AsyncClient(timeout=60)
raises = unittest.TestCase().assertRaises


def unreferenced_lock_is_held_until_exit():
    client.lock(NAME, ttl=LONG)
    gc.collect()
    assert client.get(NAME)


def exit_cancels_waiting_daemon_thread():
    client.lock(NAME, ttl=LONG)
    threading.Thread(target=lambda: client.lock(NAME, ttl=LONG, wait=LONG), daemon=True).start()
    time.sleep(0.5)


def exit_releases_lock_of_closed_loop():
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(aclient.lock(NAME, ttl=LONG))


def earlier_exit_handler_still_holds_lock():
    subprocess.run([sys.executable, "-c", f"""if True:
        import atexit
        atexit.register(lambda: lock.set_note("still held"))
        import holdfast
        lock = holdfast.Client(timeout=60).lock({NAME!r}, ttl={LONG})
    """], check=True)


def client_works_after_main_thread_returns():
    def work():
        threading.main_thread().join()
        holdfast.Client(os.environ["HOLDFAST_URL"].replace("127.0.0.1", "localhost")).lock(NAME, ttl=LONG)

    client.get(NAME)
    threading.Thread(target=work).start()


def locks_share_one_thread():
    for i in range(100):
        client.lock(f"{NAME}/{i}", ttl=LONG)
    assert threading.active_count() == 2


def forked_child_loses_inherited_lock():
    with client.lock(NAME, ttl=LONG) as lock, client.watch(NAME) as watch:
        next(watch)
        if os.fork() == 0:
            assert lock.lost.is_set() and lock.lost.wait()
            raises(holdfast.LockLost, lock.check)
            raises(holdfast.LockLost, lock.set_note, "child")
            raises(holdfast.Error, next, watch)
            client.lock(NAME + "-child", ttl=LONG).check()
            sys.exit()
        assert os.wait()[1] == 0
        lock.set_note("parent")
        assert next(state for state in watch if state.current and state.locks[NAME].note).locks[NAME].note == "parent"


def forked_child_waits_independently():
    def wait():
        client.lock(NAME, ttl=LONG, wait=LONG).release()

    def await_waiters(count):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        while json.load(opener.open(f"{os.environ['HOLDFAST_URL']}/locks/{NAME}"))["waiters"] != count:
            time.sleep(0.05)

    with client.lock(NAME, ttl=LONG):
        threading.Thread(target=wait).start()
        await_waiters(1)
        if os.fork() == 0:
            wait()
            sys.exit()
        await_waiters(2)
    assert os.wait()[1] == 0


async def failed_release_stops_set_note():
    class Gateway(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            paths.append(self.path)
            self.send_response_only({"/locks/acquire": 200, "/locks/renew": 503}.get(self.path, 403))
            self.end_headers()
            self.wfile.write(b'{"lock_acquired": true, "token": 1, "expires_from_request_ms": 600000}')

    paths, server = [], http.server.HTTPServer(("127.0.0.1", 0), Gateway)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    lock = await holdfast.AsyncClient(f"http://127.0.0.1:{server.server_port}", timeout=LONG).lock(NAME, ttl=LONG)
    note = asyncio.create_task(lock.set_note("text"))
    while "/locks/renew" not in paths:
        await asyncio.sleep(0.05)
    with raises(holdfast.Error):
        await lock.release()
    with raises(holdfast.Error):
        await asyncio.wait_for(note, 60)  # Each retry would renew the lock.


def loss_is_reported_without_scheduler():
    lock = client.lock(NAME, ttl=4)
    assert isinstance(lock.lost, threading.Event)
    sys.setswitchinterval(LONG)  # The loop below then keeps the interpreter lock.
    time.sleep(0.1)
    end = time.monotonic() + 4
    while time.monotonic() < end:
        pass
    assert lock.lost.is_set()
    raises(holdfast.LockLost, lock.check)


def signal_handler_can_release():
    for _ in range(20):
        lock = client.lock(NAME, ttl=LONG)
        signal.signal(signal.SIGALRM, lambda *_: lock.release())
        with raises(holdfast.Error):
            signal.setitimer(signal.ITIMER_REAL, 0.002)
            while True:
                lock.check()


def lock_all_rejects_a_string():
    raises(TypeError, client.lock_all, NAME)
    raises(TypeError, client.lock, [NAME])


async def blocking_client_rejects_async_with():
    with client.lock(NAME, ttl=LONG):  # An attempt to acquire would raise LockBusy.
        with raises(TypeError):
            async with client.lock(NAME):
                pass
        with raises(TypeError):
            await client.lock_all([NAME], **{"ttl": LONG})
    with raises(TypeError):
        async with (lambda: client.lock(NAME, ttl=LONG))():
            pass
    assert not client.get(NAME)


async def waiters_need_no_threads():
    async def work():
        async with aclient.lock(NAME, ttl=LONG, wait=LONG) as lock:
            assert (await aclient.get(NAME)).token == lock.token
            assert threading.active_count() == 1

    await asyncio.gather(*(work() for _ in range(100)))


async def loss_is_reported_on_blocked_loop():
    lock = await asyncio.create_task(aclient.lock(NAME, ttl=4))
    time.sleep(4)
    assert lock.lost.is_set() and await lock.lost.wait()
    with raises(holdfast.LockLost):
        await lock.release()


async def repeated_cancellation_leaves_no_lock():
    async def work(names):
        async with aclient.lock_all(names, ttl=LONG):
            await asyncio.sleep(0)

    for steps in range(1, 70):
        task = asyncio.create_task(work([f"{NAME}/{steps}a", f"{NAME}/{steps}b"]))
        for _ in range(steps):
            time.sleep(0.001)
            await asyncio.sleep(0)
        for other in asyncio.all_tasks() - {asyncio.current_task()} if steps % 2 else ():
            other.cancel()
        running = not task.done()
        while task.cancel():
            await asyncio.sleep(0.001)
        assert task.cancelled() == running
    async for state in aclient.watch(NAME, prefix=True):
        if state.current and not state.locks:
            break


def loop_shutdown_releases_after_task_cleanup():
    async def work(held):
        lock = await aclient.lock(NAME, ttl=LONG, wait=LONG)
        try:
            held.set()
            await asyncio.sleep(LONG)
        finally:
            await lock.set_note("still held")

    async def main():
        held = asyncio.Event()
        tasks = [asyncio.create_task(work(held)) for _ in range(5)]
        await held.wait()
        return tasks

    for _ in range(2):
        assert all(task.cancelled() for task in asyncio.run(main()))
        client.lock(NAME, wait=60).release()


async def closing_client_releases_its_locks():
    async def token():
        return "unused"

    async with aclient.lock(NAME + "-other", ttl=LONG):
        async with holdfast.AsyncClient(token=token) as closed:
            lock = await closed.lock(NAME, ttl=LONG)
        assert lock.lost.is_set() and not await aclient.get(NAME)


async def unreferenced_watch_stops():
    async for _ in aclient.watch(NAME):
        break
    while len(asyncio.all_tasks()) > 1:
        await asyncio.sleep(0.05)


def free_lock_needs_no_other_thread():
    async def block():
        blocked.set()
        done.wait()

    blocked, done = threading.Event(), threading.Event()
    client.get(NAME)
    holdfast._scheduler.submit(block())
    blocked.wait()
    with client.lock(NAME, ttl=LONG):
        raises(holdfast.LockBusy, client.lock, NAME)
    done.set()


def first_renewals_use_each_locks_ttl():
    with client.lock(NAME + "/long", ttl=LONG), client.lock(NAME + "/short", ttl=9) as lock:
        assert not lock.lost.wait(9)


def forked_child_opens_its_own_connections():
    with client.lock(NAME, ttl=LONG) as lock:
        lock.set_note("the scheduler thread also has a connection")
        sockets = [connection._socket for connection in holdfast._registry.Registry.of_scheduler().pool._idle]
        if os.fork() == 0:
            opened = []
            sys.addaudithook(lambda event, _: event == "socket.connect" and opened.append(event))
            client.lock(NAME + "-child", ttl=LONG).set_note("child")
            assert len(opened) >= 2
            sys.exit()
        assert os.wait()[1] == 0 and sockets
        for sock in sockets:  # The child's exit has not shut them down.
            raises(BlockingIOError, sock.recv, 1)


async def short_lived_clients_leave_few_connections():
    for i in range(100):
        url = f"{os.environ['HOLDFAST_URL']}/{i}"  # Different URLs cannot share a connection.
        with raises(holdfast.Error):
            holdfast.Client(url).get(NAME)
        with raises(holdfast.Error):
            await holdfast.AsyncClient(url).get(NAME)
        assert len(os.listdir("/proc/self/fd")) < 2 * 64 + 20  # This loop and the scheduler each have a pool.


def lock_is_kept_without_free_descriptors():
    resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
    lock = client.lock(NAME, ttl=LONG)
    with raises(OSError):
        while True:
            os.dup(0)
    lock.set_note("renewed")
    lock.release()


def renewals_survive_an_error_at_each_step():
    def fail_once(owner, method):
        def fail(*_, **__):
            setattr(owner, method, original)
            failed.set()
            raise MemoryError

        original, failed = getattr(owner, method), threading.Event()
        setattr(owner, method, fail)
        return failed

    class BrokenHandler(logging.Handler):
        def emit(self, record):
            raise OSError("the log is full")

    warnings.filterwarnings("ignore", "coroutine .* was never awaited")  # That of the failed create_task().
    logging.getLogger().addHandler(BrokenHandler())  # asyncio logs the error of a callback.
    client.get(NAME)
    lease, loop = holdfast._lease.Lease, holdfast._registry.Registry.of_scheduler().loop
    failed, lock = fail_once(lease, "renew_after"), client.lock(NAME, ttl=9)
    assert failed.wait(60)
    for step in ((loop, "create_task"), (lease, "renew_after"), (lease, "_send_renewal"), (loop._selector, "select")):
        assert fail_once(*step).wait(60), step
    loop.call_soon_threadsafe(sys.exit)
    assert not lock.lost.wait(9)


async def renewals_survive_a_failed_task_creation():
    def factory(loop, work, **_):
        loop.set_task_factory(None)
        work.close()
        raise MemoryError

    errors, loop = [], asyncio.get_running_loop()
    async with aclient.lock(NAME, ttl=9):
        loop.set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
        loop.set_task_factory(factory)
        await asyncio.sleep(9)
    assert errors == [MemoryError]


def renewals_survive_errors_of_the_token_function():
    def token():
        if errors:
            raise errors.pop()
        return "unused"

    errors, own = [], holdfast.Client(token=token, timeout=60)
    with own.lock(NAME, ttl=15) as lock:
        errors += SystemExit(), StopIteration(), ValueError()
        own._gateways._credentials.header = None  # The gateway has rejected the token.
        assert not lock.lost.wait(15) and not errors


def renewal_needs_no_new_thread():
    with holdfast.Client(os.environ["HOLDFAST_URL"].replace("127.0.0.1", "localhost")).lock(NAME, ttl=LONG) as lock:
        # The renewal opens a connection, and a lookup on the scheduler thread would block all renewals.
        with unittest.mock.patch.object(threading.Thread, "start", side_effect=RuntimeError("can't start new thread")):
            with unittest.mock.patch.object(socket, "getaddrinfo", lambda *_: time.sleep(LONG)):
                lock.set_note("renewed")


def interrupted_request_leaves_no_lock():
    def interrupt(frame, event, _):
        if event == "call" and frame.f_code.co_name == "receive":
            raise kind

    for kind in KeyboardInterrupt, TimeoutError:  # The client must not retry the application's own timeout.
        sys.setprofile(interrupt)
        raises(kind, client.lock, NAME, ttl=LONG)
        lock = client.lock(NAME, ttl=LONG, wait=60)
        sys.setprofile(interrupt)
        raises(kind, lock.release)
        client.lock(NAME, ttl=LONG, wait=60).release()


async def fragmented_responses_keep_the_connection():
    async def serve(reader, writer):
        server.close()  # A second connection fails.
        for response in responses:
            await reader.readuntil(b"\r\n\r\n")
            for byte in response:
                writer.write(bytes([byte]))
                await asyncio.sleep(0.001)
        writer.close()

    head, body = b"HTTP/1.1 404 Not Found\r\n", b'{"type": "urn:holdfast:problem:free"}'
    chunks = b"".join(b"%x;x=y\r\n%s\r\n" % (len(part), part) for part in (body[:9], body[9:]))
    responses = (b"HTTP/1.1 100 Continue\r\n\r\n" + head + b"content-LENGTH:%d\r\n\r\n" % len(body) + body,
                 head + b"Transfer-Encoding: chunked\r\n\r\n" + chunks + b"0\r\nTrailer: x\r\n\r\n",
                 head + b"\r\n" + body)
    for kind in holdfast.Client, holdfast.AsyncClient:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        get = kind(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}").get
        for _ in responses:
            assert await (asyncio.to_thread(get, NAME) if kind is holdfast.Client else get(NAME)) is None


async def token_function_can_return_any_awaitable():
    async def fetch():
        await asyncio.sleep(0.01)
        return "unused"

    for token in fetch, lambda: fetch(), lambda: asyncio.get_running_loop().create_task(fetch()):
        shared = holdfast.AsyncClient(token=token, timeout=60)
        assert await asyncio.gather(*(shared.get(NAME) for _ in range(5))) == [None] * 5


def blocking_client_rejects_asynchronous_work():
    async def work(lock):
        pass

    raises(TypeError, client.run_once, NAME, work, at_least=LONG)


if inspect.iscoroutine(result := globals()[NAME]()):
    asyncio.run(result)
