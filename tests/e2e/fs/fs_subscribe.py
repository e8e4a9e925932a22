"""An ordinary user's `holdfast events` distinguishes a slow cluster from a mount that denies the subscription."""
import contextlib
import os
import select
import shutil
import socket
import subprocess
import time

from mountlib import NOBODY, Mount, program
from wire import decode

OPTIONS = None
DELAY_S, LIMIT_S = 4, 120
SUBSCRIBED = 10  # Field of NodeFrame.


@contextlib.contextmanager
def events_of_ordinary_user(m):
    cli = shutil.copy(program("holdfast"), m.base)
    with subprocess.Popen([cli, "events", "--mount", m.dir, "--timeout", "10m"], user=NOBODY, group=NOBODY,
                          extra_groups=[], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as events:
        try:
            yield events
        finally:
            events.kill()


@contextlib.contextmanager
def intercepted_socket(m):
    """Replace the mount's socket.  Yield the replacement, and an ordinary user's connection to the original."""
    path = os.getxattr(m.dir, "user.holdfast.socket").decode()
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as mount:
        os.seteuid(NOBODY)
        try:
            mount.connect(path)
        finally:
            os.seteuid(0)
        os.unlink(path)
        listener.bind(path)
        os.chmod(path, 0o666)
        listener.listen()
        listener.settimeout(LIMIT_S)
        yield listener, mount


def forward_with_late_confirmation(client, mount):
    """Forward frames until the subscription is confirmed.  Withhold that confirmation for DELAY_S."""
    confirmation, due = None, time.monotonic() + LIMIT_S
    while (left := due - time.monotonic()) > 0:
        for source in select.select([client, mount], [], [], left)[0]:
            if not (header := source.recv(4, socket.MSG_WAITALL)):
                return
            body = source.recv(int.from_bytes(header, "little"), socket.MSG_WAITALL)
            if source is mount and SUBSCRIBED in decode(body):
                confirmation, due = header + body, time.monotonic() + DELAY_S
            else:
                (client if source is mount else mount).sendall(header + body)
    assert confirmation, "the mount did not confirm a subscription"
    client.sendall(confirmation)


def test_events_waits_for_a_slow_confirmation():
    with Mount("allow_other") as m, intercepted_socket(m) as (listener, mount), events_of_ordinary_user(m) as events:
        with listener.accept()[0] as client:
            forward_with_late_confirmation(client, mount)
            line = events.stdout.readline()
        assert "event=following" in line, line


def test_events_reports_a_denial_before_its_timeout():
    with Mount("allow_other") as m:
        os.chmod(m.dir, 0o744)  # The user can find the mount's socket, but cannot reach `.holdfast/events`.
        with events_of_ordinary_user(m) as events:
            output = events.communicate(timeout=LIMIT_S)[0]
            assert events.returncode == 77 and "requires read access" in output, (events.returncode, output)
