#!/usr/bin/python3
"""packaging/postgresql/fencing.sql and `holdfast run --pgoptions`: PostgreSQL refuses what former holders write."""
# seconds: 25
# sanitized: no
import concurrent.futures
import itertools
import os
import signal
import subprocess

import seed
from cluster import check, equal, run_case, wait_for
from postgres import FENCING, PATIENCE_S, Server, Session, refused

OLDER, NO_TOKEN = "LK001", "LK002"  # Documented in packaging/postgresql/README.md.
LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
ODD = "Reports/night_2-é$"  # Neither PostgreSQL nor a shell may interpret these characters.


def token(number, lock="job"):
    return {"PGOPTIONS": f"-c holdfast.token_{lock}={number}"}


def holder(server, number):
    return Session(server, options=token(number)["PGOPTIONS"])


def rows(server, table="report"):
    return server.psql(f"SELECT string_agg(text, ',' ORDER BY id) FROM {table}")


def table(server, name="report", needs_token=True):
    server.psql(f"CREATE TABLE {name} (id serial, text text)",
                f"SELECT holdfast.fence('{name}', 'job', needs_token => {needs_token})")


def write(text, name="report"):
    return f"INSERT INTO {name} (text) VALUES ('{text}')"


def older_tokens_are_refused(server):
    """Older tokens are refused.  The table's owner decides whether a write without a token is allowed."""
    table(server)
    table(server, "notes", needs_token=False)
    server.psql(write("10"), **token(10))
    server.psql(write("12"), write("12"), **token(12))
    for statement in (write("11"), "UPDATE report SET text = '11'", "DELETE FROM report", "TRUNCATE report",
                      "COPY report (text) FROM PROGRAM 'echo 11'", write("11", "notes")):
        user = {"PGUSER": "postgres"} if "PROGRAM" in statement else {}
        refused(server.try_psql(statement, **token(11), **user).stderr, OLDER, '"job"', "11", "12")
    refused(server.try_psql(write("none")).stderr, NO_TOKEN, '"report"', '"job"', "--pgoptions")
    refused(server.try_psql(write("none"), **token(13, "other")).stderr, NO_TOKEN)
    server.psql(write("none", "notes"))
    equal((rows(server), rows(server, "notes")), ("10,12,12", "none"), "rows")
    server.psql("SELECT holdfast.unfence('report')", write("none"))
    server.psql("DROP TABLE report, notes")


def writers_need_no_new_privileges(server):
    """Fencing requires no additional privileges from writers."""
    table(server)
    server.psql("CREATE ROLE writer LOGIN", PGUSER="postgres")
    server.psql("GRANT INSERT ON report TO writer", "GRANT USAGE ON SEQUENCE report_id_seq TO writer")
    server.psql(write("20"), PGUSER="writer", **token(20))
    refused(server.try_psql(write("19"), PGUSER="writer", **token(19)).stderr, OLDER)
    refused(server.try_psql("SELECT holdfast.set_token('job', 30)", PGUSER="writer").stderr, "42501")
    server.psql("GRANT USAGE ON SCHEMA holdfast TO writer")
    script = ["SELECT holdfast.set_token('job', 30)", "SELECT holdfast.enter('job')", write("30")]
    equal(server.psql(*script, PGUSER="writer"), "\n30", "token that the program sets explicitly")
    refused(server.try_psql("SELECT holdfast.enter('job')", **token(29)).stderr, OLDER)
    refused(server.try_psql("SELECT holdfast.enter('job')").stderr, NO_TOKEN)
    refused(server.try_psql("SELECT holdfast.fence('report', 'other')", PGUSER="writer").stderr, "42501")
    refused(server.try_psql("SELECT holdfast.fence('report', '/locks/job')").stderr, "22023", "/locks/job")
    server.psql("REVOKE USAGE ON SCHEMA holdfast FROM writer", "DROP TABLE report")


def stale_transaction_cannot_commit(server):
    """An older holder's transaction cannot commit after the newest holder's, which does not wait for the older
    client."""
    table(server)
    server.psql(write("first"), **token(40))
    number = 40
    for level in LEVELS:
        old, reader = holder(server, number), holder(server, number)
        number += 1
        for session in (old, reader):
            session.ok(f"BEGIN ISOLATION LEVEL {level}")
            session.ok("SELECT * FROM report")
        old.ok(write("old"))
        new = holder(server, number)
        new.ok(f"BEGIN ISOLATION LEVEL {level}")
        new.ok(write(level))
        refused(reader(write("old")), OLDER)  # Before the new holder has committed.
        new.ok("COMMIT")
        refused(old("COMMIT"), OLDER)
        for session in (old, reader, new):
            equal(session.close(), 0, "exit status of psql")
    equal(rows(server), ",".join(("first", *LEVELS)), "rows")

    # A token is remembered even if its transaction rolls back.
    number += 1
    new = holder(server, number)
    new.ok("BEGIN")
    new.ok(write("never"))
    new.ok("ROLLBACK")
    refused(server.try_psql(write("old"), **token(number - 1)).stderr, OLDER)
    # Rolling back to a savepoint discards the commit-time check, and the next write schedules it again.
    new.ok("BEGIN")
    new.ok("SAVEPOINT a")
    new.ok(write("never"))
    new.ok("ROLLBACK TO a")
    new.ok(write("never"))
    server.psql("SELECT holdfast.enter('job')", **token(number + 1))
    refused(new("COMMIT"), OLDER)
    new.close()
    equal(rows(server), ",".join(("first", *LEVELS)), "rows")

    # A pending commit-time check blocks other changes, unless it is run early.
    number += 1
    change = "TRUNCATE report; ALTER TABLE report ADD more text; CREATE INDEX ON report (more); DROP TABLE report"
    refused(server.try_psql(f"{write('last')}; {change}", **token(number)).stderr, "55006", "pending trigger events")
    server.psql(f"{write('last')}; SET CONSTRAINTS ALL IMMEDIATE; {change}", **token(number))


def connections_of_one_holder_do_not_block(server):
    """Connections of one holder don't wait for each other, even where one of them waits for the other to commit."""
    table(server)
    for level in LEVELS:
        number = 50 + LEVELS.index(level)
        outer, inner = holder(server, number), holder(server, number)
        for session in (outer, inner):
            session.ok(f"BEGIN ISOLATION LEVEL {level}")
            session.ok(write("one"))
        for session in (inner, outer):
            session.ok("COMMIT")
            session.close()
    equal(rows(server), ",".join(["one"] * 2 * len(LEVELS)), "rows")

    # A new holder waits for one that is about to commit.
    old, new = holder(server, 52), holder(server, 53)
    old.ok("BEGIN")
    old.ok(write("old"))
    old.ok("SET CONSTRAINTS ALL IMMEDIATE")
    new.send(write("new"))
    new.wait_blocked()
    old.ok("COMMIT")
    equal(new.get(), "", "the new holder's write")
    old.close()
    new.close()
    check(rows(server).endswith(",old,new"), rows(server))

    # The new holder then sees everything that the former holder wrote.
    for number, level in enumerate(LEVELS, 54):
        old, new = holder(server, number - 1), holder(server, number)
        old.ok("BEGIN")
        old.ok(write(level))
        old.ok("SET CONSTRAINTS ALL IMMEDIATE")
        new.send("SELECT holdfast.enter('job')")
        new.wait_blocked()
        old.ok("COMMIT")
        equal(new.get(), str(number), "the new holder's token")
        new.ok(f"BEGIN ISOLATION LEVEL {level}")
        equal(new(f"SELECT count(*) FROM report WHERE text = '{level}'"), "1", f"what it finds at {level}")
        old.close()
        new.close()
    server.psql("DROP TABLE report")


def partitions_are_fenced(server):
    """Partitions are fenced too, including those that are written directly or added later."""
    server.psql("CREATE TABLE report (id serial, text text) PARTITION BY LIST (text)",
                "CREATE TABLE report_a PARTITION OF report FOR VALUES IN ('a')",
                "SELECT holdfast.fence('report', 'job')",
                "CREATE TABLE report_b PARTITION OF report FOR VALUES IN ('b')")
    server.psql(write("a"), write("b"), write("b", "report_b"), **token(60))
    for name in ("report", "report_a"):
        refused(server.try_psql(write("a", name), **token(59)).stderr, OLDER)
    refused(server.try_psql("DELETE FROM report_b", **token(59)).stderr, OLDER)
    refused(server.try_psql("DELETE FROM report_b").stderr, NO_TOKEN)
    many = "INSERT INTO report (text) SELECT chr(97 + i % 2) FROM generate_series(1, 100000) AS i"
    server.psql(many, "UPDATE report SET id = -id", "DELETE FROM report", **token(61))
    refused(server.try_psql(many, **token(60)).stderr, OLDER)
    equal(rows(server), "", "rows")

    # A lock for each.
    server.psql("SELECT holdfast.unfence('report')",
                *(f"SELECT holdfast.fence('report_{name}', 'part/{name}')" for name in "ab"))
    server.psql(write("a"), write("a", "report_a"), **token(60, "part$2fa"))
    for statement in (write("b"), write("b", "report_b"), "UPDATE report SET text = 'b'"):
        refused(server.try_psql(statement, **token(60, "part$2fa")).stderr, NO_TOKEN, '"part/b"')
    equal(rows(server), "a,a", "rows")
    server.psql("DROP TABLE report")


def related_tables_share_a_fence(server):
    """A new holder fences off the former one immediately, whichever table of a family either of them names."""
    families = [
        ("CREATE TABLE report (id serial, text text)", "CREATE TABLE middle () INHERITS (report)",
         "CREATE TABLE child () INHERITS (middle)", "SELECT holdfast.fence('report', 'family')"),
        ("CREATE TABLE report (id serial, text text) PARTITION BY LIST (text)",
         "SELECT holdfast.fence('report', 'family')", "CREATE TABLE child PARTITION OF report DEFAULT"),
        ("CREATE TABLE report (id serial, text text) PARTITION BY LIST (text)",
         "CREATE TABLE child PARTITION OF report DEFAULT", "SELECT holdfast.fence('child', 'family')"),
    ]
    number = 1
    for statements in families:
        server.psql(*statements)
        server.psql(write("first", "child"), **token(number, "family"))
        for old_name, new_name in itertools.product(("report", "child"), repeat=2):
            old, new = (Session(server, options=token(n, "family")["PGOPTIONS"]) for n in (number, number + 1))
            number += 1
            old.ok("BEGIN")
            old.ok(f"UPDATE {old_name} SET text = 'old'")
            new.ok("BEGIN")
            new.ok(write("new", new_name))
            refused(old("COMMIT"), OLDER)
            new.ok("ROLLBACK")
            old.close()
            new.close()
        equal(rows(server), "first", "rows")
        server.psql("DROP TABLE report CASCADE")

    server.psql(*families[0], "CREATE TABLE later () INHERITS (child)")
    refused(server.try_psql("DELETE FROM report", **token(number, "family")).stderr, "LK003", "later", "holdfast.fence")
    server.psql("SELECT holdfast.fence('report', 'family')", "DELETE FROM report", **token(number, "family"))
    refused(server.try_psql(write("none", "later")).stderr, NO_TOKEN)
    server.psql("SELECT holdfast.unfence('report')", write("none", "later"), "DROP TABLE report CASCADE")


def dump_preserves_tokens(server):
    """A dump copies the fences and their highest tokens to another database."""
    table(server)
    server.psql(write("70"), **token(70))
    server.psql("CREATE DATABASE copy")
    subprocess.run("pg_dump | psql -XqAt -v ON_ERROR_STOP=1 -d copy >/dev/null", shell=True, check=True,
                   timeout=PATIENCE_S, env=server.env())
    refused(server.try_psql(write("69"), PGDATABASE="copy", **token(69)).stderr, OLDER)
    # From one database to the other, under the lock or not.
    pipe = "pg_dump --data-only --table report | psql -XqAt -v ON_ERROR_STOP=1 -v VERBOSITY=verbose -d copy"
    for number, code in ((69, OLDER), (71, None)):
        done = subprocess.run(pipe, shell=True, env=server.env(**token(number)), capture_output=True, text=True,
                              timeout=PATIENCE_S, check=False)
        if code:
            refused(done.stderr, code)
        else:
            equal((done.returncode, done.stderr), (0, ""), pipe)
    equal(server.psql("SELECT count(*) FROM report", PGDATABASE="copy"), "2", "rows of the copy")
    # A read-only role can also dump the database.
    server.psql("CREATE ROLE reader LOGIN", PGUSER="postgres")
    server.psql("GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader", "GRANT USAGE ON SCHEMA holdfast TO reader",
                "GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO reader")
    subprocess.run("pg_dump >/dev/null", shell=True, check=True, timeout=PATIENCE_S, env=server.env(PGUSER="reader"))
    # Fence a single table in a database that has no record of its lock.
    server.psql("DROP SCHEMA holdfast CASCADE", "DROP TABLE report", PGDATABASE="copy")
    server.psql("-f", FENCING, PGDATABASE="copy")
    subprocess.run("pg_dump --table report | psql -XqAt -v ON_ERROR_STOP=1 -d copy >/dev/null", shell=True, check=True,
                   timeout=PATIENCE_S, env=server.env())
    for statement in (write("71"), "SELECT holdfast.enter('job')"):
        refused(server.try_psql(statement, PGDATABASE="copy", **token(71)).stderr, "42704", "holdfast.fence(", "'job')")
    server.psql("SELECT holdfast.fence('report', 'job')", write("71"), PGDATABASE="copy", **token(71))
    server.psql("DROP DATABASE copy", "DROP TABLE report")


def commits_follow_token_order(server):
    """With many concurrent holders, no transaction commits after that of a later holder."""
    table(server)
    newest = [100]
    committed_tokens = set()

    def work(worker):
        choose = seed.rng(f"order {worker}")
        rounds = 0
        # Scheduling decides which transactions commit, so continue until enough holders have committed.
        while rounds < 25 or len(committed_tokens) <= 10:
            rounds += 1
            check(rounds <= 1000, f"only these tokens were committed: {committed_tokens}")
            newest[0] += choose.random() < 0.5
            number = newest[0] - choose.randrange(2)
            session = holder(server, number)
            for sql in ("BEGIN ISOLATION LEVEL " + choose.choice(LEVELS), write("x"), write("x"), "COMMIT"):
                text = session(sql)
                if "ERROR:" in text:
                    refused(text, OLDER)
                    break
            else:
                committed_tokens.add(number)
            session.close()

    server.psql("ALTER TABLE report ADD token bigint DEFAULT current_setting('holdfast.token_job', true)::bigint")
    with concurrent.futures.ThreadPoolExecutor(4) as workers:
        list(workers.map(work, range(4)))
    committed = "SELECT token, pg_xact_commit_timestamp(xmin) AS at FROM report"
    equal(server.psql(f"SELECT * FROM ({committed}) a JOIN ({committed}) b ON a.token < b.token AND a.at > b.at"), "",
          "what was committed after a later holder's")
    equal(int(server.psql("SELECT count(DISTINCT token) FROM report")), len(committed_tokens), "committed tokens")
    server.psql("DROP TABLE report")


def frozen_holder_is_fenced(t, server, cluster):
    """A holder is frozen with an open transaction, and resumes after another host has acquired the lock."""
    a, b = cluster.mount("a"), cluster.mount("b")
    run = [t.program("holdfast"), "run", "--pgoptions"]
    table(server)
    old = Session(server, [*run, "--ttl", "10m", "--grace", "1h", a.path("job"), "--", "env", "--ignore-signal=TERM"])
    old.ok(write("before"))
    old.ok("BEGIN")
    old.ok(write("old"))
    os.killpg(old.popen.pid, signal.SIGSTOP)  # `run` and psql.
    cluster.cli("break", "--now", "job", "--token", a.token("job"))  # At an expiry, the guard would kill psql first.
    new = [*run, "--ttl", "10m", b.path("job"), "--", "psql", "-XqAt", "-c", write("new")]
    subprocess.run(new, env=server.env(), check=True, timeout=PATIENCE_S)
    old.send("COMMIT")
    os.killpg(old.popen.pid, signal.SIGCONT)
    refused(old.get(), OLDER, '"job"')
    refused(old(write("old")), OLDER)
    equal(old.close(), 79, "exit status of the run that lost its lock")
    equal(rows(server), "before,new", "rows")
    server.psql("DROP TABLE report")


PSYCOPG = """
import sys
import psycopg2

connection = psycopg2.connect("")
cursor = connection.cursor()
cursor.execute("SHOW jit")
assert cursor.fetchone() == ("off",)
for lock in sys.argv[1:]:
    cursor.execute("SELECT holdfast.enter(%s)", (lock,))
    print(*cursor.fetchone())
    cursor.execute("SELECT holdfast.set_token(%s, 1)", (lock,))
    try:
        cursor.execute("SELECT holdfast.enter(%s)", (lock,))
    except psycopg2.Error as e:
        print(e.pgcode)
    connection.rollback()
"""


def each_lock_passes_its_token(t, server, cluster):
    """Each lock has its own token, existing PGOPTIONS are kept, and a nested run adds to them."""
    mount = cluster.mounts["a"]
    locks = [ODD, "long" * 60, "job"]
    os.mkdir(mount.path("Reports"))
    server.psql("CREATE TABLE report (text text)", *(f"SELECT holdfast.fence('report', '{lock}')" for lock in locks))
    run = [t.program("holdfast"), "run", "--pgoptions"]
    paths = [mount.path(lock) for lock in locks]
    argv = [*run, *paths[:2], "--", *run, paths[2], "--", "/usr/bin/python3", "-c", PSYCOPG, *locks]
    done = subprocess.run(argv, env=server.env(PGOPTIONS="-c jit=off"), capture_output=True, text=True,
                          timeout=PATIENCE_S, check=False)
    lines = done.stdout.split()
    equal((done.returncode, lines[1::2]), (0, [OLDER] * 3), f"what a program finds: {done.stdout}{done.stderr}")
    first, second, third = map(int, lines[::2])
    check(first + 1 == second < third, f"tokens: {lines}")
    server.psql("DROP TABLE report")


def tree_token_covers_locks_inside(t, server, cluster):
    """A tree lock's holder may write under any lock in the tree, until another owner has acquired that lock."""
    wait_for("the level of tree locks", PATIENCE_S, lambda: cluster.cli_json("status")["level"] >= 3, 0.1)
    mount = cluster.mounts["a"]
    os.makedirs(mount.path("deploy/web"))

    def run(*words):
        argv = [t.program("holdfast"), "run", "--pgoptions", *words, "--", "sh", "-c",
                f'echo $HOLDFAST_TOKEN; exec psql -XqAt -v VERBOSITY=verbose -c "{write("x")}"']
        return subprocess.run(argv, env=server.env(), capture_output=True, text=True, timeout=PATIENCE_S, check=False)

    for lock in ("deploy/", "deploy/.holdfast", "deploy/web/", "deploy/web/job"):
        server.psql("CREATE TABLE report (id serial, text text)", f"SELECT holdfast.fence('report', '{lock}')")
        done = run("--tree", mount.path("deploy"))
        equal((done.returncode, done.stderr), (0, ""), f"a write under {lock} by the holder of deploy/")
        old = done.stdout.strip()
        tree = {"PGOPTIONS": f"-c holdfast.token_deploy$2f$2eholdfast={old}"}
        equal(server.psql(f"SELECT holdfast.enter('{lock}')", **tree), old, "its token")
        if lock.endswith("job"):
            equal(run(mount.path(lock)).stderr, "", "a write under the lock itself")
        else:
            refused(run(mount.path("deploy/web/job")).stderr, NO_TOKEN, f'"{lock}"')
            equal(run("--tree", mount.path("deploy")).stderr, "", "a write of the next holder")
        refused(server.try_psql(write("old"), **tree).stderr, OLDER, f'"{lock}"')
        refused(server.try_psql(f"SELECT holdfast.set_token('deploy/', {old})", write("old")).stderr, OLDER)
        server.psql("DROP TABLE report")
    refused(server.try_psql("SELECT holdfast.enter('/')").stderr, NO_TOKEN)


def pool_passes_the_granted_token(t, server, cluster):
    """With a pool, the program receives the token of the lock that was granted."""
    mount = cluster.mounts["a"]
    server.psql(*(f"CREATE TABLE {name} (text text)" for name in "ab"),
                *(f"SELECT holdfast.fence('{name}', 'pool-{name}')" for name in "ab"))
    run = [t.program("holdfast"), "run", "--pgoptions", "--any", mount.path("pool-a"), mount.path("pool-b"), "--"]
    script = 'psql -XqAt -v VERBOSITY=verbose -c "INSERT INTO $1 VALUES (1)"'
    nested = [*run, *run]  # The inner one finds the first lock taken.
    for argv, name, code in ((run, "a", None), (run, "b", NO_TOKEN), (nested, "b", None)):
        done = subprocess.run([*argv, "sh", "-c", script, "sh", name], env=server.env(), capture_output=True, text=True,
                              timeout=PATIENCE_S, check=False)
        if code:
            refused(done.stderr, code, f'"pool-{name}"')
        else:
            equal((done.returncode, done.stderr), (0, ""), f"a write to {name}")
    server.psql("DROP TABLE a, b")


def invalid_options_fail_before_locking(t, cluster):
    """Invalid options are reported before any lock is acquired."""
    mount = cluster.mounts["a"]
    for words, says in ((["--shared", mount.path("job")], "exclusive"), (["-n", "2", mount.path("job")], "exclusive"),
                        ([mount.path("É" * 120 + str(i)) for i in range(14)], "9000")):
        done = subprocess.run([t.program("holdfast"), "run", "--pgoptions", *words, "--", "true"], capture_output=True,
                              text=True, timeout=PATIENCE_S, check=False)
        equal(done.returncode, 2, f"exit status: {done.stderr}")
        check(says in done.stderr, done.stderr)


def main(t):
    t.need_fuse()
    t.protects = True
    cluster = t.cluster(1)
    for node in cluster.nodes.values():
        node.start()
    with Server(t, "track_commit_timestamp=on") as server:
        server.install()
        server.install()
        for part in (older_tokens_are_refused, writers_need_no_new_privileges, stale_transaction_cannot_commit,
                     connections_of_one_holder_do_not_block, partitions_are_fenced, related_tables_share_a_fence,
                     dump_preserves_tokens, commits_follow_token_order):
            part(server)
        cluster.wait_leader()
        frozen_holder_is_fenced(t, server, cluster)
        each_lock_passes_its_token(t, server, cluster)
        tree_token_covers_locks_inside(t, server, cluster)
        pool_passes_the_granted_token(t, server, cluster)
        invalid_options_fail_before_locking(t, cluster)

        table(server)
        server.psql("DROP SCHEMA holdfast CASCADE", write("free"))
        equal(rows(server), "free", "rows when it is removed")


if __name__ == "__main__":
    run_case(main)
