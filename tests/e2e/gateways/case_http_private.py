#!/usr/bin/python3
"""A gateway without authentication shows exactly the contents and notes that other users can read through a mount."""
# seconds: 3
import contextlib
import fcntl
import itertools
import os
import subprocess

from cluster import equal, run_case
from gateway import LONG_TIMEOUT, PATIENT, Events, Gateway
from signer import Signer

SECRET = "s3cret"


def check_routes(g, name, token, is_visible):
    """Check every route that can show the note of a held lock.  The last one breaks the lock."""
    with contextlib.closing(Events(g, f"/locks/{name}/events")) as events:
        equal(SECRET in str(events.until("state")), is_visible, f"the note in the stream of {name}")
    for status, *request in ((200, "GET", f"/locks/{name}"), (200, "GET", f"/locks/{name}?details"),
                             (200, "GET", f"/locks?prefix={name}"), (423, "LOCK", f"/{name}", {"ID": "me"}),
                             (409, "UNLOCK", f"/{name}", {"ID": "me"}),
                             (200, "POST", "/locks/break", {"lock_id": name, **({"token": token} if token else {})})):
        response = g.call(*request)
        equal((response.status, SECRET in response.body.decode()), (status, is_visible), f"{request}: {response}")


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    c = t.cluster(1).start()
    c.wait_files()
    m = c.mount("a", options="allow_other,ttl=10m,timeout=60s")
    signer = Signer(t)
    g = Gateway(c, "-open", PATIENT).wait_ready()
    authenticated = Gateway(c, "-tokens", (*LONG_TIMEOUT, *signer.options)).wait_ready()
    bearer = {"Authorization": "Bearer " + signer.token("ann")}
    os.makedirs(m.path("terraform/team"))
    os.umask(0)
    directories = [(0o755, 0o755, 0o755), (0o711, 0o711, 0o711), (0o755, 0o755, 0o774), (0o755, 0o700, 0o755),
                   (0o750, 0o755, 0o755)]
    for i, (modes, mode) in enumerate(itertools.product(directories, (0o644, 0o662))):
        for directory, directory_mode in zip(("", "terraform", "terraform/team"), modes):
            os.chmod(m.path(directory), directory_mode)
        file, lease = f"terraform/team/file{i}", f"terraform/team/lease{i}"
        fd = os.open(m.path(file), os.O_CREAT | os.O_RDWR, mode)
        os.write(fd, SECRET.encode())
        is_visible = subprocess.run(["cat", m.path(file)], user=60001, group=60001, extra_groups=[], check=False,
                                    capture_output=True, timeout=60).returncode == 0
        equal(is_visible, i in (0, 2), f"another user can read {file}")
        equal(g.get(f"/locks/{file}").json["file"].get("text"), SECRET if is_visible else None, f"the text of {file}")
        equal(authenticated.get(f"/locks/{file}", headers=bearer).json["file"]["text"], SECRET, "text for a subject")
        fcntl.flock(fd, fcntl.LOCK_EX)  # The file's last line becomes the note.
        check_routes(g, file, None, is_visible)
        os.close(fd)
        fd = os.open(m.path(lease), os.O_CREAT | os.O_EXCL | os.O_RDWR, mode)
        os.write(fd, f"note {SECRET}".encode())
        os.close(fd)
        check_routes(g, lease, m.token(lease), is_visible)
        equal(g.acquire(file, "me").status, 200, f"acquire {file}")
        equal(SECRET in g.get(f"/locks/{file}").body.decode(), is_visible, f"the text of {file} under an HTTP lease")


if __name__ == "__main__":
    run_case(main)
