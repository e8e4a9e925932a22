#!/usr/bin/python3
"""Run the examples of the fencing guide and of the PostgreSQL README: each resource rejects a former holder."""
# seconds: 10
# sanitized: no
import os
import re
import shlex
import sqlite3
import subprocess

import pages
from cluster import check, equal, run_case, wait_for
from postgres import FENCING, PATIENCE_S, Server, refused
from programs import ROOT

TOKEN = "1797637602779192"  # On the page.
OLDER = str(int(TOKEN) - 1)
NEWER = str(int(TOKEN) + 1)
WORK = "#!/bin/sh\nexec psql -v ON_ERROR_STOP=1 -c \"INSERT INTO report (text) VALUES ('work')\"\n"
OPTIONS = """#!/usr/bin/python3
import os
import psycopg2 as psycopg
{connect}
cursor = connection.cursor()
cursor.execute("SELECT current_setting('search_path'), holdfast.enter('reports/nightly')")
print(*cursor.fetchone())
connection.commit()
"""
# Runs the example, and then repeats its transaction with the first lock after a second holder has written.
LIBRARY = """
{example}
former = lock
{example}
lock = former
try:
{transaction}
except psycopg2.Error as error:
    print(error.pgcode)
try:
    db.cursor().execute("UPDATE report SET text = 'no token'")
except psycopg2.Error as error:
    print(error.pgcode)
"""


class Page:
    def __init__(self):
        self.texts = {}
        for path in ("docs/guides/fencing.md", "packaging/postgresql/README.md"):
            with open(os.path.join(ROOT, path)) as f:
                parts = re.split(r"^##+ (.*)\n", f.read(), flags=re.M)
            self.texts.update(zip(parts[1::2], parts[2::2]))

    def blocks(self, heading, kind):
        found = [block.text for block in pages.blocks(heading, self.texts[heading]) if block.kind == kind]
        check(found, f"no {kind} block below the heading '{heading}'")
        return found


def put(path, text):
    with open(path, "w") as f:
        f.write(text)
    os.chmod(path, 0o755)


class Shell:
    """Runs the page's examples, with a mount for /locks and a directory for /srv."""

    def __init__(self, t, mount, env):
        self.directory = os.path.join(t.directory, "home")
        os.makedirs(os.path.join(self.directory, "srv"))
        self.places = {"/locks/": mount.dir + "/", "/srv/": self.directory + "/srv/",
                       "/usr/share/doc/holdfast/examples/": os.path.dirname(FENCING) + "/"}
        self.env = dict(env, PATH=f"{os.path.dirname(t.program('holdfast'))}:{os.environ['PATH']}")

    def __call__(self, text, stdin="", **env):
        for place, here in self.places.items():
            text = text.replace(place, here)
        done = subprocess.run(["bash", "-ec", text], cwd=self.directory, env={**self.env, **env}, input=stdin,
                              text=True, capture_output=True, timeout=PATIENCE_S, check=False)
        equal(done.returncode, 0, f"exit status of {text}{done.stdout}{done.stderr}")
        return done.stdout


def postgresql_rejects_a_former_holder(page, server, shell):
    server.psql("CREATE TABLE report (id serial, text text)")
    install, run = page.blocks("PostgreSQL", "sh")
    shell(install)
    put(os.path.join(shell.directory, "work"), WORK)
    shell(run)
    refused(server.try_psql("DELETE FROM report").stderr, "LK002")
    [run_tree], [fence_tree] = (page.blocks("Tree locks and pools", kind) for kind in ("sh", "sql"))
    shell(run_tree)
    server.psql(fence_tree)
    shell(run_tree)
    server.psql("SELECT holdfast.fence('report', 'reports/nightly')", 'DROP SEQUENCE holdfast."reports/.holdfast"')
    [by_hand], [read] = page.blocks("Connections without a token", "sh"), page.blocks("Read before writing", "sql")
    highest = re.search(r"\d{16}", shell(by_hand, stdin=read))[0]
    [connect] = page.blocks("Other drivers", "python")
    put(os.path.join(shell.directory, "work"), OPTIONS.format(connect=connect))
    path, highest = shell(run).split()
    equal(path, "app", "the option of the program itself")
    [by_itself] = page.blocks("Poolers", "sql")
    refused(server.try_psql(by_itself.replace(TOKEN, str(int(highest) - 1))).stderr, "LK001")
    server.psql(by_itself.replace(TOKEN, highest))
    server.psql(*page.blocks("Connections without a token", "sql"), "UPDATE report SET text = 'by hand'")
    # Run the inline statements at the end of the page, in order.
    for statement in re.findall("`((?:SELECT|DROP) .*?)`", page.texts["Maintenance"]):
        if "last_value" in statement:
            equal(server.psql(statement), f"reports/nightly|{highest}", statement)
        else:
            server.psql(statement)
    equal(server.psql("SELECT (SELECT count(*) FROM pg_trigger), to_regnamespace('holdfast')"), "0|",
          "triggers and the schema, when they are removed")
    server.psql("DROP TABLE report")


def library_fences_as_an_ordinary_role(page, server, shell):
    [grants], [example] = (page.blocks("Fencing from a library", kind) for kind in ("sql", "python"))
    schema_grant, table_grant = grants.splitlines()
    server.psql("CREATE ROLE shop LOGIN", PGUSER="postgres")
    server.psql("CREATE TABLE report (id integer, text text)", "INSERT INTO report VALUES (1, 'old')", table_grant)
    shell(page.blocks("PostgreSQL", "sh")[0])
    python = f"PYTHONPATH={shlex.quote(f'{ROOT}/tools/clients/python')} holdfast dev -- /usr/bin/python3 -"
    check("InsufficientPrivilege" in shell(f"! {python} 2>&1", stdin=example), "no privilege error without the GRANT")
    server.psql(schema_grant)
    transaction = example.partition("as lock:\n")[2].replace("'new'", "'stale'")
    equal(shell(python, stdin=LIBRARY.format(example=example, transaction=transaction)).split(), ["LK001", "LK002"],
          "the errors of a former holder and of the connection's next user")
    equal(server.psql("SELECT text FROM report"), "new", "the row")
    server.psql("DROP TABLE report", "DROP SCHEMA holdfast CASCADE")


def any_database(page, execute, same=1):
    """`execute` runs a statement and returns the number of changed rows.  `same` is its result for a no-op update."""
    update, tables, transaction = page.blocks("Other SQL databases", "sql")

    def run(text, token):
        text = re.sub("--.*", "", text).replace(TOKEN, token)
        return [execute(statement) for statement in text.split(";") if statement.strip()]

    execute("CREATE TABLE report (id integer, text text, token bigint)")
    execute("INSERT INTO report VALUES (1, 'old', 0)")
    run(tables, TOKEN)
    for token, first, changed in ((TOKEN, 1, 1), (TOKEN, same, 1), (OLDER, 0, 0), (NEWER, 1, 1), (TOKEN, 0, 0)):
        equal(run(update, token), [first], f"rows that {update} changes")
        equal(run(transaction, token)[1], changed, f"rows that the UPDATE of {transaction} changes")


def sqlite_execute():
    connection = sqlite3.connect(":memory:", isolation_level=None)
    return lambda statement: connection.execute(statement).rowcount


def mysql_execute():
    """Execute in SQLite, but count only rows whose values change, as MySQL and MariaDB do."""
    connection = sqlite3.connect(":memory:", isolation_level=None)

    def rows():
        names = [name for name, in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return {(name, *row) for name in names for row in connection.execute(f"SELECT rowid, * FROM {name}")}

    def execute(statement):
        before = rows()
        connection.execute(statement)
        return len(rows() - before)
    return execute


def postgresql_execute(server):
    def execute(statement):
        """Run a statement in its own transaction. psql prints the row count after the command's name."""
        if statement.strip() in ("BEGIN", "COMMIT"):
            return 0
        done = subprocess.run(["psql", "-XAt", "-v", "ON_ERROR_STOP=1", "-c", statement], env=server.env(), check=True,
                              timeout=PATIENCE_S, stdout=subprocess.PIPE, text=True)
        return int(re.search(r"(\d*)\n$", done.stdout)[1] or 0)
    return execute


def readers_ignore_a_former_holders_file(page, shell):
    write, read = page.blocks("Files elsewhere", "sh")
    put(os.path.join(shell.directory, "work"), "#!/bin/sh\necho $HOLDFAST_TOKEN\n")
    for token, newest in ((TOKEN, TOKEN), (OLDER, TOKEN), (NEWER, NEWER)):
        shell(write, HOLDFAST_TOKEN=token)
        equal(shell(read), newest + "\n", "what a reader sees")


def service_rejects_a_former_holder(page):
    names = {}
    exec(page.blocks("Your own service", "python")[0], names)  # pylint: disable=exec-used
    fence = names["Fence"]()
    for token, allowed in ((3, True), (3, True), (2, False), (4, True), (3, False)):
        try:
            done = fence.write("job", token, lambda: True)
        except PermissionError:
            done = False
        equal(done, allowed, f"a write with token {token}")


def main(t):
    t.need_fuse()
    t.protects = True
    page = Page()
    cluster = t.cluster(1).start()
    mount = cluster.mount("a")
    wait_for("the level of tree locks", PATIENCE_S, lambda: cluster.cli_json("status")["level"] >= 3, 0.1)
    os.mkdir(mount.path("reports"))
    with Server(t) as server:
        shell = Shell(t, mount, server.env())
        postgresql_rejects_a_former_holder(page, server, shell)
        library_fences_as_an_ordinary_role(page, server, shell)
        for execute in (sqlite_execute(), postgresql_execute(server)):
            any_database(page, execute)
        any_database(page, mysql_execute(), same=0)
        readers_ignore_a_former_holders_file(page, shell)
    service_rejects_a_former_holder(page)


if __name__ == "__main__":
    run_case(main)
