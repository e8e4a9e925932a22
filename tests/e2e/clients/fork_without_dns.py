"""Hold a lock, and renew it and fork while DNS lookups hang.  A line of input reports that the outage has begun."""
import os
import sys

import holdfast

with holdfast.Client(timeout=60).lock(sys.argv[1], ttl=600) as lock:
    print("held", flush=True)
    sys.stdin.readline()
    lock.set_note("a lookup is now in flight")
    if (child := os.fork()) == 0:
        with holdfast.Client(timeout=60).lock(sys.argv[1] + "-child", ttl=600) as own:
            own.set_note("child")
        print("child renewed", flush=True)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    lock.set_note("parent")
print("parent renewed", flush=True)
