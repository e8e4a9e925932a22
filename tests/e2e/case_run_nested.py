#!/usr/bin/python3
"""holdfast run below holdfast run: it never waits for one that waits for it."""
# seconds: 10
# sanitized: no
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from case_run import SECONDS, mentions, try_all  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402

ITSELF = "itself"


def run_in(bench, code, outer, inner, *more, **options):
    """A run with the arguments `outer`, which starts one with `inner`; what they print."""
    argv = bench.argv(*inner, "--", "echo", "ran")
    for words in more:
        argv = bench.argv(*words, "--", *argv)
    return bench.code(code, *outer, "--", "sh", "-c", '"$@"', "sh", *argv, **options)


def refused(bench, code, outer, inner, *words, more=()):
    done = run_in(bench, code, outer, inner, *more)
    equal(done.stdout, "", f"what {inner} in {outer} ran")
    for word in (ITSELF, *words):
        check(mentions(done.stderr, word), f"{inner} in {outer} does not say '{word}': {done.stderr}")


def granted(bench, outer, inner, *more):
    equal(run_in(bench, 0, outer, inner, *more).stdout, "ran\n", f"{inner} in {outer}")


def same_lock(bench):
    job, other = bench.a.path("job"), bench.a.path("other")
    refused(bench, 2, [job], [job], "job")
    refused(bench, 2, [job], [bench.b.path("job")])
    refused(bench, 2, [other, job], [job, bench.a.path("third")])
    refused(bench, 2, [job], [job], more=([other],))
    granted(bench, [job], [other])
    # Whoever names a limit gets the answer that comes at its end.
    for wait in ("0", "1h"):
        refused(bench, 75, [job], ["--wait", wait, job])
    equal(run_in(bench, 9, [job], ["--wait", "1h", "--quiet", "-E", "9", job]).stderr, "", "what --quiet says")
    refused(bench, 2, ["--at-least", "1s", job], [job])


def without_the_variable(bench):
    """sudo(8) gives those below a new environment and stays above them, as this shell does."""
    job, stays = bench.a.path("job"), ["sh", "-c", '"$@"; exit $?', "sh", "env", "-i", "PATH=" + os.environ["PATH"]]
    inner = [*stays, *bench.argv(job, "--", "echo", "ran")]
    for argv in (inner, [*stays, *bench.argv(bench.a.path("other"), "--"), *inner]):  # It is handed on from there.
        done = bench.code(2, job, "--", *argv)
        check(ITSELF in done.stderr and done.stdout == "", f"below {argv}: {done}")


def modes(bench):
    """What several can have, those below have as well, as far as it goes."""
    job = bench.a.path("several")
    granted(bench, ["--shared", job], ["--shared", job])
    refused(bench, 2, ["--shared", job], [job])
    refused(bench, 2, [job], ["--shared", job])
    granted(bench, ["-n", "2", job], ["-n", "2", job])
    refused(bench, 2, ["-n", "2", job], ["-n", "2", job], more=(["-n", "3", job],))
    refused(bench, 2, ["-n", "2", job], ["-n", "1", job])
    pool = ["--any", job, bench.a.path("free")]
    granted(bench, [job], pool)
    refused(bench, 2, pool[1:], pool)


def trees(bench):
    wait_for("the level of tree locks", SECONDS, lambda: bench.cluster.cli_json("status")["level"] >= 3, 0.1)
    os.makedirs(bench.a.path("deploy/web"))
    deploy, job = bench.a.path("deploy"), bench.a.path("deploy/web/job")
    refused(bench, 2, ["--tree", deploy], [job], "deploy")
    refused(bench, 2, ["--tree", deploy], ["--tree", bench.a.path("deploy/web")])
    refused(bench, 2, [job], ["--tree", deploy], "deploy/web/job")
    granted(bench, ["--tree", "--shared", deploy], ["--shared", job])
    granted(bench, ["--tree", deploy], [deploy + "-2"])
    granted(bench, ["--tree", bench.a.path("deploy/web")], [bench.a.path("deploy/job")])


def somebody_between(bench):
    """A nested shared run overtakes a writer that waits for the outer run."""
    job = bench.a.path("between")
    inner = bench.argv("--shared", job, "--", "echo", "ran")
    outer = bench.start("--shared", job, "--", "sh", "-c", 'read line; "$@"', "sh", *inner)
    wait_for("the outer one", SECONDS, lambda: bench.show("between")["holds"])
    exclusive = bench.start(bench.b.path("between"), "--", "echo", "exclusive")
    bench.wait_waiters("between", 1)
    out, err = outer.communicate("\n", SECONDS)
    equal((outer.returncode, out), (0, "ran\n"), f"the inner one: {err}")
    equal(exclusive.communicate(timeout=SECONDS)[0], "exclusive\n", "the one between them")


def not_above(bench):
    """The variable may be old, or with somebody for whom the holder does not wait."""
    job = bench.a.path("left")
    held = bench.listener(job)
    env = {**os.environ, "HOLDFAST_HELD": f"1 {held.token}"}
    waits = bench.start(job, "--", "echo", "ran", env=env)
    bench.wait_waiters("left", 1)
    bench.end(held)
    equal(waits.communicate(timeout=SECONDS)[0], "ran\n", "after its end")
    for text in (env["HOLDFAST_HELD"], "", "nonsense", "-1 99999999999999999999999", "7 " * 1000):
        bench.code(0, job, "--", "true", env={**env, "HOLDFAST_HELD": text})

    # It has lost the lock: to those below it is as free as to anybody.
    inner = bench.argv(job, "--", "echo", "ran")
    outer = bench.start("--kill-after-loss", "CONT", "--grace", "1h", job, "--", "sh", "-c",
                        'echo; read line; "$@"', "sh", *inner)
    equal(outer.stdout.readline(), "\n", "the outer command's first line")
    bench.cluster.cli("break", "left", "--token", bench.show("left")["holds"][0]["token"])
    check("SIGCONT" in outer.stderr.readline(), "the outer run does not report the loss")
    out, err = outer.communicate("\n", SECONDS)
    equal((outer.returncode, out), (79, "ran\n"), f"below one that has lost its lock: {err}")


def command_only(bench):
    """What the command leaves behind waits for the end of the run that does not wait for it."""
    job = bench.a.path("only")
    inner = bench.argv(job, "--", "echo", "ran")
    done = bench.code(3, "--command-only", job, "--", "sh", "-c", '"$@" & exit 3', "sh", *inner)
    equal(done.stdout, "ran\n", "what was left behind")


def main(t):
    try_all(t, same_lock, without_the_variable, modes, trees, somebody_between, not_above, command_only)


if __name__ == "__main__":
    run_case(main)
