"""Lay out a Laravel application with the setup from the guide "Use your framework"."""
import shutil
from pathlib import Path

from frameworks import FIXTURES, snippet

ARTISAN = ["php", "artisan"]
EXCLUSIVE = "->everyMinute()->onOneServer()->withoutOverlapping()"
# Each kind of task runs `sh work`.
TASKS = {
    "callback": f"$schedule->call(fn() => system('sh work'))->name('report'){EXCLUSIVE}",
    "command": f"$schedule->exec('sh work')->name('report'){EXCLUSIVE}",
    "background": f"$schedule->exec('sh work')->name('report'){EXCLUSIVE}->runInBackground()",
}


def write_project(project: Path, lock_directory: str, *tasks: str) -> None:
    """Write a project whose schedule consists of the PHP statements `tasks`."""
    shutil.copy(FIXTURES / "laravel.php", project / "artisan")
    (project / "setup.php").write_text("<?php\n" + snippet("EventMutex", {"/locks/shop": lock_directory}))
    (project / "schedule.php").write_text("<?php\n" + "".join(f"{task};\n" for task in tasks))
