"""Client for the HTTP API of the Holdfast lock service.

    with holdfast.Client(url).lock("jobs/nightly", wait=60) as lock:
        work(fencing_token=lock.token)

    async with holdfast.AsyncClient(url).lock("jobs/nightly", wait=60) as lock:
        await work(fencing_token=lock.token)

A lock is a lease that is renewed in the background.  The client does not interrupt the work when the lease is lost, so
long work should call lock.check() or watch lock.lost.  Pass lock.token to the protected resource, because a paused
process can miss any notification.  All durations are in seconds.

A lock stays held until it is released or the program exits normally, even if nothing refers to it.  A forked child
sees inherited locks as lost, and can acquire its own with the same client.
"""
from ._async import AsyncClient, AsyncLock, AsyncLockSet, AsyncWatch
from ._blocking import Client, Lock, LockSet, Watch
from ._key import key
from ._types import Error, Holder, LockBusy, LockInfo, LockLost, State, Unavailable

__all__ = ["AsyncClient", "AsyncLock", "AsyncLockSet", "AsyncWatch", "Client", "Error", "Holder", "Lock", "LockBusy",
           "LockInfo", "LockLost", "LockSet", "State", "Unavailable", "Watch", "key"]

for _error in (Error, LockBusy, LockLost, Unavailable):
    _error.__module__ = __name__  # Tracebacks and pickles use the public name.
