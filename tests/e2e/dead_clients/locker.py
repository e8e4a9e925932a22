"""Hold a lock like a client library's driver: print "held", and release the lock at the end of the input.

    locker.py METHOD MODE TTL LOCK...
"""
import fcntl
import os
import select
import sys

METHOD, MODE, TTL, *LOCKS = sys.argv[1:]
LOCK = LOCKS[0]
OPERATION = fcntl.LOCK_SH if MODE == "shared" else fcntl.LOCK_EX
RENEWAL_S = 1


def hold(renew=lambda: None):
    print("held", flush=True)
    while not select.select([0], [], [], RENEWAL_S)[0]:
        renew()


def hold_descriptor(lock):
    fd = os.open(LOCK, os.O_CREAT | os.O_RDWR, 0o644)
    lock(fd, OPERATION)
    hold()
    lock(fd, fcntl.LOCK_UN)


def hold_file(renew):
    fd = os.open(LOCK, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o644)
    hold(lambda: renew and os.write(fd, b"renew\n"))
    os.unlink(LOCK)


def hold_directory():
    os.mkdir(LOCK)
    hold()
    os.rmdir(LOCK)


def hold_over_http():
    """A waiter requests a long TTL, which the cluster must not grant until the waiter confirms it."""
    import http.client  # This import would double the start-up time of the other methods.
    import json

    connection = http.client.HTTPConnection(os.environ["HOLDFAST_URL"].removeprefix("http://"))
    owner = f"locker-{os.getpid()}"

    def post(route, **body):
        connection.request("POST", f"/locks/{route}", json.dumps(body))
        response = connection.getresponse()
        document = json.load(response)
        assert response.status in (200, 409), document
        return document

    route, request = ("acquire-any", {"lock_ids": LOCKS}) if MODE == "pool" else ("acquire", {"lock_id": LOCK})
    request.update({"shared": {"mode": "shared"}, "semaphore": {"limit": 1}}.get(MODE, {}), owner_id=owner)
    response = post(route, **request, ttl=int(TTL), lock_delay=1)
    while not response["lock_acquired"]:
        response = post(route, **request, ttl=7200, wait_id=owner, ticket=1, wait_ttl=int(TTL))
        while response.get("queued"):
            news = post("wait", wait_id=owner, wait=RENEWAL_S)
            if news["ready"] or news["generation"] != response["generation"]:
                break
    hold(lambda: post("renew", lock_id=LOCK, owner_id=owner, ttl=int(TTL)))
    post("release", lock_id=LOCK, owner_id=owner)


{"flock": lambda: hold_descriptor(fcntl.flock),
 "fcntl": lambda: hold_descriptor(fcntl.lockf),
 "lease": lambda: hold_file(renew=True),
 "create": lambda: hold_file(renew=False),
 "mkdir": hold_directory,
 "http": hold_over_http}[METHOD]()
