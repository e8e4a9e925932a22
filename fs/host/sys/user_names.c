#include "fs/host/sys/user_names.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/protocol.h"

#include <pthread.h>
#include <pwd.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <uthash.h>

#define USERS_MAX   4096u /* The cache is emptied at this size. */
#define ENTRY_BYTES 16384 /* Buffer for the strings of one passwd entry. */
#define REFRESH_NS  (60 * NS_PER_S)

struct user_name {
    uint32_t uid;
    uint64_t refresh_ns; /* Monotonic time from which a lookup starts an NSS query. */
    char text[LOCK_NAME_BYTES_MAX + 1];
    UT_hash_handle hh;
};

/* An NSS query.  It has its own detached thread because it can hang, which in libuv's pool would
 * delay other work and the daemon's exit. */
struct user_query {
    /* Set by the thread when it is done, and by the cache when it is freed.  The second of them
     * frees the query. */
    atomic_bool released;
    uint32_t uid;
    char text[LOCK_NAME_BYTES_MAX + 1]; /* Empty if the user was not found. */
};

struct user_names {
    struct user_name *by_uid; /* uthash. */
    struct user_query *query; /* At most one query runs at a time; NULL = none. */
};

struct user_names *user_names_new(void)
{
    return xcalloc(1, sizeof(struct user_names));
}

static void query_release(struct user_query *q)
{
    if (atomic_exchange(&q->released, true))
        free(q);
}

static void forget_all(struct user_names *names)
{
    struct user_name *u = names->by_uid, *next;
    HASH_CLEAR(hh, names->by_uid);
    for (; u != NULL; u = next) {
        next = u->hh.next;
        free(u);
    }
}

void user_names_free(struct user_names *names)
{
    if (names == NULL)
        return;
    if (names->query != NULL)
        query_release(names->query);
    forget_all(names);
    free(names);
}

static void *query_run(void *arg)
{
    struct user_query *q = arg;
    struct passwd entry, *found = NULL;
    char strings[ENTRY_BYTES];
    if (getpwuid_r(q->uid, &entry, strings, sizeof strings, &found) == 0 && found != NULL)
        (void)snprintf(q->text, sizeof q->text, "%s", found->pw_name);
    query_release(q);
    return NULL;
}

/* Return: the running query, or NULL if no thread can be created. */
static struct user_query *query_start(uint32_t uid)
{
    struct user_query *q = xcalloc(1, sizeof *q);
    pthread_t thread;
    sigset_t all, old;
    q->uid = uid;
    (void)sigfillset(&all); /* The thread inherits the mask and must not receive signals. */
    (void)pthread_sigmask(SIG_SETMASK, &all, &old);
    int error = pthread_create(&thread, NULL, query_run, q);
    (void)pthread_sigmask(SIG_SETMASK, &old, NULL);
    if (error != 0) {
        free(q);
        return NULL;
    }
    (void)pthread_detach(thread);
    return q;
}

/* Store the result of a finished query.  A failed query keeps the known name. */
static void query_collect(struct user_names *names)
{
    struct user_query *q = names->query;
    struct user_name *u;
    if (q == NULL || !atomic_load(&q->released))
        return;
    HASH_FIND(hh, names->by_uid, &q->uid, sizeof q->uid, u);
    if (u != NULL && q->text[0] != '\0')
        memcpy(u->text, q->text, sizeof u->text);
    free(q);
    names->query = NULL;
}

/* Look a user up in /etc/passwd, so that the first lock of a local user already has the name.
 * Return: true if the user is listed. */
static bool read_passwd(struct user_name *u)
{
    struct passwd entry, *found;
    char strings[ENTRY_BYTES];
    bool listed = false;
    FILE *file = fopen("/etc/passwd", "re");
    if (file == NULL)
        return false;
    while (!listed && fgetpwent_r(file, &entry, strings, sizeof strings, &found) == 0)
        listed = entry.pw_uid == u->uid && entry.pw_name[0] != '+' && entry.pw_name[0] != '-';
    if (listed)
        (void)snprintf(u->text, sizeof u->text, "%s", entry.pw_name);
    (void)fclose(file);
    return listed;
}

const char *user_names_get(struct user_names *names, uint32_t uid)
{
    struct user_name *u;
    uint64_t now = clock_mono_ns(clock_system());
    query_collect(names);
    HASH_FIND(hh, names->by_uid, &uid, sizeof uid, u);
    if (u == NULL) {
        if (HASH_COUNT(names->by_uid) >= USERS_MAX)
            forget_all(names);
        u = xcalloc(1, sizeof *u);
        u->uid = uid;
        if (read_passwd(u))
            u->refresh_ns = now + REFRESH_NS;
        else
            (void)snprintf(u->text, sizeof u->text, "%u", uid);
        HASH_ADD(hh, names->by_uid, uid, sizeof u->uid, u);
    }
    if (now >= u->refresh_ns && names->query == NULL) {
        u->refresh_ns = now + REFRESH_NS;
        names->query = query_start(uid);
    }
    return u->text;
}
