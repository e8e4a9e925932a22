"""Names that are created and removed in quick succession end up as the last call left them."""
import os
import time

from blocking_calls import Call
from inotify import CREATE, DELETE, Inotify
from races import EXCL, RACE_S, WINDOW_S, attempt, racing, run_concurrently

# seconds: 8
OPTIONS = None
CLAIM_SECONDS = float(os.environ.get("HOLDFAST_TEST_CLAIM_SECONDS", RACE_S))


def test_inotify_reports_each_unlink_and_create_of_a_lease_once():
    for options in "", "dirwatch":
        with racing(options) as race, Inotify() as inotify:
            a, _ = race.hosts()
            a.close(a.open("job", EXCL))
            inotify.watch(a.path(""), CREATE | DELETE)
            for _ in range(200):
                a.unlink("job")
                a.close(a.open("job", EXCL))
            race.settle()
            time.sleep(WINDOW_S)
            while inotify.read():
                pass
            assert [mask for _, mask, name, _ in inotify.events if name == "job"] == [DELETE, CREATE] * 200


def test_holder_removes_a_link_while_the_other_name_is_looked_up():
    with racing("") as race:
        a, _ = race.hosts()
        a.write("job", b"data")
        a.flock("job")

        def link_and_remove(name):
            os.link(a.path("job"), a.path(name))
            a.unlink(name)

        run_concurrently(link_and_remove, lambda _: os.stat(a.path("job")))


def test_lockers_that_link_claim_files_leave_no_claim_behind():
    with racing("files,persist") as race:
        hosts = race.hosts()
        until = time.monotonic() + CLAIM_SECONDS
        holders, turns = [], []

        def work(number):
            host = hosts[number % 2]
            claim, lock = host.path(f"claim{number}"), host.path("lock")
            while time.monotonic() < until or not turns:
                os.close(os.open(claim, EXCL))
                result = attempt(os.link, claim, lock)
                assert result in ("ok", "EEXIST"), f"link returned {result}"
                if result == "ok":
                    holders.append(number)
                    assert os.stat(claim).st_nlink == 2 and holders == [number], f"the holders are {holders}"
                    turns.append(holders.pop())
                    os.unlink(lock)
                os.unlink(claim)
                assert not os.path.exists(claim), f"{claim} has stayed after {len(turns)} turns"

        for worker in [Call(work, number) for number in range(8)]:
            worker.join()
            worker.returned()
        assert not hosts[0].names() and not hosts[1].names()
