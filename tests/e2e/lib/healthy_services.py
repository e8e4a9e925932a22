"""Programs for services.Service that use their locks correctly.

The first step acquires.  Each later one checks that the locks are still held, and step(RELEASE) then releases them."""
import fcntl
import os

from cluster import check, equal

RELEASE = "release"
RUN_TTL = "60s"


def on_mount(user):
    """Hold a lease and a flock lock."""
    lease = os.open(user.path("lease"), os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    lock = os.open(user.path("flock"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(lock, fcntl.LOCK_EX)
    order = None
    while order != RELEASE:
        order = yield
        os.write(lease, b"renew 1h\n")
        os.fsync(lock)
    os.unlink(user.path("lease"))
    fcntl.flock(lock, fcntl.LOCK_UN)
    yield


def with_run(user):
    """Run a job, which repeats its input until that is closed."""
    run = user.start_holdfast("run", "--ttl", RUN_TTL, user.path("job"), "--", "cat")
    order = None
    while order != RELEASE:
        print("running", file=run.stdin, flush=True)
        if not run.stdout.readline():
            break
        order = yield
    _, errors = run.communicate()
    equal((order, run.returncode), (RELEASE, 0), f"the job has ended: {errors}")
    check(not os.path.exists(user.path("job")), f"the finished job still holds its lock: {errors}")
    yield


def over_http(user):
    """Hold a lease.  Each request has a new connection, as after the gateway has closed an idle one."""
    def post(verb, **more):
        connection = user.connect()
        answer = user.call(connection, "/locks/" + verb, {"lock_id": user.name("http"), "owner_id": "healthy", **more})
        connection.close()
        return answer.json

    token = post("acquire", ttl=3600, wait=60)["token"]
    order = None
    while order != RELEASE:
        order = yield
        post("renew", ttl=3600, token=token)
    post("release", token=token)
    yield
