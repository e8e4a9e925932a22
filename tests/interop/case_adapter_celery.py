#!/usr/bin/python3
"""The guide's setup for Celery passes the adapters' table, repeats no missed run, and renews during a blocking call."""
# seconds: 100
# sanitized: no
# newest: python3-celery python3-django python3-gevent
import os
import shlex
import signal
import sys

from adapter_table import Row, check_renewals, process_status, run_rows
from client_drivers import ROOT
from client_schedulers import celery
from cluster import equal, run_case, wait_for
from frameworks import LIMIT_S, inline_code

# A daily job was due three hours ago.  The frequent task "tick" shows that the scheduler has checked its schedule.
DAILY = """
import datetime
due = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(hours=3)
TIME_ZONE = CELERY_TIMEZONE = "UTC"
CELERY_BEAT_SCHEDULE["report"]["schedule"] = crontab(hour=due.hour, minute=due.minute)
CELERY_BEAT_SCHEDULE["tick"] = {"task": "tick", "schedule": 1}
"""
TICK = """
@app.task(name="tick")
def tick():
    print("ticked")
    return True
"""
LAST_SENT_YESTERDAY = """
import celery.beat, datetime, tasks
scheduler = celery.beat.PersistentScheduler(tasks.app, schedule_filename="celerybeat-schedule")
scheduler.schedule["report"].last_run_at -= datetime.timedelta(hours=27)
scheduler.close()
"""
# A host that was paused still has its last run in memory.
IS_DUE_AFTER_PAUSE = """
import celery, celery.beat, datetime, tasks
entry = celery.beat.Scheduler(tasks.app).schedule["report"]
entry.last_run_at -= datetime.timedelta(hours=27)
assert entry.is_due().is_due == (celery.VERSION < (5, 3)), celery.VERSION
"""


def append(path, text):
    path.write_text(path.read_text() + text)


class Celery(Row):
    name = "celery"

    def command(self, app, host, at_least):
        return celery(app, app.root / host, at_least)

    def periodic_command(self, app, host, every):
        return celery(app, app.root / host, 1, every)

    def kill_worker(self, app, host):
        shell = app.task_pid(host)
        for pid in int(process_status(shell)[1]), shell:
            os.kill(pid, signal.SIGKILL)

    def run_python(self, app, program):
        argv = ["env", f"PYTHONPATH={ROOT}/tools/clients/python", sys.executable, "-B", "-c", program]
        self.launch(app, "a", argv).check_exit()

    def test_host_that_missed_a_daily_job_does_not_repeat_it(self):
        app = self.application("daily")
        argv = self.command(app, "a", 600)
        append(app.root / "a/settings.py", DAILY)
        append(app.root / "a/tasks.py", TICK)
        self.run_python(app, LAST_SENT_YESTERDAY)
        scheduler = self.launch(app, "a", argv)
        wait_for("three ticks", LIMIT_S, lambda: scheduler.text().count("ticked") >= 3)
        equal(app.runs(), [], "the runs after the host has returned")
        self.run_python(app, IS_DUE_AFTER_PAUSE)

    def start_with_gevent(self, suffix, call):
        app = self.application(suffix)
        argv = self.command(app, "a", 1)
        tasks = app.root / "a/tasks.py"
        tasks.write_text("import gevent\n" + tasks.read_text().replace("lock: send_report()", f"lock: {call}"))
        # Celery refuses --beat with this pool.
        beat = [*argv[:argv.index("worker")], "beat"]
        worker = [*(word for word in argv if word != "--beat"), "-P", "gevent"]
        app.long.touch()
        self.launch(app, "a", ["sh", "-c", f"{shlex.join(beat)} & exec {shlex.join(worker)}"])
        app.wait_runs(1, "long-runs")
        return app

    def test_remedies_renew_the_lock_during_a_blocking_call(self):
        blocked = self.start_with_gevent("blocked", "send_report()")
        thread_pool = self.start_with_gevent("threadpool", inline_code("threadpool"))
        default_pool = self.application("prefork")
        self.start_long_run(default_pool)
        check_renewals(blocked, thread_pool, default_pool)


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, Celery))
