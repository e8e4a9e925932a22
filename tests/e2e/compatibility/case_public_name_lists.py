#!/usr/bin/python3
"""A list of public names rejects a removal and an unrecorded addition, and recording never drops a name."""
# seconds: 1
# sanitized: no
from pathlib import Path

import public_names
from cluster import Failed, check, equal, run_case


def failure(path, names):
    try:
        public_names.compare(path, names)
    except Failed as error:
        return str(error)
    return ""


def main(t):
    path = Path(t.directory, "names.txt")
    path.write_text("Client\nClient.lock\n", "utf-8")
    equal(failure(path, {"Client", "Client.lock"}), "", "the result for the recorded names")

    added = {"Client", "Client.lock", "Client.get"}
    check(public_names.RECORD_COMMAND in failure(path, added), "an addition does not print the command to record it")
    public_names.record(path, added)
    equal(failure(path, added), "", "the result after recording")

    removed = added - {"Client.lock"}
    public_names.record(path, removed)
    equal(public_names.read(path), added, "the list after recording a removal")
    check("Client.lock" in failure(path, removed), "a removal does not fail with the removed name")


if __name__ == "__main__":
    run_case(main)
