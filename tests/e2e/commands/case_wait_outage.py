#!/usr/bin/python3
"""`run` and `acquire` keep trying during an outage until --wait is over, and no longer."""
# seconds: 25
import os
import shutil
import subprocess

from cluster import boot_ns, check, run_case, wait_for


def start(*words, wait="10m", **options):
    argv = ["holdfast", *words, "--timeout", "500ms", *(["--wait", wait] if wait else [])]
    argv += ["--", "true"] if words[0] == "run" else ["--ttl", "10m"]
    return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **options)


def finish(process, *statuses):
    errors = process.communicate(timeout=60)[1]
    check(process.returncode in statuses, f"{process.args} exited with {process.returncode}: {errors}")


def start_in_every_way(c, m, name, wait):
    processes = []
    for verb in "run", "acquire":
        lock = f"{name}-{verb}"
        processes += [start(verb, f"{lock}-name", "--cluster", c.addresses(), wait=wait),
                      start(verb, m.path(lock), wait=wait),
                      start(verb, m.path(f"jobs/{lock}-user"), wait=wait, user=65534),
                      start(verb, f"{lock}-relative", wait=wait)]
    return processes


def commands_outlast_an_outage(c, m, name, begin_outage, end_outage):
    begin_outage()
    patient = start_in_every_way(c, m, name, "10m")
    patient += [start("run", "--any", m.path("jobs/a"), m.path("jobs/b")),
                start("run", "--at-least", "1s", m.path("least")),
                start("run", m.path("nested"), env={**os.environ, "HOLDFAST_HELD": "1"}),
                start("acquire", f"{name}-socket", "--mount", m.dir)]
    pattern = start("run", "--any", m.path("jobs/gpu*"))
    for process in start_in_every_way(c, m, "default", None):
        finish(process, 69)
    began_ns = boot_ns()
    for process in start_in_every_way(c, m, "short", "2s"):
        finish(process, 69)
        check(boot_ns() - began_ns >= 2 * 10**9, f"{process.args} gave up early")
    end_outage()
    for process in patient:
        finish(process, 0)
    finish(pattern, 2)
    c.cli("show", f"jobs/{name}-acquire-relative")


def queued_waiter_gives_up_during_an_outage(c):
    waiters = [start(verb, "busy", "--cluster", c.addresses(), wait="3s") for verb in ("run", "acquire")]
    wait_for("the waiters", 60, lambda: len(c.cli_json("show", "busy")["waiters"]) == 2 or waiters[0].poll())
    c.nodes[1].kill()
    for process in waiters:
        finish(process, 69, 75)  # On a slow machine, the wait can be over before the outage.
    c.nodes[1].start()
    c.wait_leader()


def removed_directory_refuses_only_relative_names(m):
    """Without its directory, a relative name must not become a lock in the root."""
    os.mkdir(m.path("removed"))
    os.chdir(m.path("removed"))
    try:
        os.rmdir(m.path("removed"))
        finish(start("run", m.path("absolute")), 0)
        finish(start("run", "relative"), 78)
        finish(start("acquire", "relative"), 2)
    finally:
        os.chdir("/")
    check(not os.path.lexists(m.path("relative")), "the name was locked in the root")


def enter(directory):
    try:
        os.chdir(directory)
    except TimeoutError:
        return False
    return True


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    shutil.copy(t.program("holdfast"), t.directory)  # Other users may be unable to reach the build.
    os.environ["PATH"] = f"{t.directory}:{os.environ['PATH']}"
    c = t.cluster(1).start()
    c.wait_files()
    setup = c.mount("setup")
    os.mkdir(setup.path("jobs"))
    os.chmod(setup.path("jobs"), 0o777)
    m = c.mount("a", options="allow_other,ttl=10m,timeout=500ms,dircache=0")
    os.environ["HOLDFAST_MOUNT"] = m.dir
    removed_directory_refuses_only_relative_names(setup)
    node = c.nodes[1]
    wait_for("the mount to respond", 60, lambda: enter(m.path("jobs")))
    try:
        commands_outlast_an_outage(c, m, "stalled", node.process.stop, node.process.cont)
        commands_outlast_an_outage(c, m, "killed", node.kill, node.start)
    finally:
        os.chdir("/")
    c.cli("acquire", "busy", "--ttl", "10m")
    queued_waiter_gives_up_during_an_outage(c)


if __name__ == "__main__":
    run_case(main)
