#!/usr/bin/python3
"""The guide's setup for Celery passes the adapters' table."""
# seconds: 90
# sanitized: no
# unstable: python3-celery python3-django python3-gevent
import os
import signal

from adapter_table import Row, process_status, run_rows
from case_frameworks_clients import celery
from cluster import run_case


class Celery(Row):
    name = "celery"

    def command(self, app, host, at_least):
        return celery(app, app.root / host, at_least)

    def kill_worker(self, app, host):
        shell = app.task_pid(host)
        for pid in int(process_status(shell)[1]), shell:
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, Celery))
