"""`holdfast run` reports a loss whose event it has missed, and no expiry that follows its command's exit."""
import itertools
import subprocess

from cluster import wait_for
from mountlib import is_running, program
from races import GATED_HOST, check_all, racing

# seconds: 10
OPTIONS = None


def start(race, name, *options):
    """Start a command behind the gate.  Return when the command runs and its host is partitioned."""
    run = subprocess.Popen(["unshare", "--uts", "sh", "-c", f'hostname {GATED_HOST} && exec "$@"', "sh",
                            program("holdfast"), "run", "--cluster", race.mounts[0].source, *options, name, "--",
                            "sh", "-c", "echo $$; exec cat"],
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    pid = int(run.stdout.readline())
    race.gate.partition()
    return run, pid


def end_command(run, pid):
    run.stdin.close()
    wait_for(lambda: not is_running(pid))


def test_status_is_79_if_and_only_if_the_lock_was_broken_during_a_partition():
    def check(options, is_broken):
        _, host = race.hosts()
        run, pid = start(race, host.lock_name("job"), "--ttl", "10m", *options.split())
        if is_broken:
            race.break_lock(host, "job")
        end_command(run, pid)
        race.gate.reconnect()
        assert run.wait(60) == (79 if is_broken else 0), f"{run.returncode}: {run.stderr.read()}"

    with racing() as race:
        check_all(check, itertools.product(("", "--shared", "--at-least 1h", "--at-least 100ms"), (False, True)))


def test_missed_break_is_confirmed_when_the_job_has_exited():
    def check(options, exits_first):
        _, host = race.hosts()
        name = host.lock_name("job")
        run, pid = start(race, name, "--ttl", "10m", *options.split())
        with race.client() as client:
            client.open_session()
            (token,) = client.tokens(name)
            assert client.command("break", [name], f8=token)["code"] == "ok"
            assert client.tokens(name) not in ([], [token]), "the lock does not wait for its holder"
        if exits_first:
            end_command(run, pid)
        race.gate.reconnect()
        assert run.wait(60) == 79, run.stderr.read()
        subprocess.run(["flock", "--nonblock", host.path("job"), "true"], check=True, timeout=60)

    with racing() as race:
        check_all(check, itertools.product(("", "--at-least 1h"), (False, True)))


def test_lost_response_to_the_release_is_no_loss():
    with racing() as race:
        _, host = race.hosts()
        run, pid = start(race, host.lock_name("job"), "--ttl", "10m")
        race.gate.reconnect()
        race.gate.close()
        end_command(run, pid)
        wait_for(lambda: race.gate.withheld)
        race.gate.partition()
        host.flock("job")
        race.gate.reconnect()
        assert run.wait(60) == 0, run.stderr.read()


def test_expiry_after_the_exit_of_the_command_is_no_loss():
    with racing() as race:
        _, host = race.hosts()
        run, pid = start(race, host.lock_name("job"), "--ttl", "4s", "--grace", "1s")
        end_command(run, pid)
        subprocess.run(["flock", host.path("job"), "true"], check=True, timeout=60)
        race.gate.reconnect()
        assert run.wait(60) == 0, run.stderr.read()
