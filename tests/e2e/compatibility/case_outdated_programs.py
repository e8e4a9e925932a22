#!/usr/bin/python3
"""Programs older than 1.0.0 are refused with their version and a remedy, and `status --check` names their hosts.

The old programs are imitated.  tests/interop/case_older_release.py has the same checks with the real ones."""
# seconds: 3
import contextlib
import socket
import threading

import outdated
from cluster import check, equal, run_case
from wire import field

AGENTS = {"web1": "mount.holdfast/0.9.0", "web2": "holdfast/0.4.0", "gw1": "holdfast-gateway/0.1.0"}


def expect_words(text, *words):
    check(all(word in text for word in words), f"{words} are not all in: {text}")


def status_names_each_refused_host(c):
    c.cli("status", "--check")
    follower, other = c.followers()
    for host, agent in AGENTS.items():
        failure = outdated.refusal(follower, agent, host)
        equal(failure.code, "VERSION", f"the failure for {agent}")
        expect_words(failure.text, agent, "Holdfast 1.0.0", "stop all")
    outdated.refusal(other, AGENTS["web1"], "web1")
    done = c.cli("status", "--check", "--timeout", "60s", ok=False)
    equal(done.returncode, 1, "the exit status of the check")
    lines = done.stdout.splitlines()
    equal(len(lines), len(AGENTS), f"the number of problems in {lines}")
    for host, agent in AGENTS.items():
        expect_words(next(line for line in lines if f" {host}," in line), agent, "Holdfast 1.0.0")
    expect_words(c.cli("status").stdout, "warning", "web2")
    c.cli("acquire", "current")


def names_stay_text(c):
    outdated.refusal(c.wait_leader(), "a\x1b[2J" + "é" * 100, "b\nc" + "é" * 100)
    problems = c.cli_json("status")["problems"]
    equal([p["problem"] for p in problems], ["outdated"] * (len(AGENTS) + 1), "the types of the problems")
    check(all(p["text"].isprintable() for p in problems), f"a problem has control characters: {problems}")


def cli_refuses_an_old_node(c):
    def serve():
        with contextlib.suppress(OSError):
            while True:
                peer, _ = server.accept()
                peers.append(peer)
                # A NodeHello of the leader 1: version, version_min, agent, node_id and leader_id.
                peer.sendall(outdated.frame(field(2, field(1, 1) + field(2, 1) + field(3, "holdfastd/0.9.0") +
                                                  field(4, 1) + field(5, 1))))

    peers = []
    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        done = c.cli("acquire", "job", "--timeout", "60s", cluster=f"127.0.0.1:{server.getsockname()[1]}", ok=False)
    check(done.returncode != 0, "the CLI reports a lock from an old node")
    expect_words(done.stderr, "holdfastd/0.9.0", "Holdfast 1.0.0", "stop all")


def main(t):
    c = t.cluster(3).start()
    c.wait_digests_equal()
    status_names_each_refused_host(c)
    names_stay_text(c)
    cli_refuses_an_old_node(c)


if __name__ == "__main__":
    run_case(main)
