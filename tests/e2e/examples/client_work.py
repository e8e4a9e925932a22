# Precedes a client library's example. tests/e2e/lib/example_table.py describes the protocol.
import os

LOCK, WAIT_S = os.environ["LOCK"], int(os.environ["WAIT_S"])


def work(*_):
    print("begin", flush=True)
    with open("control") as control:
        if control.read():
            raise RuntimeError("the work failed")
