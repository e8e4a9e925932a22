#!/usr/bin/python3
"""A holder changes its note over HTTP, and events carry the notes that all users may read."""
# seconds: 5
import os

from cluster import equal, run_case, wait_for
from gateway import PATIENT, Events, Gateway, read_answer


def note_of(g, name):
    return g.get(f"/locks/{name}").json["note"]


def watch(g, name):
    events = Events(g, f"/locks/{name}/events")
    events.until("state")
    return events


def notes_until_the_release(events):
    seen = []
    while (event := events.next())[0] != "ended":
        if "note" in event[1]:
            seen.append((event[0], event[1]["note"]))
    return seen


def renewal_keeps_replaces_or_clears_the_note(g):
    events = watch(g, "leader")
    token = g.acquire("leader", "a", note="starting").json["token"]
    for sent, stored in (None, "starting"), ('"é"\n', '"é"\n'), ('"é"\n', '"é"\n'), ("", ""), ("ready", "ready"):
        response = g.renew("leader", "a", token=token, note=sent).json
        equal((response["token"], response.get("note"), note_of(g, "leader")), (token, sent, stored), f"note {sent!r}")
    for note in "", "foreign":
        equal(g.renew("leader", "b", token=token, note=note).status, 409, "another owner")
        equal(g.renew("leader", "a", token=token - 1, note=note).status, 409, "an older token")
    g.release("leader", "a")
    equal(notes_until_the_release(events),
          [("granted", "starting"), ("noted", '"é"\n'), ("noted", ""), ("noted", "ready")], "the events")


def repeated_acquire_replaces_the_note(g):
    g.acquire("again", "a", mode="shared", note="first")
    for more, stored in ({"mode": "shared", "note": "second"}, "second"), ({"note": "up"}, "up"), ({}, "up"):
        equal((g.acquire("again", "a", **more).status, note_of(g, "again")), (200, stored), f"acquire with {more}")
    for route in "acquire-any", "acquire-all":
        g.post(route, {"lock_ids": ["other", "again"], "owner_id": "a", "ttl": 600, "note": route})
        equal(note_of(g, "again"), route, "the note")


def upgrade_that_waits_stores_its_note(g):
    for owner in "ab":
        g.acquire("upgrade", owner, mode="shared", note="reading")
    with g.send_acquire("upgrade", "a", wait=600, note="writing") as waiter:
        wait_for("the upgrade to wait", 60, lambda: g.get("/locks/upgrade").json["waiters"])
        g.release("upgrade", "b")
        equal((read_answer(waiter).status, note_of(g, "upgrade")), (200, "writing"), "the upgrade")


def events_omit_private_notes(g, mount):
    os.mkdir(mount.path("private"), 0o700)
    for name, mode, shown in ("open", 0o644, "text"), ("closed", 0o600, ""), ("private/open", 0o644, ""):
        events = watch(g, name)
        fd = os.open(mount.path(name), os.O_CREAT | os.O_EXCL | os.O_WRONLY, mode)
        os.write(fd, b"text")
        os.close(fd)
        os.unlink(mount.path(name))
        equal(notes_until_the_release(events), [("granted", ""), ("noted", shown)], name)


def main(t):
    t.need_fuse()
    os.umask(0o022)
    c = t.cluster(1).start()
    g = Gateway(c, options=PATIENT).wait_ready()
    renewal_keeps_replaces_or_clears_the_note(g)
    repeated_acquire_replaces_the_note(g)
    upgrade_that_waits_stores_its_note(g)
    events_omit_private_notes(g, c.mount("a"))


run_case(main)
