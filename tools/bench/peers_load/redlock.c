/* Benchmark client for Redlock: sets a key on a majority of independent Redis servers in parallel.
 */
#include "tools/bench/peers_load/load.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Lua script that deletes the key only if it still has this client's value. */
static const char release_script[] =
    "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

struct redlock_session {
    redisContext *servers[LOAD_TARGETS_MAX];
    unsigned n_servers;
    char value[48];  /* Lock value, unique for each acquire. */
    char script[64]; /* Digest of the release script, which is loaded on every server. */
    uint64_t n_acquires;
};

static void redlock_close(void *session)
{
    struct redlock_session *s = session;

    for (unsigned i = 0; i < s->n_servers; i++)
        if (s->servers[i] != NULL)
            redisFree(s->servers[i]);
    free(s);
}

static int connect_to(struct redlock_session *s, const char *address, unsigned timeout_ms)
{
    const struct timeval timeout = {.tv_sec = timeout_ms / 1000,
                                    .tv_usec = timeout_ms % 1000 * 1000};
    const char *colon = strrchr(address, ':');
    char host[64];

    if (colon == NULL || (size_t)(colon - address) >= sizeof host)
        return -EINVAL;
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    redisContext *c = redisConnectWithTimeout(host, (int)strtol(colon + 1, NULL, 10), timeout);
    s->servers[s->n_servers++] = c;
    if (c == NULL || c->err != 0 || redisSetTimeout(c, timeout) != REDIS_OK)
        return -ECONNREFUSED;
    redisReply *reply = redisCommand(c, "SCRIPT LOAD %s", release_script);
    if (reply == NULL || reply->type != REDIS_REPLY_STRING) {
        freeReplyObject(reply);
        return -EPROTO;
    }
    (void)snprintf(s->script, sizeof s->script, "%s", reply->str);
    freeReplyObject(reply);
    return 0;
}

static int
redlock_open(const struct load_options *o, unsigned client, unsigned attempt, void **ret_session)
{
    struct redlock_session *s = calloc(1, sizeof *s);
    int r = 0;

    (void)client; /* Every client connects to all servers. */
    (void)attempt;
    if (s == NULL)
        return -ENOMEM;
    for (unsigned i = 0; i < o->n_targets && r == 0; i++)
        r = connect_to(s, o->targets[i], o->timeout_ms);
    if (r != 0) {
        redlock_close(s);
        return r;
    }
    *ret_session = s;
    return 0;
}

/* Send the queued commands to all servers, then read the responses.
 * Return: the number of positive responses, or a negative errno if no majority responded. */
static int query_all(struct redlock_session *s,
                     bool (*is_yes)(const struct redlock_session *, const redisReply *))
{
    unsigned n_responses = 0;
    int n_yes = 0;

    for (unsigned i = 0; i < s->n_servers; i++) {
        int done = 0;
        while (done == 0 && redisBufferWrite(s->servers[i], &done) == REDIS_OK)
            ;
    }
    for (unsigned i = 0; i < s->n_servers; i++) {
        void *reply = NULL;
        if (redisGetReply(s->servers[i], &reply) != REDIS_OK)
            continue;
        n_responses++;
        n_yes += is_yes(s, reply);
        freeReplyObject(reply);
    }
    return n_responses > s->n_servers / 2 ? n_yes : -ECONNRESET;
}

static bool is_set(const struct redlock_session *s, const redisReply *reply)
{
    (void)s;
    return reply->type == REDIS_REPLY_STATUS;
}

static bool is_deleted(const struct redlock_session *s, const redisReply *reply)
{
    (void)s;
    return reply->type == REDIS_REPLY_INTEGER && reply->integer == 1;
}

static bool is_ours(const struct redlock_session *s, const redisReply *reply)
{
    return reply->type == REDIS_REPLY_STRING && strcmp(reply->str, s->value) == 0;
}

static int by_majority(const struct redlock_session *s, int n_yes, int otherwise)
{
    return n_yes < 0 ? n_yes : (unsigned)n_yes > s->n_servers / 2 ? 0 : otherwise;
}

static int redlock_release(void *session, const char *lock)
{
    struct redlock_session *s = session;

    for (unsigned i = 0; i < s->n_servers; i++)
        (void)redisAppendCommand(s->servers[i], "EVALSHA %s 1 %s %s", s->script, lock, s->value);
    return by_majority(s, query_all(s, is_deleted), -ENOENT);
}

static int redlock_acquire(void *session, const char *lock, bool wait)
{
    struct redlock_session *s = session;

    (void)wait; /* Redlock has no blocking acquire. */
    (void)snprintf(s->value, sizeof s->value, "%d.%llu", (int)getpid(),
                   (unsigned long long)++s->n_acquires);
    for (unsigned i = 0; i < s->n_servers; i++)
        (void)redisAppendCommand(s->servers[i], "SET %s %s NX PX %u", lock, s->value,
                                 LOAD_TTL_S * 1000);
    int n_yes = query_all(s, is_set);
    int r = by_majority(s, n_yes, -EEXIST);
    if (r == -EEXIST && n_yes > 0)
        (void)redlock_release(s, lock); /* Keys left on a minority would block other clients. */
    return r;
}

static int redlock_read(void *session, const char *lock)
{
    struct redlock_session *s = session;

    for (unsigned i = 0; i < s->n_servers; i++)
        (void)redisAppendCommand(s->servers[i], "GET %s", lock);
    return by_majority(s, query_all(s, is_ours), -ENOENT);
}

const struct load_service load_redlock = {
    .name = "redlock",
    .open = redlock_open,
    .close = redlock_close,
    .acquire = redlock_acquire,
    .release = redlock_release,
    .read = redlock_read,
};
