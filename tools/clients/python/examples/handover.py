"""Keep a lock across two CI stages.

    lease=$(python3 handover.py)    # The first stage prints OWNER TOKEN.
    python3 handover.py $lease      # The second stage adopts the lock and releases it.
"""
import sys

import holdfast

NAME = "deploy/staging"
client = holdfast.Client()

if len(sys.argv) == 1:
    with client.lock(NAME, wait=600) as lock:
        lock.detach(ttl=600)  # The second stage must start within ten minutes.
        print(lock.owner, lock.token)
elif len(sys.argv) == 3:
    with client.adopt(NAME, sys.argv[1], int(sys.argv[2])) as lock:
        print("adopted", lock.token)
else:
    sys.exit("usage: handover.py [OWNER TOKEN]")
