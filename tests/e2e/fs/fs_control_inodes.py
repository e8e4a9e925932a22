"""Inode numbers in .holdfast."""

import os

from fs_control import control
from mountlib import take

OPTIONS = "files"  # Only such a mount lists the directory `locks`.


def test_numbers_are_distinct_and_exact_as_doubles(m):
    os.makedirs(m.path("a", "b"))
    take(m.path("job"))
    take(m.path("a", "b", "job"))
    with open(m.path("a", "small"), "wb") as file:
        file.write(b"text\n")
    numbers = [os.stat(control(m, "")).st_ino]
    for directory, _, _ in os.walk(control(m, "")):
        for entry in os.scandir(directory):
            assert entry.inode() == os.stat(entry.path).st_ino, entry.path
            numbers.append(entry.inode())
    assert len(set(numbers)) == len(numbers) == 12, numbers
    assert all(7 << 50 <= number < 1 << 53 for number in numbers), numbers
