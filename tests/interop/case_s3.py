#!/usr/bin/python3
"""The script of docs/fencing.md for S3, on a real server: a former holder's write meets a changed ETag."""
# seconds: 3
# sanitized: no
import os
import re
import subprocess
import sys

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
import programs  # noqa: E402
from cluster import Process, Skip, check, equal, run_case, wait_for  # noqa: E402
from pages import blocks  # noqa: E402

PATIENCE_S = 60
KEY, SECRET = "test", "of-fencing"
# Something else may happen before it has ended.
WORK = """#!/bin/sh
echo "$NAME" >"$1"
eval "$MEANWHILE"
"""


def start(t):
    """MinIO.  Return: its address."""
    if why := programs.why_without("minio", package="minio-server"):
        raise Skip(why)
    address = f"127.0.0.1:{t.free_port('127.0.0.1')}"
    # Without its page for browsers, and it asks nobody for newer versions.
    env = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
           "HOME": t.directory}
    Process(t, "minio", ["minio", "server", "--address", address, os.path.join(t.directory, "data")], env)
    return f"http://{address}"


def script():
    """The script of the page."""
    with open(os.path.join(programs.ROOT, "docs", "fencing.md")) as f:
        [text] = [b.text for b in blocks("docs/fencing.md", f.read()) if b.kind == "sh" and "If-Match" in b.text]
    return text


def temporary(answer):
    """Credentials as machines and CI jobs have them: they need a third word."""
    names = {"AWS_ACCESS_KEY_ID": "AccessKeyId", "AWS_SECRET_ACCESS_KEY": "SecretAccessKey",
             "AWS_SESSION_TOKEN": "SessionToken"}
    return {name: re.search(f"<{word}>(.*)</{word}>", answer)[1] for name, word in names.items()}


def main(t):
    address = start(t)
    env = dict(os.environ, AWS_REGION="eu-west-1", AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET,
               BUCKET_URL=address + "/bucket", MEANWHILE="")
    functions = script().split("etag=")[0]
    for name in ("first", "second"):
        os.mkdir(os.path.join(t.directory, name))
        for file, text in (("update", script()), ("work", WORK)):
            with open(os.path.join(t.directory, name, file), "w") as f:
                f.write(text)
            os.chmod(f.name, 0o755)

    def run(text, name="first", **more):
        return subprocess.run(["bash", "-ec", text], cwd=os.path.join(t.directory, name), env={**env, **more},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S, check=False)

    def report():
        return run(functions + 's3 "$BUCKET_URL/report"').stdout

    wait_for("the bucket", PATIENCE_S, lambda: run(functions + 's3 --request PUT "$BUCKET_URL"').returncode == 0, 0.2)
    done = run(functions + 'echo empty >file; s3 --upload-file file --header "If-None-Match: *" "$BUCKET_URL/report"')
    equal((done.returncode, report()), (0, "empty\n"), f"a new object: {done.stderr}")
    update = "bash -e ./update"
    done = run(update, NAME="first", HOLDFAST_TOKEN="1")
    equal((done.returncode, report()), (0, "first\nwritten with token 1\n"), f"an update: {done.stderr}")
    answer = run(f"curl --fail --silent --aws-sigv4 aws:amz:eu-west-1:sts --user {KEY}:{SECRET} "
                 f"--data 'Action=AssumeRole&Version=2011-06-15' {address}").stdout
    done = run(update, NAME="second", HOLDFAST_TOKEN="1", **temporary(answer))
    equal((done.returncode, report()), (0, "second\nwritten with token 1\n"), f"temporary credentials: {done.stderr}")
    done = run(update, NAME="frozen", HOLDFAST_TOKEN="2",
               MEANWHILE=f"cd ../second; NAME=new HOLDFAST_TOKEN=3 MEANWHILE= {update}")
    check("412" in done.stderr, f"what the former holder is told: {done.stderr}")
    equal((done.returncode, report()), (22, "new\nwritten with token 3\n"), "status and object")


if __name__ == "__main__":
    run_case(main)
