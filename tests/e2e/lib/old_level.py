"""Relays that report an old feature level to a mount."""
import struct

from races import RequestGate
from wire import decode, field, one

LEVEL_FIELDS = {2: 8, 7: 2}  # The hello and the pong in a NodeFrame, and the feature level in each.


class OldLevelGate(RequestGate):
    """Reports an old feature level to the mount."""

    level = 3

    def rewrite(self, frame):
        message = decode(frame[4:])
        for kind in LEVEL_FIELDS.keys() & message.keys():
            # The last value of a repeated scalar field wins.
            body = field(1, one(message, 1)) + field(kind, one(message, kind) + field(LEVEL_FIELDS[kind], self.level))
            return struct.pack("<I", len(body)) + body
        return frame


class NoNameRulesGate(OldLevelGate):
    level = 7
