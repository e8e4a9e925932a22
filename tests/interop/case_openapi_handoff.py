"""The responses of a handoff conform to the current openapi.json, and to that of the previous release."""
# seconds: 5
# sanitized: no
# released: yes
import json
import subprocess
from pathlib import Path

import npm
import released
from cluster import Test, check, equal, run_case
from gateway import PATIENT, Gateway
from http_handoffs import grant_of, hand_over, release_and_close_ticket


def main(t: Test) -> None:
    validator = Path(npm.install(t, "openapi"), "validate.mjs")
    c = t.cluster(1).start()
    released.wait_newest_level(c)
    g = Gateway(c, options=PATIENT).wait_ready()
    current, responses = Path(t.directory, "openapi.json"), Path(t.directory, "responses.json")
    current.write_bytes(g.get("/openapi.json").body)
    g.record = []
    poll = hand_over(g, "job")
    grant = grant_of(poll)
    check(grant, "the poll has no grant")
    g.record.append(["POST", "/locks/wait", 200, poll.headers["content-type"], poll.body.decode(), list(poll.headers)])
    release_and_close_ticket(g, "job", grant["token"])
    responses.write_text(json.dumps(g.record), encoding="utf-8")
    for document in current, Path(released.programs()).parent / "source/packaging/openapi.json":
        done = subprocess.run(["node", validator, document, responses], stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=60, check=False)
        equal(done.returncode, 0, f"the validation against {document}: {done.stdout}{done.stderr}")


if __name__ == "__main__":
    run_case(main)
