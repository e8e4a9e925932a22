"""The file utilities of BusyBox and uutils, which Alpine and Ubuntu have in place of GNU's."""
import os
from pathlib import Path

import programs

# Each is one program that acts by the name under which it is called.
PROGRAMS = {"busybox": "/bin/busybox", "uutils": "/usr/bin/coreutils"}
NAMES = "chmod ln ls mkdir mv rm rmdir sleep touch".split()


def link(kind, directory, *more):
    programs.require("interop", PROGRAMS[kind])
    os.makedirs(directory, exist_ok=True)
    for name in *NAMES, *more:
        Path(directory, name).symlink_to(PROGRAMS[kind])
