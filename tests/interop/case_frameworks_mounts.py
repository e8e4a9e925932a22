#!/usr/bin/python3
"""The guide's setups for Laravel, Symfony, tooz and a stand-in for DistributedLock exclude a second host."""
# seconds: 30
# sanitized: no
# newest: php-cli php-laravel-framework php-symfony-lock python3-tooz
import itertools
import os
import subprocess
import sys

import languages
from cluster import Skip, check, equal, run_case, wait_for
from frameworks import FIXTURES, LIMIT_S, Application, kill_group, snippet
from gateway import PATIENT, Gateway
from laravel import ARTISAN, TASKS, write_project

SYMFONY = """<?php
require 'Symfony/Component/Lock/autoload.php';
use Symfony\\Component\\Lock\\{LockFactory, Store\\StoreFactory};
function sendReport() { system('sh work'); }
$factory = new LockFactory(StoreFactory::createStore("flock://$argv[1]"));
"""
TOOZ = """
import contextlib, os, sys, tooz.coordination
with contextlib.suppress(tooz.coordination.LockAcquireFailed):
    exec(sys.argv[1], {"send_report": lambda: os.system("sh work")})
"""
DOTNET = """#:property PublishAot=false
#:property UseAppHost=false
void SendReport() => System.Diagnostics.Process.Start("sh", "work").WaitForExit();
"""


def mount_pair(c, name, options=""):
    """Return the path of a new directory on each of two new mounts."""
    options += "ttl=10m,session_ttl=10m,timeout=60s"
    paths = {host: c.mount(name + host, options=f"host={host},{options}").path(name) for host in "ab"}
    subprocess.run(["install", "-d", "-o", "root", paths["a"]], check=True)
    return paths


def long_run_excludes_until_killed(app, command, *other_rivals):
    for holder, rival in "ab", "ba":
        before = app.runs()
        app.long.touch()
        process = app.start(holder, command(holder))
        app.wait_runs(len(before) + 1)
        if app.name == "background":
            process.check_exit()
        for argv in command(rival), *other_rivals:
            output = app.start(rival, argv)
            output.check_exit()
            check("Exception" not in output.text(), f"{app.name} reports a busy lock as an error: {output.text()}")
        equal(app.runs(), [*before, holder], f"the runs of {app.name} during a long run")
        kill_group(process)
        app.long.unlink()
        wait_released(app)
        run_to_end(app, rival, command(rival))
        equal(app.runs(), [*before, holder, rival], f"the runs of {app.name} after a kill")


def wait_released(app):
    """Wait for the release that follows a close.  The sessions' TTL is longer than this wait."""
    wait_for("the release of all locks", LIMIT_S,
             lambda: not app.gateway.get(f"/locks?prefix={app.name}/").json["locks"])


def run_to_end(app, host, argv):
    app.start(host, argv).check_exit()
    wait_released(app)


def laravel_runs_once_per_minute(gateway, paths, kind):
    def at(time):
        return ["env", f"NOW={time}", *ARTISAN, "schedule:run"]

    app = Application(gateway, kind)
    for host, path in paths.items():
        write_project(app.root / host, path, TASKS[kind])
    for host, time in zip("abbaba", ["0:01:00", "0:01:40", "0:02:00", "0:02:59", "0:03:00", "0:02:00"]):
        run_to_end(app, host, at(time))
    equal(app.runs(), list("abb"), f"the runs of Laravel's {kind} in three minutes")
    minutes, unchecked = itertools.count(10), [*ARTISAN, "run-unchecked"]
    long_run_excludes_until_killed(app, lambda host: at(f"0:{next(minutes)}:00"), unchecked)

    before = app.runs()
    write_project(app.root / "a", str(app.root), TASKS[kind])
    for argv in at("1:00:00"), unchecked:
        process = app.start("a", argv)
        process.wait(LIMIT_S)
        check("No such file" in process.last_text(), f"Laravel does not report the missing mount: {process.text()}")
    equal(app.runs(), before, "the runs without a mount")


def main(t):
    t.need_fuse()
    t.protects = True
    c = t.cluster(1).start()
    gateway = Gateway(c, options=PATIENT).wait_ready()
    for kind in TASKS:
        laravel_runs_once_per_minute(gateway, mount_pair(c, kind), kind)

    app, paths = Application(gateway, "symfony"), mount_pair(c, "symfony")
    (app.root / "main.php").write_text(SYMFONY + snippet("createLock", {}))
    long_run_excludes_until_killed(app, lambda host: ["php", "../main.php", paths[host]])

    app, paths = Application(gateway, "tooz"), mount_pair(c, "tooz", "files,persist,")
    long_run_excludes_until_killed(
        app, lambda host: [sys.executable, "-c", TOOZ, snippet("tooz", {"/lockfiles/shop": paths[host]})])

    if os.environ.get("HOLDFAST_TEST_ROOTFS"):  # Debian has no .NET, and a stand-in has no newer version.
        return
    languages.set_environment(t)
    if not languages.find_dotnet(t):
        raise Skip("all setups but DistributedLock pass: neither dotnet nor micromamba is installed")
    app, paths = Application(gateway, "distributedlock"), mount_pair(c, "distributedlock")
    source = app.root / "Main.cs"
    source.write_text(DOTNET + snippet("TryAcquire", {'"/locks/shop"': "args[0]"})
                      + (FIXTURES / "FileDistributedLock.cs").read_text())
    argv = languages.build(source)
    long_run_excludes_until_killed(app, lambda host: [*argv, paths[host]])


if __name__ == "__main__":
    run_case(main)
