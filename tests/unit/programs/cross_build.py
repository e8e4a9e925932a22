"""Support for tests that run the programs of a cross-build."""
import atexit
import os
import shlex
import shutil
import tempfile


def runnable(program):
    """Return an absolute path that runs the program on this host and has the same base name.

    In a cross-build, meson names the emulator in MESON_EXE_WRAPPER, and the result is a script that starts it.  Unlike
    a command prefix, a script also works for shells that find the program in PATH.
    """
    program = os.path.abspath(program)
    emulator = os.environ.get("MESON_EXE_WRAPPER")
    if not emulator:
        return program
    directory = tempfile.mkdtemp(prefix="holdfast-cross-")
    atexit.register(shutil.rmtree, directory)
    script = os.path.join(directory, os.path.basename(program))
    with open(script, "w", encoding="utf-8") as f:
        f.write(f'#!/bin/sh\nexec {emulator} {shlex.quote(program)} "$@"\n')
    os.chmod(script, 0o755)
    return script
