"""The load that upgrade_cluster.py keeps on a cluster, and the checks that follow each step of the upgrade."""
import collections
import contextlib
import json
import os
import shlex
import shutil
import subprocess

from cluster import check, equal, wait_for
from released import RELEASES

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.join(HERE, "..", "..")
LIBRARY = "tools/clients/python"
LIMIT_S = 180  # This limit only guards against hangs.
CLIENTS = "python3 upgrade_clients.py"
# Each command waits for a lock, and runs its arguments while it holds the lock.
MOUNT_LOCKERS = {"flock": "flock /locks/{}", "run": "holdfast run --ttl 60s /locks/{} --", "wait": "sh -e with-wait {}"}
LIBRARY_LOCKERS = {f"{age}-library": f"env PYTHONPATH=/root/{age} {CLIENTS} library {{}}" for age in ("old", "new")}
# Each script takes a free lock, and holds it until the file `stop` exists.  These clients do not queue.
LEASE = "(set -C; echo me >/locks/{0}); "
LEASE_HOLDERS = {
    "lease": LEASE + "echo held; until [ -e stop ]; do echo renew 60s >/locks/{0}; sleep 1; done; rm /locks/{0}",
    "kept-lease": LEASE + "echo keep >/locks/{0}; echo held; until [ -e stop ]; do sleep 1; done; rm /locks/{0}",
}
HTTP_HOLDERS = {"http": CLIENTS + " http {}"}
UNTIL_STOP = " sh -c 'echo held; until [ -e stop ]; do sleep 1; done'"
# The final write fails if the descriptor has lost its lock.
WITH_WAIT = 'exec 9<>"/locks/.wait=forever/$1"; shift; "$@"; echo renew >&9\n'
# Two concurrent holders would print the same number.
INCREMENT = "sh -ec 'n=$(cat /locks/count); echo $((n + 1)) >/locks/count; echo $n'"


def query(host, command):
    return json.loads(host.run(f"holdfast {command} --json").stdout)


def succeeds(host, command):
    return host.run(command, status=None).returncode == 0


def copy_clients(host):
    """Give the host the scripts of the workload, the current Python library and that of the installed version."""
    commit = RELEASES.get(host.run("holdfast --version").stdout.split()[1], "HEAD")
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", "--prefix=old/", f"{commit}:{LIBRARY}"])
    subprocess.run(["tar", "-C", host.root + "/root", "-x"], input=archive, check=True)
    shutil.copytree(os.path.join(ROOT, LIBRARY), host.root + "/root/new")
    shutil.copy(os.path.join(HERE, "upgrade_clients.py"), host.root + "/root")
    host.write("/root/with-wait", WITH_WAIT)


def client_settings(urls, login=None):
    """Return the shell command that directs HTTP clients to these gateways.  HTTPS needs the file /root/ca.crt."""
    return (f"export HOLDFAST_URL={','.join(urls)}" + (" HOLDFAST_CA_FILE=ca.crt" if "https:" in urls[0] else "")
            + (f" HOLDFAST_BASIC_AUTH={shlex.quote(login)}" if login else "") + "\n")


class Job:
    """A shell script that runs in the background until it finishes or one of its commands fails."""

    def __init__(self, host, name, script):
        self.host, self.name = host, name
        host.write(f"/root/{name}", script + "\n")
        host.run(f"(sh -e {name}; echo $? >{name}.status) >{name}.out 2>{name}.err &")

    def read(self, suffix):
        with contextlib.suppress(FileNotFoundError), open(f"{self.host.root}/root/{self.name}.{suffix}") as f:
            return f.read()
        return ""

    def has_finished(self):
        status = self.read("status").strip()
        check(status in ("", "0"), f"{self.name} exited with {status}: {self.read('err')}")
        return status == "0"

    def output(self):
        check(not self.has_finished(), f"{self.name} finished early")
        return self.read("out")


class History:
    """Each step adds a scheduled run, a failed run and an abandoned wait, and no earlier record may disappear."""

    def __init__(self, admin):
        self.admin, self.n_runs, self.tokens = admin, 0, set()

    def listed(self, name):
        return {record["token"] for record in query(self.admin, f"history {name} --limit 65535")["records"]}

    def verify(self):
        self.admin.run("holdfast run --at-least 10ms /locks/step -- true")
        self.admin.run("holdfast run /locks/step -- false", status=1)
        self.admin.run("flock --wait 1 /locks/queue true", status=1)
        self.n_runs += 2
        wait_for("a record of each run", LIMIT_S, lambda: len(self.listed("step")) == self.n_runs, pause=0.5)
        wait_for("all earlier records", LIMIT_S, lambda: self.tokens <= self.listed(""), pause=0.5)
        self.tokens = self.listed("")
        self.admin.run("holdfast history --summary")


class Logins:
    """Each user logs in at each gateway several times a second, and no gateway may refuse a login."""

    # Clients retry these statuses: a gateway that restarts does not respond (0), and one without a leader sends 503.
    RETRIED = ("0", "503")

    def __init__(self, host, name, urls, logins):
        self.urls, self.users = urls, [login.partition(":")[0] for login in logins]
        self.job = Job(host, name, client_settings(urls) + f"{CLIENTS} logins {shlex.join(logins)}")

    def counts(self):
        """Return the number of attempts by (URL, user, status), and fail if a gateway has refused one."""
        lines = self.job.read("out").split("\n")[:-1]
        counts = collections.Counter(tuple(line.split()) for line in lines)
        equal({key: n for key, n in counts.items() if key[2] not in ("200", *self.RETRIED)}, {}, "refused logins")
        return counts

    def verify(self):
        before = self.counts()
        for key in [(url, user, "200") for url in self.urls for user in self.users]:
            wait_for(f"a login of {key[1]} at {key[0]}", LIMIT_S,
                     lambda: self.job.output() and self.counts()[key] > before[key], pause=0.2)

    def summary(self):
        by_status = collections.Counter(status for _, _, status in self.counts().elements())
        return (f"logins of {', '.join(self.users)}: {by_status['200']} accepted, {by_status['0']} without a response, "
                f"{by_status['503']} with 503, none refused")


class Workload:
    """Each kind of client on each host holds one lock, waits for a second, and repeatedly contends for a third.

    A rival on each host keeps trying to take the held locks."""

    def __init__(self, hosts, http_settings):
        """`http_settings` maps each host that runs HTTP clients to their client_settings()."""
        self.hosts, self.admin = hosts, hosts[0]
        self.holders, self.waiters, self.contenders, self.logins = [], [], [], []
        self.history = History(self.admin)
        self.admin.run("echo 0 >/locks/count")
        self.token = query(self.admin, "acquire queue --ttl 1h")["token"]
        for host in hosts:
            self.start_clients(host, http_settings.get(host, ""))
        wait_for("the holders", LIMIT_S, lambda: all(job.output() for job in self.holders), pause=0.2)
        self.initial_tokens, self.initial_queue = self.tokens(), self.queue()
        equal(len(self.initial_tokens), len(self.holders) + 1, "the number of held locks")
        self.rivals = [Job(host, f"rival-{host.name}", f"{CLIENTS} rival {' '.join(self.initial_tokens)}")
                       for host in hosts]

    def start_clients(self, host, settings):
        for kind, script in (LEASE_HOLDERS | (HTTP_HOLDERS if "https:" in settings else {})).items():
            name = f"{kind}-{host.name}"
            self.holders.append(Job(host, f"holder-{name}", settings + script.format(name)))
        for kind, locker in (MOUNT_LOCKERS | (LIBRARY_LOCKERS if settings else {})).items():
            name, lock = f"{kind}-{host.name}", locker.format
            self.holders.append(Job(host, f"holder-{name}", settings + lock(name) + UNTIL_STOP))
            self.waiters.append(Job(host, f"waiter-{name}", settings + lock("queue") + " echo granted"))
            self.contenders.append(Job(host, f"contender-{name}",
                                       f"{settings}until [ -e stop ]; do {lock('contended')} {INCREMENT}; "
                                       f"sleep {2 if kind in LIBRARY_LOCKERS else 0.3}; done"))

    def tokens(self):
        return {lock["path"]: [hold["token"] for hold in lock["holds"]] for lock in query(self.admin, "ls")["locks"]
                if not lock["path"].startswith(("contended", "count", "step", "to-stop-", "to-release-"))}

    def queue(self):
        """Wait until every waiter is queued, and return the order of those that do not use HTTP.

        Without a wait lease, an HTTP waiter joins the back of the queue when its gateway restarts."""
        def complete_queue():
            equal([job.name for job in self.waiters if job.output()], [], "waiters that were granted a held lock")
            waiters = query(self.admin, "show queue")["waiters"]
            return len(waiters) == len(self.waiters) and waiters
        waiters = wait_for("all waiters", LIMIT_S, complete_queue, pause=0.5)
        return [(waiter["host"], waiter["pid"]) for waiter in waiters if "via" not in waiter]

    def verify(self, step):
        print(step, flush=True)
        for job, before in [(job, job.output()) for job in self.contenders + self.rivals]:
            wait_for(f"progress of {job.name}", LIMIT_S, lambda: job.output() != before, pause=0.2)
        equal([job.name for job in self.holders if job.has_finished()], [], "holders that have exited")
        equal(self.tokens(), self.initial_tokens, "the fencing tokens of the held locks")
        equal(self.queue(), self.initial_queue, "the order of the waiters")
        self.history.verify()
        for logins in self.logins:
            logins.verify()
            print("    " + logins.summary(), flush=True)

    def stop(self, file, jobs):
        for host in self.hosts:
            host.run(f"touch {file}")
        for job in jobs:
            wait_for(f"{job.name} to finish", LIMIT_S, job.has_finished, pause=0.2)
        for host in self.hosts:
            host.run(f"rm {file}")

    def finish(self):
        self.stop("stop-probes", self.rivals + [logins.job for logins in self.logins])
        self.admin.run(f"holdfast release queue --token {self.token}")
        self.stop("stop", self.holders + self.waiters + self.contenders)
        equal({job.read("out") for job in self.waiters}, {"granted\n"}, "the output of the waiters")
        numbers = sorted(int(line) for job in self.contenders for line in job.read("out").split())
        equal(numbers, list(range(int(self.admin.read("/locks/count")))), "the values of the counter")
        n_refusals = sum(len(job.read("out").split()) for job in self.rivals)
        print(f"{len(self.holders)} holders, {len(self.waiters)} waiters, {len(numbers)} increments, "
              f"{n_refusals} refusals of rivals, {len(self.history.tokens)} history records")
        for logins in self.logins:
            print(logins.summary())
