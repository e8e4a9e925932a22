#!/usr/bin/python3
"""--any and --count in run, acquire, renew and release, for an ordinary user on a mount and with a cluster address."""
# seconds: 6
import json
import os
import signal
import subprocess

from case_run import SECONDS, state
from cluster import check, equal, run_case, wait_for
from gateway import Gateway
from jobs import as_user
from run_as_user import NOBODY, NameBench

POOL = A, B, C = "gpu/a", "gpu/b", "gpu/c 1"
TWO = ("--any", "--count", "2", *POOL)


class PoolBench(NameBench):
    def spawn(self, command, *words):
        ttl = ["--ttl", "10m"] if command == "acquire" else []
        argv = as_user(NOBODY, self.program, command, "--timeout", "60s", *ttl, *words)
        return subprocess.Popen(["env", "-C", self.home, *self.variables, *argv], text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def cli(self, *words, code=0, error=""):
        return finish(self.spawn(*words), code, error)

    def holds(self):
        return {lock["path"]: lock["holds"][0]
                for lock in json.loads(self.cluster.cli("ls", "gpu", "--json").stdout)["locks"] if lock["holds"]}

    def lines(self, *names):
        holds = self.holds()
        return "".join(f"{holds[name]['token']} {name}\n" for name in names)

    def break_lock(self, name):
        self.cluster.cli("break", "--now", name, "--token", self.holds()[name]["token"])


def finish(process, code=0, error=""):
    output, messages = process.communicate(timeout=SECONDS)
    equal(process.returncode, code, f"exit status of {process.args}: {messages}")
    check(error in messages, f"expected {error!r} in {messages!r}")
    check(code == 0 or not output, f"a failed command printed {output!r}")
    return output


def acquire_takes_all_or_none(bench):
    equal(bench.cli("acquire", "--any", C, A, "--owner", "job"), bench.lines(C), "the first free lock")
    equal(bench.cli("acquire", "--any", C, B, "--owner", "other"), bench.lines(B), "the next free lock")
    bench.cli("acquire", "--any", B, C, code=1, error="none of these")
    bench.cli("acquire", *TWO, code=1, error="fewer than 2")
    bench.cli("acquire", *TWO, "--wait", "50ms", code=75, error="fewer than 2")
    bench.busy(*TWO)
    equal(sorted(bench.holds()), [B, C], "locks after the refusals")
    kept = bench.lines(C)
    for command in ("acquire", "acquire", "renew"):
        equal(bench.cli(command, *TWO, "--owner", "job"), bench.lines(A) + kept, f"output of {command}")
    renewed = json.loads(bench.cli("renew", *TWO, "--owner", "job", "--ttl", "1h", "--json"))
    holds = bench.holds()
    equal(renewed["locks"], [{"path": name, "token": holds[name]["token"]} for name in (A, C)], "JSON of renew")
    equal([holds[name]["ttl_ms"] for name in POOL], [3600000, 600000, 3600000], "TTLs after renew")
    bench.cli("renew", "--any", *POOL, "--owner", "job", code=1, error="the same --count")
    bench.break_lock(A)
    for command in ("renew", "release"):
        bench.cli(command, *TWO, "--owner", "job", code=1, error="1 of the pool's locks instead of 2")
    equal(sorted(bench.holds()), [B], "locks after the release")
    bench.cli("release", "--any", *POOL, "--token", holds[B]["token"])


def waiters_get_full_leases(bench):
    everything = ("--any", "--count", "3", *POOL, "--owner", "all")
    bench.cli("acquire", *everything)
    waiters = []
    for words in (TWO, (*TWO, "--owner", "two"), ("--any", *POOL, "--owner", "one")):
        waiters.append(bench.spawn("acquire", *words, "--wait", "10m"))
        bench.wait_waiters(A, len(waiters))
    waiters[0].send_signal(signal.SIGTERM)
    finish(waiters[0], 130)
    bench.cli("release", *everything)
    granted = [finish(waiter).splitlines() for waiter in waiters[1:]]
    equal([len(lines) for lines in granted], [2, 1], "numbers of granted locks")
    equal(sorted(granted[0] + granted[1]), sorted(bench.lines(*POOL).splitlines()), "granted locks")
    equal([hold["ttl_ms"] for hold in bench.holds().values()], [600000] * 3, "TTLs after the wait")
    for owner in ("one", "two"):
        bench.cli("release", "--any", *POOL, "--owner", owner)


def run_stops_if_one_lock_is_lost(bench):
    bench.cli("acquire", B, "--owner", "other")
    script = 'printf "%s\\n" "$HOLDFAST_LOCKS" "$HOLDFAST_TOKENS" "$PGOPTIONS"; read line'
    for options in ([], ["--at-least", "10m"]):
        bench.cli("acquire", C, "--owner", "other")
        job = bench.start(*TWO, *options, "--pgoptions", "--", "sh", "-c", script)
        bench.wait_waiters(C, 1)
        bench.cli("release", C, "--owner", "other")
        *lines, pgoptions = [job.stdout.readline().rstrip("\n") for _ in range(4)]
        first, second = (bench.holds()[name]["token"] for name in (A, C))
        equal(lines, [A, C, f"{first} {second}"], "the command's environment")
        check(pgoptions.endswith(f"$2fa={first} -c holdfast.token_gpu$2fc$201={second}"), pgoptions)
        bench.break_lock(C)
        equal(job.wait(SECONDS), 79, "exit status after the loss")
        bench.code(0, *TWO, "--", "true")
    bench.cli("release", B, "--owner", "other")


def run_detects_a_break_that_arrives_with_the_grant(bench, locks):
    """run either acquires the locks again, or stops its command."""
    bench.cli("acquire", *locks, "--owner", "other")
    job = bench.start(*locks, "--", "sh", "-c", "echo $HOLDFAST_TOKENS; exec cat")
    bench.wait_waiters(A, 1)
    job.send_signal(signal.SIGSTOP)
    wait_for("run to stop", SECONDS, lambda: state(job.pid) == "T")
    bench.cli("release", *locks, "--owner", "other")
    bench.break_lock(A)
    job.send_signal(signal.SIGCONT)
    tokens = job.stdout.readline().split()
    if tokens and tokens == [str(hold["token"]) for hold in bench.holds().values()]:
        finish(job)
    else:
        equal(job.wait(SECONDS), 79, "exit status after the loss")


def nested_run_needs_enough_other_locks(bench):
    bench.code(0, A, "--", bench.program, "run", *TWO, "--", "true")
    done = bench.code(2, *TWO, "--", bench.program, "run", *TWO, "--", "true")
    check("would wait for itself" in done.stderr, done.stderr)


def invalid_pools_are_refused(bench, mount):
    os.mkdir(mount.path("closed"), 0o755)
    two = TWO[:3]
    for code, error, words in ((2, "needs --any", ["--count", "1", A]), (2, "size of the pool", [*two, A]),
                               (2, "from 1 to 16", ["--any", "--count", "0", A]), (2, "one lock", [*two, A, A]),
                               (2, "1 to 64", ["--any", *range(65)]), (2, "a directory", [*two, "gpu", A]),
                               (2, "newline", [*two, A, "x\ny"]), (2, "not expanded", ["--any", "gpu/*"]),
                               (2, "only names", ["--any", mount.path("x"), A]),
                               (77, "not writable", [*TWO, "closed/x"])):
        bench.cli("acquire", *words, code=code, error=error)
        bench.refused(code, error, *words)


def every_member_is_relative_to_the_working_directory(bench, mount):
    bench.cli("acquire", A, "--owner", "other")
    bench.home = mount.path("gpu")
    equal(bench.cli("acquire", "--any", "a", "b"), f"{bench.holds()[B]['token']} b\n", "the granted member")


def lease_passes_between_cli_and_http(bench):
    gateway = Gateway(bench.cluster, options=("--no-auth", "--tls", bench.cluster.tls("gateway/test"))).wait_ready()
    token = int(bench.cli("acquire", "stage", "--owner", "http//job"))
    equal(gateway.renew("stage", "job", token=token).status, 200, "HTTP renewal of the CLI's lease")
    equal(gateway.release("stage", "job", token=token).status, 200, "HTTP release of the CLI's lease")
    equal(gateway.acquire("stage", "job").status, 200, "HTTP acquire")
    bench.cli("release", "stage", "--owner", "http//job", code=77)
    token = int(bench.cluster.cli("renew", "stage", "--owner", "http//job").stdout)
    equal(bench.cluster.cli("release", "stage", "--token", token, ok=False).returncode, 1, "release of a lease in use")
    equal(gateway.renew("stage", "job", token=token, handover="detach").status, 200, "HTTP detach")
    bench.cluster.cli("release", "stage", "--token", token)


def semaphore_shows_its_smallest_limit(bench, mount):
    for limit in (5, 3):
        bench.cli("acquire", "--any", "--count", "2", "--limit", limit, "seats/a", "seats/b")
    check("limit 3, 2 in use" in bench.cli("show", "seats/a"), "show does not print the limit")
    equal([lock["limit"] for lock in json.loads(bench.cli("ls", "seats", "--json"))["locks"]], [3, 3], "limits in ls")
    with open(mount.path("seats/a")) as report:
        equal([line for line in report if line.startswith("limit=")], ["limit=5\n", "limit=3\n"], "limits of the holds")


def main(t):
    t.need_root()
    t.need_fuse()
    bench = PoolBench(t, tls=True)
    mount = bench.cluster.mount("a")
    for bench.variables in (bench.variables, [f"HOLDFAST_MOUNT={mount.dir}"]):
        acquire_takes_all_or_none(bench)
        waiters_get_full_leases(bench)
        run_stops_if_one_lock_is_lost(bench)
    for locks in ([A], ["--any", "--count", "3", *POOL]):
        run_detects_a_break_that_arrives_with_the_grant(bench, locks)
    nested_run_needs_enough_other_locks(bench)
    invalid_pools_are_refused(bench, mount)
    semaphore_shows_its_smallest_limit(bench, mount)
    lease_passes_between_cli_and_http(bench)
    every_member_is_relative_to_the_working_directory(bench, mount)


if __name__ == "__main__":
    run_case(main)
