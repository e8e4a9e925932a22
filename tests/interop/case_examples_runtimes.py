#!/usr/bin/python3
"""The manual's examples work only under their lock in six more languages, the clients and three web servers."""
# seconds: 150
# sanitized: no
import glob
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import example_checks
import programs
from cluster import Missing, check, equal, run_case, wait_for
from example_checks import ROUNDS, TASKS
from example_trial import LIMIT_S, Trial

PHP_FPM = max(glob.glob("/usr/sbin/php-fpm*"), default=None)
PHP_FPM_CONFIGURATION = """[global]
error_log = {directory}/output
[pool]
listen = 127.0.0.1:{port}
pm = static
pm.max_children = {tasks}
request_terminate_timeout = {timeout_s}
"""
RACK_CONFIGURATION = """require "rack-timeout"
require "{driver}"
Rack::Timeout::Logger.disable
use Rack::Timeout, service_timeout: {timeout_s}
run ->(_) {{ locked_work; [200, {{}}, ["served"]] }}
"""


class Server:
    """PHP-FPM, Puma or gunicorn, whose master process the mount must never signal."""

    def __init__(self, trial, tasks=1, timeout_s=0):
        self.trial = trial
        driver = Path(trial.example.driver[-1])
        self.port = trial.cluster.test.free_port("127.0.0.1")
        address = f"127.0.0.1:{self.port}"
        self.client = ["busybox", "wget", "-qO-", f"http://{address}/"]
        if driver.suffix == ".php":
            configuration = trial.directory / "php-fpm.conf"
            configuration.write_text(PHP_FPM_CONFIGURATION.format(directory=trial.directory, port=self.port,
                                                                  tasks=tasks, timeout_s=timeout_s))
            command = [PHP_FPM, "-n", "--nodaemonize", "--allow-to-run-as-root", "--fpm-config", configuration]
            self.client = ["cgi-fcgi", "-bind", "-connect", address]
        elif driver.suffix == ".rb":
            (trial.directory / "config.ru").write_text(RACK_CONFIGURATION.format(driver=driver, timeout_s=timeout_s))
            command = ["puma", f"--bind=tcp://{address}", f"--threads={tasks}:{tasks}", "--workers=1"]
        else:
            command = ["prlimit", "--core=0", "gunicorn", f"--bind={address}", f"--threads={tasks}",
                       f"--timeout={timeout_s}", f"--pythonpath={driver.parent}", "driver"]
        self.environment = {"PATH": os.defpath, "REQUEST_METHOD": "GET", "SCRIPT_FILENAME": driver,
                            "DOCUMENT_ROOT": trial.directory}
        trial.start(command, pauses=tasks == 1)
        wait_for("the server to listen", LIMIT_S, self.listens, 0.1)

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def workers(self):
        pid = self.trial.process.pid
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()

    def serves(self):
        return subprocess.run(self.client, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True,
                              timeout=LIMIT_S).stdout.endswith(b"served")

    def check_recovery(self):
        self.trial.wait_free()
        self.trial.set_pausing(False)
        check(self.serves(), "the next request failed")
        equal(self.trial.process.poll(), None, "the exit status of the master process")


def fatal_error_in_a_request_releases_the_lock(trial):
    server = Server(trial)
    with ThreadPoolExecutor() as pool:
        request = pool.submit(server.serves)
        trial.wait_working()
        trial.finish(b"x")
    check(not request.result(), "the request succeeded despite a fatal error")
    server.check_recovery()


def request_timeout_releases_the_lock(trial):
    server = Server(trial, timeout_s=30)
    equal((server.serves(), trial.starts()), (False, 1), "success of the request, and starts of its work")
    server.check_recovery()


def concurrent_requests_neither_overlap_nor_leak(trial):
    server = Server(trial, TASKS)
    with ThreadPoolExecutor(TASKS) as pool:
        check(all(pool.map(Server.serves, [server] * TASKS * ROUNDS)), "a request failed")
    example_checks.check_sequence(trial, TASKS * ROUNDS, server.workers())


def simultaneous_request_timeouts_leak_no_lock(trial: Trial) -> None:
    """The holder's timeout causes a grant just as the other requests time out."""
    server = Server(trial, tasks=5, timeout_s=1)
    trial.set_pausing(True)
    with ThreadPoolExecutor(5) as pool:
        def burst() -> int:
            check(not any(list(pool.map(Server.serves, [server] * 5))), "a request outlasted its timeout")
            wait_for("the release", LIMIT_S, lambda: not trial.is_held(), 0.1)
            return trial.starts()

        wait_for("a request to start its work", LIMIT_S, burst)
        workers = server.workers()
        for _ in range(10):
            burst()
    equal(server.workers(), workers, "the worker processes")


def main(t):
    programs.require("interop", "go", "rustc", "javac", "php", "ruby", "gunicorn", "busybox", "cgi-fcgi", "lockfile",
                     "lockfile-create", "puma")
    if not PHP_FPM:
        raise Missing("php-fpm", "interop")
    columns = (request_timeout_releases_the_lock, fatal_error_in_a_request_releases_the_lock,
               concurrent_requests_neither_overlap_nor_leak)
    cells = [(column, name) for column in columns for name in ("hold.php", "hold.py")]
    cells += [(request_timeout_releases_the_lock, "hold.rb"), (simultaneous_request_timeouts_leak_no_lock, "hold.rb")]
    example_checks.run(t, "interop", cells)


if __name__ == "__main__":
    run_case(main)
