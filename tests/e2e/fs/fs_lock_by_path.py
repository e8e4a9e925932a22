"""Until a mount learns of feature level 4, it locks a file by its path and then checks that the file has not moved."""
import fcntl
import os
import struct

from blocking_calls import Call
from cluster import wait_for
from old_level import OldLevelGate
from races import TOKEN, outcome, racing
from wire import decode, field, one

OPTIONS = None
RESULT, RESULT_FILE_ID = 3, 12  # NodeFrame.result and Result.file_id.


class NoFileIdGate(OldLevelGate):
    """Also omits the file ID from results, as a cluster below level 4 does."""

    def rewrite(self, frame):
        message = decode(frame[4:])
        if RESULT not in message:
            return super().rewrite(frame)
        body = field(1, one(message, 1)) + field(RESULT, one(message, RESULT) + field(RESULT_FILE_ID, 0))
        return struct.pack("<I", len(body)) + body


def test_descriptor_of_a_linked_lease_follows_its_rename():
    with racing("files", gate_class=NoFileIdGate) as race:
        a, _ = race.hosts()
        a.create("claim")
        a.link("claim", "job")
        a.unlink("claim")
        fd = a.open("job")
        a.rename("job", "done")
        assert os.read(fd, 1) == b""


def test_grant_that_is_broken_during_the_check_is_not_reported():
    with racing("files", gate_class=OldLevelGate) as race:
        a, b = race.hosts()
        b.write("data", b"text")
        fd = a.open("data")
        race.gate.hold_queries(what=TOKEN)
        lock = Call(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        wait_for(race.gate.held_requests)
        race.gate.pause_events()
        race.break_lock(b, "data")
        b.flock("data")
        race.gate.deliver()
        assert outcome(lock) == "EAGAIN"
