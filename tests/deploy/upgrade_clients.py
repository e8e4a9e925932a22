"""The clients that upgrade_workload.py runs on the test hosts.

    library NAME COMMAND...   run COMMAND while the Python library on PYTHONPATH holds the lock NAME
    http NAME                 hold NAME with plain HTTP requests, which alternate between the gateways
    rival NAME...             try to take locks that other clients hold, and fail if an attempt succeeds
    logins LOGIN...           log in at each gateway repeatedly, and print a line "URL USER STATUS" for each attempt
    login URL LOGIN           log in once, and print the status

`http` runs until the file `stop` exists, and `rival` and `logins` until `stop-probes` does.  The gateways and the
credentials come from the environment variables of the client libraries.  The status 0 means that no response arrived.
"""
import base64
import contextlib
import fcntl
import http.client
import itertools
import json
import os
import ssl
import subprocess
import sys
import time
from urllib.parse import urlsplit

TTL_S = 60
URLS = os.environ.get("HOLDFAST_URL", "").split(",")
TLS = ssl.create_default_context(cafile=os.environ.get("HOLDFAST_CA_FILE"))


def request(url, login, path, body=None):
    """Send a request on a new connection, so that the gateway checks the login.  Return the status and the body."""
    headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()}
    connection = http.client.HTTPSConnection(urlsplit(url).netloc, timeout=30, context=TLS)
    try:
        connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.read()
    except ssl.SSLCertVerificationError:
        raise
    except (OSError, http.client.HTTPException):
        return 0, b""
    finally:
        connection.close()


def hold_with_library(name, *command):
    import holdfast
    with holdfast.Client(timeout=TTL_S).lock(name, ttl=TTL_S, wait=3000):
        subprocess.run(command, check=True)


def hold_with_http(name):
    urls = itertools.cycle(URLS)

    def post(operation, **fields):
        """Retry at the next gateway while one is restarting or busy, as the HTTP reference advises."""
        while True:
            status, body = request(next(urls), os.environ["HOLDFAST_BASIC_AUTH"], f"/locks/{operation}",
                                   {"lock_id": name, "owner_id": name, **fields})
            if status == 200:
                return json.loads(body)
            if status not in (0, 503):
                sys.exit(f"{operation} of {name} failed with status {status}: {body!r}")
            time.sleep(0.2)

    token = post("acquire", ttl=TTL_S)["token"]
    print("held", flush=True)
    while not os.path.exists("stop"):
        post("renew", ttl=TTL_S, token=token)
        time.sleep(1)
    post("release", token=token, request_id=name)


def rival(*names):
    """Print one line for each lock that refuses both O_EXCL and flock."""
    for name in itertools.cycle(names):
        if os.path.exists("stop-probes"):
            return
        with contextlib.suppress(FileExistsError), open(f"/locks/{name}", "x"):
            sys.exit(f"O_EXCL succeeded on {name}, which another client holds")
        with open(f"/locks/{name}", "rb") as f, contextlib.suppress(BlockingIOError):
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
            sys.exit(f"flock succeeded on {name}, which another client holds")
        print(name, flush=True)
        time.sleep(0.1)


def log_in(url, login):
    return request(url, login, "/locks?limit=1")[0]


def log_in_repeatedly(*logins):
    while not os.path.exists("stop-probes"):
        for login, url in itertools.product(logins, URLS):
            print(url, login.partition(":")[0], log_in(url, login), flush=True)
        time.sleep(0.2)


if __name__ == "__main__":
    {"library": hold_with_library, "http": hold_with_http, "rival": rival, "logins": log_in_repeatedly,
     "login": lambda *words: print(log_in(*words))}[sys.argv[1]](*sys.argv[2:])
