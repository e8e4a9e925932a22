"""Map any string to a lock name."""
from __future__ import annotations

import hashlib
import re

_ESCAPED = re.compile(rb"[^A-Za-z0-9_.:-]|\A[.-]|\.(?=lo?ck\Z)")


def key(text: str) -> str:
    """Return one path component for any string, as in client.lock("pages/" + key(url)).

    Different strings give different results, which are the same in every client and have no special meaning on a mount.
    Unsafe bytes become %XX, and a result of over 255 bytes is shortened with its SHA-256.
    """
    if not isinstance(text, str):
        raise TypeError(f"cannot make a key of {text!r}: expected a string")
    name = _ESCAPED.sub(lambda match: b"%%%02X" % match[0][0], text.encode(errors="surrogatepass")) or b"%"
    return name.decode() if len(name) <= 255 else f"{name[:190].decode()}~{hashlib.sha256(name).hexdigest()}"
