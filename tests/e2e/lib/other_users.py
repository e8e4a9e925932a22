"""Make a file system call as another user."""
from races import LIBC

USER, OTHER_USER = 65534, 65533


def as_user(uid, call, *args):
    """Make a call with another file system user ID, which affects only this thread."""
    LIBC.setfsuid(uid)
    try:
        call(*args)
    finally:
        LIBC.setfsuid(0)
