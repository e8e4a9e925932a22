"""Read a cluster's health from the CLI, an event stream and a health endpoint."""
import subprocess
import urllib.error
import urllib.request

from cluster import wait_for

DAY_S = 86400


def wait_cluster(events, what, accept):
    def arrived():
        event = events.until("cluster")
        return event if accept(event) else None
    return wait_for(what, 120, arrived)


def mount_status(t, mount):
    return subprocess.run([t.program("holdfast"), "status", "--timeout", "60s", "--mount", mount.dir],
                          capture_output=True, text=True, check=True, timeout=90).stdout


def readyz(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except urllib.error.URLError:
        return None, ""
