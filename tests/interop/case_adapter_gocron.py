#!/usr/bin/python3
"""The guide's setup for gocron passes the adapters' table.  Except in `tests/run newest`, gocron is a stand-in."""
# seconds: 30
# sanitized: no
# newest: host
from adapter_table import Row, run_rows
from client_schedulers import gocron
from cluster import run_case


class Gocron(Row):
    """A job is a goroutine, so the worker that the table kills is the job's command."""

    name = "gocron"

    def command(self, app, host, at_least):
        return gocron(app, app.root / host, at_least)

    def periodic_command(self, app, host, every):
        return gocron(app, app.root / host, 1, every)


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, Gocron))
