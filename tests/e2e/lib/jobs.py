"""Jobs of ordinary users under `holdfast run`, and helpers to restart the mount that they use."""
import os
import shutil
import signal

from cluster import Process, check, equal, wait_for

USER, OTHER_USER = 65534, 65533
# A job must outlast a restart of the daemon, which takes seconds in a sanitized build.
JOB_TTL_MS = 24000 if os.environ.get("HOLDFAST_TEST_SLOW") else 6000
JOB_SESSION_TTL_MS = JOB_TTL_MS + 5000  # The session includes the default grace period.


def as_user(uid, *argv):
    return ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", *map(str, argv)]


def public_copy(t, program, name):
    """Copy a program to where every user can run it.  The checkout may be closed to other users."""
    os.chmod(t.directory, 0o755)
    return shutil.copy(program, os.path.join(t.directory, name))


def install(source, program):
    """Replace the program by a rename, as a package manager does."""
    shutil.copy(source, program + ".new")
    os.rename(program + ".new", program)


def restarts(m):
    return int(m.read(".holdfast/status")["restarts"])


def replace_daemon(m, action):
    """Call action(), and wait until another daemon serves the mount."""
    before = restarts(m)
    action()
    wait_for("the next daemon", 60, lambda: restarts(m) > before)


def stop_daemon(m):
    """Stop only the daemon.  Its supervisor keeps running."""
    os.kill(m.daemon(), signal.SIGSTOP)


def wait_for_keepalives(c):
    """Wait until every job has renewed its session, which shows that it has reconnected."""
    def deadlines():
        with c.wait_leader().connect() as w:
            return w.session_deadlines(JOB_SESSION_TTL_MS)
    before = deadlines()
    check(before, "no job has a session")
    wait_for("all jobs to renew their sessions", 60,
             lambda: all(deadline > before[session] for session, deadline in deadlines().items()), 0.1)


class Queue:
    """A job that holds a lock, and jobs that wait for it.  Each waiter prints its fencing token."""

    def __init__(self, t, cli, m, uid, name, n_waiters):
        self.m, self.name = m, name
        self.done = os.path.join(t.directory, name + ".done")
        run = as_user(uid, cli, "run", "--ttl", f"{JOB_TTL_MS}ms", m.path(name), "--", "sh", "-c")
        self.holder = Process(t, name, [*run, f"echo started; until [ -e {self.done} ]; do sleep 0.1; done"])
        wait_for(f"the job on {name} to start", 60, lambda: "started" in self.holder.text())
        self.token = m.token(name)
        self.waiters = []
        for i in range(1, n_waiters + 1):
            self.waiters.append(Process(t, f"{name}-waiter{i}", [*run, "echo token=$HOLDFAST_TOKEN"]))
            wait_for(f"waiter {i} of {name}", 60, lambda: self.n_queued() == len(self.waiters))

    def n_queued(self):
        return int(self.m.read(self.name)["waiters"])

    def check_held(self):
        for p in (self.holder, *self.waiters):
            check(p.alive(), f"{p.name} exited with {p.popen.returncode}: {p.text()[-400:]}")
        equal((self.m.token(self.name), self.n_queued()), (self.token, len(self.waiters)),
              f"token and waiters of {self.name}")

    def finish(self):
        """Let all jobs run to their end, and check that they ran in the order of their requests."""
        open(self.done, "w").close()
        for p in (self.holder, *self.waiters):
            equal(p.wait(60), 0, f"exit status of {p.name}: {p.text()[-400:]}")
        tokens = [self.token, *(int(p.text().rsplit("token=", 1)[1]) for p in self.waiters)]
        equal(tokens, sorted(tokens), f"tokens of {self.name} in the order of the queue")
