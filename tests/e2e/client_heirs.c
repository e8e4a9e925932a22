/* Tests client resumption (raftstore/client/resume.h): client processes are killed at random
 * moments, and their successors continue with the same session and requests.
 *
 *     client_heirs ADDRESSES chaos SECONDS [SEED]
 *         Users on several hosts acquire, release and cancel while their hosts' processes are
 *         killed.  Prints "quiet" once all locks are released, and exits after reading a line from
 *         stdin.  The pauses between kills add up to SECONDS, so the sequence of kills depends
 *         only on SECONDS and SEED (default 1).
 *     client_heirs ADDRESSES wait PATH
 *         One user waits for a lock, prints "locked", and holds the lock until a line arrives on
 *         stdin.  SIGUSR1 kills the user's process.
 *
 * Exit status: 0, or 1 if a lock had two holders or a holder lost its lock. */
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/random.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <assert.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum { HOSTS = 3, USERS = 8, LOCKS = 4, KIND_USER = 20 };

enum step {
    IDLE,
    ASKS,     /* Requests its lock. */
    HAS,      /* Believes that it holds the lock. */
    GIVES,    /* Releases the lock. */
    GIVEN_UP, /* No caller waits for the result. */
};

/* The state that a user's next process needs to resume. */
struct saved_user {
    uint32_t number;
    uint32_t step;
    uint32_t lock;
    uint32_t has_ttl;
    uint64_t attempt; /* Part of its owner's name. */
};

struct user {
    struct host *host;
    struct saved_user saved;
    uint64_t place;  /* Of that record. */
    uint64_t handle; /* The command in flight, in the step ASKS. */
    uv_timer_t timer;
};

/* State shared by all processes. */
struct shared {
    pid_t keeper;                    /* Part of all owners' names. */
    _Atomic uint32_t holders[LOCKS]; /* 1 + the index of the holder. */
    _Atomic uint64_t n_rounds, n_restored;
    _Atomic bool is_quiet[HOSTS];
    _Atomic bool stops; /* Start no further operations. */
    _Atomic bool ends;
};

struct host {
    uv_loop_t loop;
    uv_timer_t timer;
    struct client *client;
    struct records *records;
    struct random random;
    unsigned number;
    unsigned n_users;
    struct user users[USERS];
    bool closing;
};

static struct shared *shared;
static uint64_t seed = 1;
static const char *addresses, *path; /* If path is NULL, use one of LOCKS. */

static void fail(const struct user *u, const char *what)
{
    (void)fprintf(stderr, "client_heirs: user %u, attempt %llu, lock %u: %s\n", u->saved.number,
                  (unsigned long long)u->saved.attempt, u->saved.lock, what);
    _exit(1);
}

/* ---- A user ---- */

static void on_timer(uv_timer_t *timer);

static void save(struct user *u, enum step step)
{
    u->saved.step = step;
    records_put(u->host->records, &u->place, KIND_USER, bytes_of(&u->saved, sizeof u->saved));
}

static void act_later(struct user *u, uint64_t ms_max)
{
    (void)uv_timer_start(&u->timer, on_timer, random_below(&u->host->random, ms_max + 1), 0);
}

/* The user now relies on the lock.  Its process may die just before or after this call. */
static void begin_to_use(struct user *u)
{
    uint32_t nobody = 0, me = u->saved.number + 1;
    if (!atomic_compare_exchange_strong(&shared->holders[u->saved.lock], &nobody, me) &&
        nobody != me)
        fail(u, "somebody else has it");
    if (path != NULL) {
        (void)puts("locked");
        (void)fflush(stdout);
    } else {
        act_later(u, 3);
    }
}

static void end_to_use(struct user *u)
{
    uint32_t me = u->saved.number + 1;
    if (!atomic_compare_exchange_strong(&shared->holders[u->saved.lock], &me, 0))
        fail(u, "somebody else had it");
    atomic_fetch_add(&shared->n_rounds, 1);
}

static int give(struct user *u, uint32_t op, bool waits, client_result_cb cb, uint64_t *ret_handle)
{
    char owner[64], name[32];
    Hf__Command command = HF__COMMAND__INIT;
    (void)snprintf(owner, sizeof owner, "heirs/%d/%u/%llu", shared->keeper, u->saved.number,
                   (unsigned long long)u->saved.attempt);
    (void)snprintf(name, sizeof name, "heirs-%u", u->saved.lock);
    ProtobufCBinaryData target = pack_binary(bytes_str(path != NULL ? path : name));
    command.op = op;
    command.paths = &target;
    command.n_paths = 1;
    command.owner = pack_binary(bytes_str(owner));
    command.mode = LOCK_EXCLUSIVE;
    command.perm = 0600;
    if (op == LOCK_OP_ACQUIRE) {
        command.wait_ms = waits ? LOCK_WAIT_FOREVER : 0;
        command.ttl_ms = u->saved.has_ttl != 0 ? 600000 : 0;
    }
    return client_command(u->host->client, &command, CLIENT_NO_TIMEOUT, cb, u, ret_handle);
}

static void on_given_back(void *arg, const struct client_result *r)
{
    struct user *u = arg;
    if (r->status == -ECANCELED)
        return;
    if (r->status != 0 || r->result->code != LOCK_OK)
        fail(u, "what it gives back is not there");
    save(u, IDLE);
    act_later(u, 2);
}

static void give_back(struct user *u)
{
    save(u, GIVES);
    if (give(u, LOCK_OP_RELEASE, false, on_given_back, NULL) < 0)
        fail(u, "a release is refused");
}

static void on_asked(void *arg, const struct client_result *r)
{
    struct user *u = arg;
    if (r->status == -ECANCELED)
        return;
    if (r->status != 0)
        fail(u, "no outcome");
    if (r->result->code == LOCK_OK && u->saved.step == GIVEN_UP) {
        give_back(u);
    } else if (r->result->code == LOCK_OK) {
        save(u, HAS);
        records_commit(u->host->records);
        begin_to_use(u);
    } else if (r->result->code == LOCK_CONFLICT || r->result->code == LOCK_CANCELED) {
        save(u, IDLE);
        act_later(u, 2);
    } else {
        fail(u, lock_code_name(r->result->code));
    }
}

/* The choice to wait depends only on the attempt, so the next process sends the same request. */
static void ask(struct user *u)
{
    bool waits = path != NULL || u->saved.attempt % 4 != 0;
    save(u, ASKS);
    if (give(u, LOCK_OP_ACQUIRE, waits, on_asked, &u->handle) < 0)
        fail(u, "an acquire is refused");
    if (path == NULL && random_below(&u->host->random, 4) == 0)
        act_later(u, 20);
}

static void on_timer(uv_timer_t *timer)
{
    struct user *u = timer->data;
    struct host *h = u->host;
    if (u->saved.step == ASKS) { /* The wait has timed out. */
        save(u, GIVEN_UP);
        client_cancel(h->client, u->handle);
    } else if (u->saved.step == HAS) {
        end_to_use(u);
        if (random_below(&h->random, 2) == 0) {
            give_back(u);
        } else { /* Like close(2), do not wait for the response. */
            save(u, IDLE);
            if (give(u, LOCK_OP_RELEASE, false, NULL, NULL) < 0)
                fail(u, "a release is refused");
            act_later(u, 2);
        }
    } else if (u->saved.step == IDLE && !shared->stops) {
        u->saved.attempt++;
        u->saved.lock = path != NULL ? 0 : (uint32_t)random_below(&h->random, LOCKS);
        u->saved.has_ttl = path == NULL && random_below(&h->random, 3) == 0;
        ask(u);
    }
}

/* ---- A host's process ---- */

static void on_session(void *arg, enum client_session_event event)
{
    const struct host *h = arg;
    if (event == CLIENT_SESSION_LOST || event == CLIENT_SESSION_ENDED)
        fail(&h->users[0], "its host has lost its session");
}

static void restore(struct host *h)
{
    struct record at = {0};
    while (records_next(h->records, at.place, &at)) {
        struct saved_user saved;
        if (at.kind != KIND_USER)
            continue;
        assert(at.content.size == sizeof saved);
        memcpy(&saved, at.content.data, sizeof saved);
        struct user *u = &h->users[saved.number % USERS];
        u->saved = saved;
        u->place = at.place;
        atomic_fetch_add(&shared->n_restored, 1);
    }
}

static void go_on(struct user *u)
{
    switch ((enum step)u->saved.step) {
    case ASKS:
        ask(u);
        break;
    case HAS:
        begin_to_use(u);
        break;
    case GIVES:
        give_back(u);
        break;
    default: /* Its pending request is abandoned. */
        save(u, IDLE);
        act_later(u, 2);
        break;
    }
}

static void on_closed(void *arg)
{
    (void)arg;
    _exit(0);
}

static void on_look(uv_timer_t *timer)
{
    struct host *h = timer->data;
    bool quiet = shared->stops && client_info(h->client).n_pending == 0;
    for (unsigned i = 0; i < h->n_users; i++)
        quiet = quiet && h->users[i].saved.step == IDLE;
    shared->is_quiet[h->number] = quiet;
    if (shared->ends && !h->closing) {
        h->closing = true;
        client_close(h->client, 30000, on_closed, NULL);
    }
}

static void run_host(unsigned number, unsigned n_users, int records, unsigned n_killed)
{
    static struct host h;
    h.number = number;
    h.n_users = n_users;
    h.random.state = (seed << 32) + (uint64_t)n_killed * HOSTS + number + 1;
    if (records_open(records, &h.records) < 0 || uv_loop_init(&h.loop) < 0)
        _exit(2);
    for (unsigned i = 0; i < n_users; i++) {
        h.users[i] = (struct user){.host = &h, .saved = {.number = number * USERS + i}};
        (void)uv_timer_init(&h.loop, &h.users[i].timer);
        h.users[i].timer.data = &h.users[i];
    }
    struct client_config config = {
        .loop = &h.loop,
        .addresses = addresses,
        .agent = "client_heirs",
        .session_ttl_ms = 600000,
        .events_session = true,
        .on_session = on_session,
        .records = h.records,
        .arg = &h,
    };
    if (client_new(&config, &h.client) < 0)
        _exit(2);
    restore(&h);
    client_check_session(h.client);
    for (unsigned i = 0; i < n_users; i++)
        go_on(&h.users[i]);
    client_settle(h.client);
    (void)uv_timer_init(&h.loop, &h.timer);
    h.timer.data = &h;
    (void)uv_timer_start(&h.timer, on_look, 0, 5);
    (void)uv_run(&h.loop, UV_RUN_DEFAULT);
    _exit(2);
}

/* ---- The keeper of them all ---- */

struct keeper {
    int records[HOSTS];
    pid_t hosts[HOSTS];
    unsigned n_hosts;
    unsigned n_users; /* Users per host. */
    unsigned n_killed;
};

static void start(struct keeper *k, unsigned host)
{
    k->hosts[host] = fork();
    if (k->hosts[host] == 0)
        run_host(host, k->n_users, k->records[host], k->n_killed);
}

static void kill_one(struct keeper *k, unsigned host)
{
    int status;
    (void)kill(k->hosts[host], SIGKILL);
    (void)waitpid(k->hosts[host], &status, 0);
    if (WIFEXITED(status)) /* The child has already printed the reason. */
        exit(1);
    k->n_killed++;
    shared->is_quiet[host] = false;
    start(k, host);
}

static bool all_quiet(const struct keeper *k)
{
    bool quiet = true;
    for (unsigned i = 0; i < k->n_hosts; i++)
        quiet = quiet && shared->is_quiet[i];
    return quiet;
}

/* Fail if a host's process has exited unexpectedly. */
static void check_hosts(const struct keeper *k)
{
    for (unsigned i = 0; i < k->n_hosts; i++)
        if (waitpid(k->hosts[i], NULL, WNOHANG) != 0)
            exit(1);
}

/* Return: the length of the pause, in microseconds. */
static uint64_t pause_below(struct random *random, uint64_t us_max)
{
    uint64_t us = random_below(random, us_max);
    (void)usleep((useconds_t)us);
    return us;
}

static void run_chaos(struct keeper *k, double seconds)
{
    struct random random = {.state = seed << 32};
    uint64_t paused_us = 0;
    while (paused_us < (uint64_t)(seconds * 1e6)) {
        unsigned host = (unsigned)random_below(&random, HOSTS);
        paused_us += pause_below(&random, 120000);
        kill_one(k, host);
        while (random_below(&random, 3) == 0) { /* Kill the successor during its startup. */
            paused_us += pause_below(&random, 10000);
            kill_one(k, host);
        }
    }
    while (shared->n_rounds == 0) { /* A run without a single grant checks nothing. */
        check_hosts(k);
        (void)usleep(1000);
    }
    shared->stops = true;
    while (!all_quiet(k)) {
        check_hosts(k);
        (void)usleep(1000);
    }
    (void)printf("quiet: %u times kill -9, %llu rounds, %llu users restored\n", k->n_killed,
                 (unsigned long long)shared->n_rounds, (unsigned long long)shared->n_restored);
    (void)fflush(stdout);
}

static volatile sig_atomic_t is_asked; /* To kill. */

static void on_signal(int number)
{
    (void)number;
    is_asked = 1;
}

int main(int argc, char **argv)
{
    struct keeper k = {.n_hosts = HOSTS, .n_users = USERS};
    if (argc != 4 && argc != 5)
        return 2;
    if (argc == 5)
        seed = strtoull(argv[4], NULL, 10);
    addresses = argv[1];
    if (strcmp(argv[2], "wait") == 0) {
        path = argv[3];
        k.n_hosts = k.n_users = 1;
    }
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert(shared != MAP_FAILED);
    shared->keeper = getpid();
    (void)signal(SIGUSR1, on_signal);
    for (unsigned i = 0; i < k.n_hosts; i++) {
        struct records *r;
        if (records_new(&r) < 0)
            return 2;
        k.records[i] = dup(records_fd(r));
        records_close(r);
        start(&k, i);
    }
    if (path == NULL)
        run_chaos(&k, strtod(argv[3], NULL));
    struct pollfd in = {.fd = 0, .events = POLLIN};
    while (poll(&in, 1, 20) <= 0) {
        check_hosts(&k);
        if (is_asked != 0)
            kill_one(&k, 0);
        is_asked = 0;
    }
    shared->ends = true;
    for (unsigned i = 0; i < k.n_hosts; i++) {
        int status;
        if (waitpid(k.hosts[i], &status, 0) < 0 || status != 0)
            return 1;
    }
    return 0;
}
