"""Owner IDs of the form PROGRAM@HOST-PID-RANDOM, from which the CLI and the web UI name a holder."""
from __future__ import annotations

import functools
import os
import re
import socket
import sys


def _portable(name: str, length: int) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "_", name[:length]) or "_"


@functools.lru_cache(maxsize=1)
def _prefix(script: str, host: str) -> str:
    program = "python" if script in ("", "-", "-c", "-m") else os.path.basename(script.removesuffix("/__main__.py"))
    return f"{_portable(program, 20)}@{_portable(host, 32)}"


def new_owner() -> str:
    """Return a unique ID of at most 78 bytes, which is the longest that a gateway stores unchanged."""
    script = str((getattr(sys, "argv", None) or [""])[0])  # An embedded interpreter may have no arguments.
    return f"{_prefix(script, socket.gethostname())}-{os.getpid()}-{os.urandom(8).hex()}"
