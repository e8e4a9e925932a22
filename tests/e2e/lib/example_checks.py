"""The checks that each example of example_table.py must pass."""
import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import example_clients
import example_lines
import example_table
import languages
from cluster import Failed, Skip, check, equal, wait_for
from example_table import CLIENT, ELECTION, FORKS, ITEMS, SCRIPT, SERVICE, TIMEOUTS
from example_trial import LIMIT_S, Trial
from gateway import Gateway

SECOND_USER = 65534
TASKS, ROUNDS = 50, 20
# The time that a wrong example gets to release its lock too early.  A correct one passes with any value.
OBSERVE_S = 0.5


def works_only_after_a_busy_lock_is_released(trial, user=None):
    with trial.busy():
        trial.start(user=user)
        (trial.wait_queued if trial.example.waits else trial.check_refused)()
        equal(trial.report().get("host"), "observer", "the holder")
    if not trial.example.waits:
        trial.wait_free()
        # The observer hides its own closed lock while the release is in flight, but O_EXCL elsewhere still sees it.
        mount = trial.cluster.mounts[trial.example.mount]
        wait_for("the release", 60, lambda: "token" not in (mount.read(f".holdfast/locks/{trial.lock}") or {}))
        trial.start(user=user)
    trial.wait_working()
    if trial.example.driver:
        equal(trial.lines("begin"), [trial.report()["token"]], "the token that the work received")
    trial.finish()
    check(trial.succeeds(), "the example failed")
    trial.wait_free("success")


def second_user_works_only_after_the_release(trial):
    works_only_after_a_busy_lock_is_released(trial, SECOND_USER)


def check_cause(trial: Trial, pattern: str) -> None:
    if trial.example.kind == SERVICE:
        check(re.search(pattern, trial.lines("error")[0]), f"the error does not match {pattern!r}")


def fails_if_the_lock_stays_busy(trial):
    with trial.busy():
        trial.start(wait="100ms")
        trial.check_refused()
    check_cause(trial, "EAGAIN|unavailable")


def fails_without_a_quorum(trial):
    trial.start(variant="-outage")
    trial.check_refused()
    check_cause(trial, "ETIMEDOUT|timed out")


def fails_without_a_mount(trial):
    """An example that cannot detect this relies on a listed caveat: the empty mount point must not be writable."""
    example = trial.example
    detects = example.uses_wait_directory or "/locks/.holdfast" in example.code or not example.uses_files
    empty = trial.directory / "empty"
    empty.mkdir()
    trial.start(unmounted=empty, user=None if detects else SECOND_USER)
    trial.check_refused()
    equal(list(empty.iterdir()), [], "files in the mount point")


def failed_work_ends_the_lock(trial):
    trial.start()
    trial.wait_working()
    trial.finish(b"f")
    check(not trial.succeeds() or trial.example.hides_failure, "the example hides the failure")
    equal(trial.starts(), 1, "steps that have started")
    trial.wait_free("failure")


def check_signal(trial, number, send=os.kill):
    trial.start()
    trial.wait_working()
    send(trial.process.pid, number)
    replaced_by_work = "exec ./work" in trial.example.code or "flock -F" in trial.example.code
    if trial.example.stops_work and number == signal.SIGKILL:
        wait_for("the work or the lock to end", LIMIT_S, lambda: not trial.is_held() or not trial.is_working(), 0.1)
        check(not trial.is_working(), "the work outlives the lock")
    elif trial.example.kind == CLIENT and number.name not in trial.example.expires:
        pass  # asyncio cancels the task only when its work yields.
    elif trial.example.kind != SCRIPT or (replaced_by_work and number == signal.SIGKILL):
        trial.process.wait(LIMIT_S)
    elif not trial.example.orphans_work:
        time.sleep(OBSERVE_S)
        equal((trial.is_held(), trial.is_working()), (True, True), "the lock is held, and the work runs")
    trial.finish()
    trial.process.wait(LIMIT_S)
    trial.wait_free(number.name)
    equal(trial.starts(), 1, "steps that have started")


def cancellation_ends_the_lock_after_the_work(trial):
    if trial.example.kind != SERVICE:
        check_signal(trial, signal.SIGINT, os.killpg)
        return
    trial.start()
    trial.wait_working()
    trial.finish(b"c")
    trial.wait_line("idle")
    trial.wait_free()
    equal(trial.process.poll(), None, "the exit status of the service")


def sigterm_ends_the_lock_after_the_work(trial):
    check_signal(trial, signal.SIGTERM)


def sigkill_ends_the_lock_after_the_work(trial):
    check_signal(trial, signal.SIGKILL)


def lost_lock_stops_the_work(trial):
    trial.start()
    trial.wait_working()
    # Nothing stops the holder of a lease that it renews by hand, so that lock would wait for its TTL.
    now = ["--now"] if trial.example.notices_loss and trial.example.kind != CLIENT else []
    trial.cluster.cli("break", *now, trial.lock, "--token", trial.report()["token"])
    if trial.example.notices_loss:
        trial.finish(b"\n" if trial.example.kind == ITEMS else b"")
        equal((trial.succeeds(), trial.starts()), (False, 1), "success, and steps that have started")
    else:
        wait_for("the work to stop", LIMIT_S, lambda: not trial.is_working(), 0.1)
    trial.wait_free()


def work_can_detect_a_loss(trial: Trial) -> None:
    trial.start(variant="-noprotect")  # Otherwise the mount stops the work before its check.
    trial.wait_working()
    trial.finish(b"l")
    time.sleep(OBSERVE_S)
    check(not trial.has_returned(), "the check failed while the lock was held")
    trial.cluster.cli("break", trial.lock, "--token", trial.report()["token"])
    check(not trial.succeeds(), "the example hides the loss")


def fork_that_outlives_the_block_does_not_keep_the_lock(trial: Trial) -> None:
    trial.start(trial.example.main_thread_command)
    trial.wait_working()
    trial.finish(b"o")
    check(trial.succeeds(), "the example failed")
    trial.wait_free()
    trial.process.kill()
    trial.process.wait(LIMIT_S)
    os.killpg(trial.process.pid, signal.SIGKILL)  # Fails unless the child still exists.


def child_that_exits_through_the_block_does_not_release(trial: Trial) -> None:
    trial.start(trial.example.main_thread_command)
    trial.wait_working()
    trial.set_pausing(True)
    trial.finish(b"e")
    wait_for("the child to exit", LIMIT_S, lambda: trial.starts() == 2 or trial.has_returned())
    equal(trial.lines("begin"), [trial.report().get("token")] * 2, "the tokens before and after the child")
    trial.wait_working()
    trial.finish()
    check(trial.succeeds(), "the example failed")
    trial.wait_free()


def timeout_that_races_the_grant_leaks_no_lock(trial: Trial) -> None:
    """The delays aim the grant at the driver's timeout.  A correct example passes with any timing."""
    trial.start([*trial.example.driver, "timeout"], pauses=False)
    for calls, delay_s in enumerate((None, 0.98, 0.99, 0.995, 1, 1.005, 1.01), 1):
        with trial.busy():
            trial.send_line()
            if delay_s:
                time.sleep(delay_s)
            else:
                trial.wait_line("timeout")
        wait_for("the call to return", LIMIT_S, lambda: len(trial.lines("returned")) == calls)
        check(delay_s or not trial.starts(), "the work started after its timeout")
        wait_for("the release", LIMIT_S, lambda: not trial.is_held(), 0.1)
    equal(trial.process.poll(), None, "the exit status of the service")


def check_interrupted_wait(trial: Trial, command: list[str], interrupt: Callable[[], None]) -> None:
    with trial.busy():
        trial.start(command)
        trial.wait_queued()
        interrupt()
        time.sleep(OBSERVE_S)
        equal(trial.starts(), 0, "starts of the work without the lock")
    wait_for("the wait to finish", LIMIT_S, lambda: trial.starts() or trial.has_returned())
    if trial.example.utilities == "busybox" and not trial.starts():  # The guide says that this shell gives up.
        trial.check_refused()
    else:
        trial.wait_working()
        trial.finish()
        check(trial.succeeds(), "the example failed")
    trial.wait_free()


def wait_survives_a_stop_and_continue(trial: Trial) -> None:
    def stop_and_continue() -> None:
        trial.process.send_signal(signal.SIGSTOP)
        wait_for("all threads to stop", LIMIT_S,
                 lambda: os.waitid(os.P_PID, trial.process.pid, os.WSTOPPED | os.WNOHANG))
        trial.process.send_signal(signal.SIGCONT)

    check_interrupted_wait(trial, trial.example.main_thread_command, stop_and_continue)


def wait_survives_an_exiting_child(trial: Trial) -> None:
    command = ["sh", "-c", 'sleep 600 & echo "child $!"; exec env "$@"', "sh", *trial.example.main_thread_command]
    check_interrupted_wait(trial, command, lambda: os.kill(int(trial.lines("child")[0]), signal.SIGKILL))


def check_sequence(trial, count, pids):
    tokens = [int(token) for token in trial.lines("begin|end")]
    equal((len(set(tokens)), len(tokens), trial.lines("error")), (count, 2 * count, []), "tokens, lines and errors")
    check(tokens == sorted(tokens), "two tasks worked concurrently")
    trial.wait_free()
    for pid in pids:
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                check(not re.search(r"/job( \(deleted\))?$", os.readlink(descriptor)), f"{descriptor} has leaked")


def concurrent_tasks_neither_overlap_nor_leak(trial):
    trial.start([*trial.example.driver, str(TASKS), str(ROUNDS)], pauses=False)
    while not trial.has_returned():
        before = trial.starts()
        wait_for("the next lock", LIMIT_S, lambda: trial.starts() > before or trial.has_returned(), 0.5)
    check_sequence(trial, TASKS * ROUNDS, [trial.process.pid])


def waits_leave_the_thread_pool_free(trial):
    with trial.busy():
        trial.start(["env", "-u", "UV_THREADPOOL_SIZE", *trial.example.driver, "8", "1"], pauses=False)
        trial.wait_queued(8)
        trial.send_line()
        trial.wait_line("responsive")
    check(trial.succeeds(), "the example failed")
    trial.process.stdin.close()
    equal(trial.process.wait(LIMIT_S), 0, "the exit status with idle worker threads")


def canceled_future_holds_the_lock_until_its_work_returns(trial):
    for arguments in [], ["child"]:
        trial.start(trial.example.command + arguments)
        trial.wait_working()
        trial.send_line()
        trial.wait_line("canceled")
        time.sleep(OBSERVE_S)
        equal((trial.is_held(), trial.is_working()), (True, True), "the lock is held, and the work runs")
        trial.finish()
        check(trial.succeeds(), "the example failed")
        trial.wait_free()


def future_canceled_in_the_queue_skips_its_work(trial):
    with trial.busy():
        trial.start()
        trial.wait_queued()
        trial.send_line()
        trial.wait_line("canceled")
    trial.check_refused()
    trial.wait_free()


def follower_sees_only_the_current_leader(trial):
    def leader():
        code = example_table.redirect(example_table.only(example_table.blocks(ELECTION), "host="))
        done = subprocess.run(code, shell=True, cwd=trial.directory, text=True, capture_output=True)
        return None if done.returncode else done.stdout

    with trial.busy():
        trial.start()
        trial.wait_queued()
        equal(leader(), "observer\n", "the first leader")
    trial.wait_working()
    equal(leader(), "default\n", "the second leader")
    trial.process.kill()
    trial.wait_free()
    equal(leader(), None, "the leader after a crash")
    token = trial.cluster.gateway.acquire(trial.lock, "leader", 600).json["token"]
    trial.cluster.cli("break", trial.lock, "--token", token)
    wait_for("the broken leader to disappear", LIMIT_S, lambda: leader() is None, 0.1)
    check(trial.is_held(), "the broken lock does not wait for its holder")


def restart_loop_campaigns_again_after_a_loss(trial: Trial) -> None:
    loop = example_table.redirect(example_table.only(example_table.blocks(ELECTION), "while :"))
    trial.start([*trial.example.command[:-1], "-c", loop])
    trial.wait_working()
    trial.set_pausing(True)
    trial.cluster.cli("break", trial.lock, "--token", trial.report()["token"])
    wait_for("the next leader", LIMIT_S, lambda: trial.starts() == 2 or trial.has_returned(), 0.1)
    equal((trial.process.poll(), trial.is_working(), trial.is_held()), (None, False, True),
          "the exit status of the loop, the former leader runs, and the lock is held")


def every(_example):
    return True


# Each check, and the examples that it applies to.
COLUMNS = {
    concurrent_tasks_neither_overlap_nor_leak: lambda example: example.driver,
    timeout_that_races_the_grant_leaks_no_lock: lambda example: example.name in TIMEOUTS,
    restart_loop_campaigns_again_after_a_loss: lambda example: example.lock == "leader",
    lost_lock_stops_the_work: every,
    works_only_after_a_busy_lock_is_released: every,
    second_user_works_only_after_the_release: every,
    fails_if_the_lock_stays_busy: lambda example: ("/.wait=30s/" in example.code
                                                   or example.kind in (SERVICE, CLIENT)),
    fails_without_a_quorum: every,
    fails_without_a_mount: every,
    failed_work_ends_the_lock: lambda example: example.kind != ITEMS,
    cancellation_ends_the_lock_after_the_work: every,
    sigterm_ends_the_lock_after_the_work: every,
    sigkill_ends_the_lock_after_the_work: every,
    work_can_detect_a_loss: lambda example: example.is_hold,
    wait_survives_a_stop_and_continue: lambda example: example.is_hold,
    wait_survives_an_exiting_child: lambda example: example.is_hold,
    fork_that_outlives_the_block_does_not_keep_the_lock: lambda example: (
        example.name in FORKS or (example.is_hold and example.kind == SCRIPT)),
    child_that_exits_through_the_block_does_not_release: lambda example: example.name in FORKS,
    waits_leave_the_thread_pool_free: lambda example: example.name == "hold.mjs",
    canceled_future_holds_the_lock_until_its_work_returns: lambda example: example.name == "Hold.java",
    future_canceled_in_the_queue_skips_its_work: lambda example: example.name == "Hold.java",
    follower_sees_only_the_current_leader: lambda example: example.lock == "leader",
}


def passes(cell):
    column, trial = cell
    try:
        column(trial)
        return True
    except (Failed, OSError, subprocess.TimeoutExpired) as error:
        print(f"{trial.example.name}: {column.__name__}: {error}\n{trial.output()[-600:]}", flush=True)
        return False
    finally:
        trial.stop()


def start_cluster(t):
    cluster = t.cluster(3).start()
    wait_for("the feature level of wait directories", LIMIT_S, lambda: cluster.cli_json("status")["level"] >= 8, 0.1)
    mounts = {"observer": "timeout=60s"}
    for name, option in ("default", ""), ("files", "files,"):
        mounts |= {name: f"{option}timeout=60s", f"{name}-outage": f"{option}timeout=2s"}
    mounts["default-noprotect"] = "timeout=60s,noprotect"
    for name, options in mounts.items():
        # Nothing expires during a test, so a lock that becomes free was released.
        cluster.mount(name, options=f"host={name},ttl=30m,session_ttl=30m,{options}")
    cluster.gateway = Gateway(cluster).wait_ready()
    return cluster


def run(t, tier, more_cells=()):
    """Check the examples of a tier, or the named ones.  `more_cells` has pairs of a check and an example's name."""
    t.need_root()
    t.need_fuse()
    t.protects = True
    table = {row.name: row for rows in (example_table, example_lines, example_clients) for row in rows.examples()}
    example_table.check_complete(table.values())
    equal(set(t.arguments) - set(table), set(), "unknown examples")
    Trial.set_up(t)
    languages.set_environment(t)
    wanted = t.arguments or [name for name in table if table[name].tier == tier]
    names = [name for name in wanted if not name.endswith(".cs") or languages.find_dotnet(t)]
    pairs = [(column, name) for column, name in more_cells if name in (t.arguments or table)]
    for name in sorted({*names, *(name for _, name in pairs)}):
        table[name].build(Path(t.directory, name.replace(".", "-")))
    pairs += [(column, name) for column, applies in COLUMNS.items() for name in names if applies(table[name])]

    cluster = start_cluster(t)
    cells = [(column, Trial(cluster, table[name], column.__name__)) for column, name in pairs]
    with ThreadPoolExecutor(12) as pool:
        results = list(pool.map(passes, [cell for cell in cells if cell[0] is not fails_without_a_quorum]))
        followers = cluster.followers()
        for node in followers:
            node.process.freeze()
        results += pool.map(passes, [cell for cell in cells if cell[0] is fails_without_a_quorum])
        for node in followers:
            node.process.cont()
    print(f"{sum(results)} of {len(results)} checks of {len(names)} examples passed")
    check(all(results), "an example failed a check")
    if names != wanted:
        raise Skip("all languages but C# pass: dotnet not found, and there is no micromamba to install it with")
