# Hold a lease while processing the lines of standard input.
# Usage: python3 lease.py PATH SECONDS NOTE
import contextlib
import sys
from pathlib import Path

path, seconds, note = sys.argv[1:]
try:
    lease = open(path, "x", encoding="utf-8")
except FileExistsError:
    with contextlib.suppress(FileNotFoundError):  # The holder has just released the lease.
        for line in Path(path).read_text(encoding="utf-8").splitlines():
            if line.startswith("owner="):
                print("held by", line.removeprefix("owner="))
    sys.exit(75)

try:
    with lease:
        print(note, file=lease)
        print("renew", f"{seconds}s", file=lease, flush=True)
        for item in sys.stdin:
            print("renew", file=lease, flush=True)
            print("processed", item.strip(), flush=True)
        print("release", file=lease)
except OSError as error:
    print(f"lost {path}: {error}", file=sys.stderr)
    sys.exit(79)
