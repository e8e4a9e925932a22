"""A mount without privileges, for the mount tests."""
import os
import shutil
import tempfile

from mountlib import NOBODY, Mount, need, program


class UsersMount(Mount):
    """An ordinary user's mount, made with fusermount3."""

    def __init__(self, options=""):
        need("fusermount3", "fuse3")
        base = tempfile.mkdtemp(prefix="holdfast-fs-")
        self.program = shutil.copy(program("mount.holdfast"), base)  # The user may be unable to reach the build.
        os.mkdir(base + "/mnt")
        for name in (base, base + "/mnt"):
            os.chown(name, NOBODY, NOBODY)
        try:
            super().__init__(options, base=base)
        except BaseException:
            shutil.rmtree(base)
            raise

    def argv(self):
        user = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups"]
        return [*user, self.program, *super().argv()[1:]]

    def close(self):
        super().close()
        shutil.rmtree(self.base)
