"""A PostgreSQL server on a socket in the test's directory, and psql clients for it."""
import glob
import os
import re
import signal
import subprocess

import programs
from cluster import Failed, Missing, Process, check, equal, wait_for

FENCING = os.path.join(programs.ROOT, "packaging", "postgresql", "fencing.sql")
USER = 65534  # PostgreSQL refuses to run as root.
DEBIAN = "/usr/lib/postgresql/*/bin"  # Debian has only the clients on PATH.
MARK = "-- end --"
PATIENCE_S = 60


class Server:
    """A PostgreSQL server, as a context manager.  The unprivileged role `owner` owns the database `app`."""

    def __init__(self, t, *settings):
        t.need_root()
        os.environ["PATH"] += "".join(":" + path for path in sorted(glob.glob(DEBIAN), reverse=True))
        if programs.why_without("postgres", "initdb", "psql", "pg_dump", package="postgresql"):
            raise Missing("postgresql", "interop")
        self.directory = os.path.join(t.directory, "postgres")
        os.mkdir(self.directory)
        os.chown(self.directory, USER, USER)
        above = t.directory
        while above != "/":  # Let the server's user traverse the path.
            if not os.stat(above).st_mode & 0o001:
                os.chmod(above, os.stat(above).st_mode | 0o011)
            above = os.path.dirname(above)
        data = os.path.join(self.directory, "data")
        self.as_user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "env", "-C", self.directory]
        # The data is temporary, so syncing is disabled.
        subprocess.run([*self.as_user, "initdb", "--no-sync", "--auth=trust", "--username=postgres", "--locale=C.UTF-8",
                        "--encoding=UTF8", "-D", data], check=True, timeout=PATIENCE_S, stdout=subprocess.DEVNULL)
        argv = [*self.as_user, "postgres", "-D", data, "-k", self.directory]
        for setting in ("listen_addresses=", "fsync=off", *settings):
            argv += ["-c", setting]
        self.process = Process(t, "postgres", argv)
        self.environment = {"PGHOST": self.directory, "PGUSER": "owner", "PGDATABASE": "app"}
        wait_for("PostgreSQL", PATIENCE_S, lambda: self.try_psql("SELECT 1", PGUSER="postgres", PGDATABASE="postgres")
                 .returncode == 0, 0.1)
        self.psql("CREATE ROLE owner LOGIN CREATEDB", PGUSER="postgres", PGDATABASE="postgres")
        self.psql("CREATE DATABASE app", PGDATABASE="postgres")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.expected = True
        self.process.signal(signal.SIGINT)  # With SIGTERM it would wait for its clients.
        self.process.popen.wait(PATIENCE_S)

    def env(self, **more):
        return {**os.environ, **self.environment, **more}

    def try_psql(self, *words, **env):
        """Run each statement in its own transaction.  If the first argument is an option, pass all as psql options."""
        argv = ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose"]
        for word in words:
            argv += [word] if words[0].startswith("-") else ["-c", word]
        return subprocess.run(argv, env=self.env(**env), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=PATIENCE_S, check=False)

    def psql(self, *words, **env):
        """Run psql, check that it succeeds and return its output."""
        done = self.try_psql(*words, **env)
        equal(done.returncode, 0, f"exit status of psql {words}: {done.stdout}{done.stderr}")
        return done.stdout.rstrip("\n")

    def install(self):
        self.psql("-f", FENCING)


def refused(text, code, *words):
    """Check for an error with this SQLSTATE and message."""
    found = re.search(r"^(?:psql:.*?: )?ERROR:  (\w{5}): ", text, re.M)
    equal(found and found[1], code, f"SQLSTATE of {text!r}")
    message = text.partition("\nCONTEXT:")[0]  # The rest has source text and line numbers.
    for word in words:
        check(word in message, f"the error does not say '{word}': {text}")


class Session:
    """One connection through a separate psql process.  `argv` is a command prefix."""

    def __init__(self, server, argv=(), options="", **env):
        self.server = server
        env = server.env(**env)
        if options:
            env["PGOPTIONS"] = options
        self.popen = subprocess.Popen([*argv, "psql", "-XqAt", "-v", "VERBOSITY=verbose"], env=env, text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      process_group=0)
        self.pid = int(self("SELECT pg_backend_pid()"))

    def send(self, sql):
        """Send a statement without waiting. get() returns the result."""
        self.popen.stdin.write(f"{sql};\n\\echo {MARK}\n")
        self.popen.stdin.flush()

    def get(self):
        lines = []
        for line in self.popen.stdout:
            if line.rstrip("\n").endswith(MARK):
                return "".join(lines).rstrip("\n")
            lines.append(line)
        raise Failed(f"psql ended: {''.join(lines)}")

    def __call__(self, sql):
        self.send(sql)
        return self.get()

    def ok(self, sql):
        """Run a statement and check that it succeeds."""
        text = self(sql)
        check("ERROR:" not in text, f"{sql}: {text}")
        return text

    def wait_blocked(self):
        """Wait until the statement blocks on another transaction's lock."""
        wait_for("a session to wait for a lock", PATIENCE_S, lambda: self.server.psql(
            f"SELECT wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = {self.pid}", PGUSER="postgres") == "t")

    def close(self):
        self.popen.stdin.close()
        return self.popen.wait(PATIENCE_S)
