"""Run an hourly job on only one host.  Schedule `python3 once.py` on every host."""
import holdfast


def report(lock: holdfast.Lock) -> None:
    print("ran", lock.token)  # Do the job's work here.


# The lock stays held for ten minutes, so a host whose clock is late skips the job.
# A host that was paused skips it because the hour is claimed.
if not holdfast.Client().run_once("jobs/report", report, at_least=600, every=3600):
    print("skipped")
