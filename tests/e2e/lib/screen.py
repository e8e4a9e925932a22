"""Run a program on a pseudo-terminal and emulate its screen.

The emulator supports only what `holdfast top` sends: text, cursor movement, clearing and the alternate screen.  Any
other sequence fails the test, which detects escape sequences injected through lock names.
"""
import contextlib
import fcntl
import os
import re
import select
import signal
import struct
import subprocess
import termios
import time
import unicodedata

from cluster import Failed

SEQUENCE = re.compile(r"\x1b\[(\??)([\d;]*)([A-Za-z])")


def columns(character):
    if unicodedata.combining(character):
        return 0
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1


class Screen:
    def __init__(self, argv, width=100, height=24, env=None):
        self.master, slave = os.openpty()
        self.slave = slave  # Kept open to check the terminal settings after the program exits.
        self.width = width
        self.shrinking = False  # Output for the previous width can arrive until the program clears the screen.
        self.size(width, height)
        self.before = termios.tcgetattr(slave)
        self.pending = b""
        self.other = False  # Whether the alternate screen is active.
        self.hidden = False  # Whether the cursor is hidden.
        self.wrapping = True
        self.before_lines = []  # Lines printed on the primary screen.
        environment = {**os.environ, "TERM": "xterm-256color", **(env or {})}
        self.process = subprocess.Popen(["setsid", "--ctty", "--wait", *map(str, argv)], stdin=slave, stdout=slave,
                                        stderr=slave, env=environment)

    def size(self, width, height):
        self.shrinking = self.shrinking or width < self.width
        self.width, self.height = width, height
        self.lines = [[" "] * width for _ in range(height)]
        self.row = self.column = 0
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", height, width, 0, 0))

    def type(self, keys):
        os.write(self.master, keys.encode())

    # ---- Reading output ----

    def put(self, character):
        wide = columns(character)
        if character == "\r":
            self.column = 0
        elif character == "\n":
            self.row = min(self.row + 1, self.height - 1)
        elif character < " " or character == "\x7f" or "\x80" <= character < "\xa0":
            raise Failed(f"a control character came: {character!r}")
        elif wide == 0:
            self.lines[self.row][max(self.column - 1, 0)] += character
        elif self.column + wide > self.width:
            if self.other and not self.shrinking:
                raise Failed(f"line {self.row} is too long: {self.text()}")
        else:
            self.lines[self.row][self.column:self.column + wide] = [character] + [""] * (wide - 1)
            self.column += wide

    def obey(self, private, numbers, letter):
        word = private + numbers + letter
        if letter == "m" and not private:
            return
        if letter == "H":
            row, column = (int(n) for n in (numbers or "1;1").split(";"))
            self.row, self.column = min(row, self.height) - 1, column - 1
        elif word == "K":
            self.lines[self.row][self.column:] = [" "] * (self.width - self.column)
        elif word == "2J":
            self.shrinking = False
            self.lines = [[" "] * self.width for _ in range(self.height)]
        elif word in ("?1049h", "?1049l"):
            self.other = letter == "h"
        elif word in ("?25h", "?25l"):
            self.hidden = letter == "l"
        elif word in ("?7h", "?7l"):
            self.wrapping = letter == "h"
        else:
            raise Failed(f"a sequence that nobody should send: ESC [ {word}")

    def feed(self, data):
        text = (self.pending + data).decode(errors="surrogateescape")
        at = 0
        while at < len(text):
            if text[at] == "\x1b":
                found = SEQUENCE.match(text, at)
                if not found:
                    break
                self.obey(*found.groups())
                at = found.end()
            elif "\udc80" <= text[at] <= "\udcff":
                break  # Incomplete character.
            else:
                self.put(text[at])
                at += 1
        self.pending = text[at:].encode(errors="surrogateescape")
        if len(self.pending) > 64:
            raise Failed(f"no sequence: {self.pending!r}")

    def read(self, seconds):
        """Process the output that arrives within the timeout, and return whether there was any."""
        if not select.select([self.master], [], [], seconds)[0]:
            return False
        with contextlib.suppress(OSError):  # The program has exited.
            self.feed(os.read(self.master, 65536))
        return True

    # ---- Inspecting the screen ----

    def text(self):
        return "\n".join("".join(line).rstrip() for line in self.lines)

    def line(self, number):
        return "".join(self.lines[number]).strip()

    def rows(self, name):
        """The lines that begin with this word, without their blanks."""
        return [" ".join(line.split()) for line in self.text().splitlines() if line.split()[:1] == [name]]

    def wait(self, what, function, seconds=60):
        """Wait until function(self) is true, and return its result."""
        end = time.monotonic() + seconds
        while not (found := function(self)):
            if time.monotonic() > end:
                raise Failed(f"waited {seconds} s in vain for {what}; the screen:\n{self.text()}")
            self.read(0.2)
        return found

    def end(self, what, seconds=60):
        """Wait for the program to exit, check that it restored the terminal, and return its exit status."""
        end = time.monotonic() + seconds
        while self.process.poll() is None:
            if time.monotonic() > end:
                raise Failed(f"{what}: it has not ended after {seconds} s")
            self.read(0.05)
        while self.read(0):
            pass
        if self.other or self.hidden or not self.wrapping:
            raise Failed(f"{what}: the terminal was not given back: {vars(self)}")
        if termios.tcgetattr(self.slave) != self.before:
            raise Failed(f"{what}: the terminal has other settings than before")
        return self.process.returncode

    def close(self):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait(60)
        os.close(self.master)
        os.close(self.slave)
