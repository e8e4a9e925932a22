"""A mount whose loss signal goes to the test's own process, which holds the locks and must survive."""
from mountlib import Mount


class SignalingMount(Mount):
    """With `lost=`, the grace period outlasts the test.  close() kills the mount, which would wait for the test."""

    def all_options(self):
        options = super().all_options()
        return options + ",grace=1h" if "lost=" in options else options

    def crash(self):
        """End the mount without giving it a chance to stop a job."""
        if self.process.alive():
            self.process.freeze()  # Otherwise the supervisor starts another daemon.
            self.kill_daemon()
            self.kill()

    def close(self):
        if "lost=" in self.options:
            self.crash()
        super().close()
