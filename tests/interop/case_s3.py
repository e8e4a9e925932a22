#!/usr/bin/python3
"""packaging/s3/s3-update.sh rejects a former holder's writes, on a real S3 server and on a failing mock."""
# seconds: 3
# sanitized: no
import http.server
import os
import re
import subprocess
import threading

import programs
from cluster import Process, Skip, equal, run_case, wait_for

PATIENCE_S = 60
SCRIPT = os.path.join(programs.ROOT, "packaging", "s3", "s3-update.sh")
KEY, SECRET = "test", "of-fencing"
# Appends a line, and then runs another command before it exits.
WORK = ["sh", "-c", 'printf %s "$NAME" >>"$1"; eval "$MEANWHILE"', "sh"]


def start(t):
    """Start MinIO and return its address."""
    if why := programs.why_without("minio", package="minio-server"):
        raise Skip(why)
    address = f"127.0.0.1:{t.free_port('127.0.0.1')}"
    # Disable the web console and the update check.
    env = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
           "HOME": t.directory}
    Process(t, "minio", ["minio", "server", "--address", address, os.path.join(t.directory, "data")], env)
    return f"http://{address}"


def temporary(answer):
    """Temporary credentials, as instances and CI jobs use them, which include a session token."""
    names = {"AWS_ACCESS_KEY_ID": "AccessKeyId", "AWS_SECRET_ACCESS_KEY": "SecretAccessKey",
             "AWS_SESSION_TOKEN": "SessionToken"}
    return {name: re.search(f"<{word}>(.*)</{word}>", answer)[1] for name, word in names.items()}


def update(url, token, name, **more):
    env = dict(os.environ, AWS_REGION="eu-west-1", AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, MEANWHILE="",
               HOLDFAST_TOKEN=str(token), NAME=name)
    return subprocess.run([SCRIPT, url, *WORK], env={**env, **more}, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=PATIENCE_S, check=False)


def curl(service, *words):
    return subprocess.run(["curl", "--fail", "--silent", "--aws-sigv4", f"aws:amz:eu-west-1:{service}", "--user",
                           f"{KEY}:{SECRET}", *words], capture_output=True, text=True, timeout=PATIENCE_S, check=False)


def failed_read_prevents_the_write():
    """After a failed read, the script must not write.  AWS requires the payload header in every request."""
    requests = []

    class Bucket(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append((self.command, self.headers["x-amz-content-sha256"]))
            self.send_response_only(int(self.path[1:4]))
            if self.path.endswith("truncated"):
                self.send_header("ETag", '"x"')
                self.send_header("Content-Length", "100")
            self.end_headers()

        do_PUT = do_GET

    with http.server.HTTPServer(("127.0.0.1", 0), Bucket) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for path in ("503", "403", "301", "200-without-etag", "200-truncated"):
            requests.clear()
            done = update(f"http://127.0.0.1:{server.server_port}/{path}", 1, "x")
            equal((done.returncode, requests), (1, [("GET", "UNSIGNED-PAYLOAD")]), f"{path}: {done.stderr}")
        server.shutdown()


def main(t):
    failed_read_prevents_the_write()
    address = start(t)
    url = address + "/bucket/report"
    wait_for("the bucket", PATIENCE_S, lambda: curl("s3", "--request", "PUT", address + "/bucket").returncode == 0, 0.2)

    def expect(done, status, text):
        equal((done.returncode, curl("s3", url).stdout), (status, text), f"status and object: {done.stderr}")

    expect(update(url, 1, "a"), 0, "a\nwritten with token 1\n")
    answer = curl("sts", "--data", "Action=AssumeRole&Version=2011-06-15", address).stdout
    expect(update(url, 10, "b", **temporary(answer)), 0, "a\nb\nwritten with token 10\n")
    expect(update(url, 9, "late"), 79, "a\nb\nwritten with token 10\n")
    expect(update(url, 11, "failed", MEANWHILE="exit 3"), 3, "a\nb\nwritten with token 10\n")
    expect(update(url, "", "unlocked"), 2, "a\nb\nwritten with token 10\n")
    successor = f"HOLDFAST_TOKEN=13 {SCRIPT} {url} true"  # Writes the same data.
    expect(update(url, 12, "paused", MEANWHILE=successor), 75, "a\nb\nwritten with token 13\n")
    url += "-new"
    successor = f"HOLDFAST_TOKEN=13 {SCRIPT} {url} true"
    expect(update(url, 12, "paused", MEANWHILE=successor), 75, "written with token 13\n")


if __name__ == "__main__":
    run_case(main)
