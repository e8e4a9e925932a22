"""A mount with the shipped defaults, which stops jobs.  The test's own process must not lose a lock on it."""
from mountlib import Mount


class ShippedMount(Mount):
    limits = {"timeout": "60s"}

    def is_unprotected(self, options):
        return False

    def status(self):
        return self.read(".holdfast/status")
