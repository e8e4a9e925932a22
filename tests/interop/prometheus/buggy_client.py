#!/usr/bin/python3
"""buggy_client.py BUG: misuse the gateway on web1 as the user of $LOGIN, and keep what has leaked until killed."""
import base64
import http.client
import json
import os
import signal
import ssl
import sys
import time

LOGIN = os.environ["LOGIN"]
USER = LOGIN.partition(":")[0]
TLS = ssl.create_default_context(cafile="/etc/holdfast-ca.crt")


def connect():
    return http.client.HTTPSConnection("web1", 8443, context=TLS)


def send(connection, path, body=None, login=LOGIN):
    headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode(),
               "Content-Type": "application/json"}
    connection.request("POST" if body else "GET", path, body and json.dumps(body).encode(), headers)
    return connection.getresponse()


def acquire(name, owner, **more):
    body = {"lock_id": f"{USER}/{name}", "owner_id": owner, "ttl": 86400, **more}
    return send(SHARED, "/locks/acquire", body).read()


def leak_connection():
    connection = connect()
    send(connection, f"/locks/{USER}/job").read()
    return connection


SHARED = connect()
# The number of calls, and the call.
BUGS = {
    "listings": (1200, lambda _: send(SHARED, f"/locks?prefix={USER}/").read()),
    "history": (1200, lambda _: send(SHARED, f"/history?path={USER}").read()),
    "retries": (1200, lambda i: acquire("job", f"worker{i}")),
    "passwords": (1200, lambda _: send(SHARED, f"/locks/{USER}/job", login=f"{USER}:outdated").read()),
    "watches": (1020, lambda i: send(connect(), f"/locks/{USER}/job{i}/events")),
    "connections": (1020, lambda _: leak_connection()),
    "waiters": (180, lambda i: acquire("job", f"worker{i}", wait_id="only-wait", ticket=i + 1, wait_ttl=3600)),
}

if __name__ == "__main__":
    while send(connect(), f"/locks/{USER}/job").status != 404:  # The gateway learns of a new user within a second.
        time.sleep(0.5)
    count, call = BUGS[sys.argv[1]]
    leaked = [call(number) for number in range(count)]
    signal.pause()
