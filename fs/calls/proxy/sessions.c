/* Tracks which unprivileged user has opened each session through the proxy. */
#include "fs/calls/proxy/proxy_internal.h"

#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <stdlib.h>

/* How long the proxy remembers an unused session beyond its TTL; exceeds any clock error. */
#define SESSION_REST_MS 60000u
#define SESSIONS_MAX    65536u /* The cluster's own limit on sessions. */

static void pack_session(const struct saved *saved, struct buf *out)
{
    /* `saved` is the first member. */
    const struct proxy_session *s = (const struct proxy_session *)saved;
    Saved__Session m = SAVED__SESSION__INIT;
    m.id = s->id;
    m.uid = s->uid;
    m.ttl_ms = s->ttl_ms;
    pack_add(out, &m.base);
}

/* Track a session.
 * @place: the location of its saved record; 0 for a new session. */
static void add_session(struct proxy *r, uint64_t id, uid_t uid, uint64_t ttl_ms, uint64_t place)
{
    static const struct saved_type type = {.kind = SAVED_SESSION, .pack = pack_session};
    struct proxy_session *s = xcalloc(1, sizeof *s);
    s->id = id;
    s->uid = uid;
    s->ttl_ms = ttl_ms;
    s->used_ms = uv_now(r->hub.loop);
    HASH_ADD(hh, r->sessions, id, sizeof s->id, s);
    saved_begin(&r->fs->saved, &s->saved, &type, place);
}

static bool take_session(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__Session *m = (const Saved__Session *)message;
    if (m->pid != 0)
        proxy_admission_restore(arg, m->uid, m->pid, place);
    else
        add_session(arg, m->id, m->uid, m->ttl_ms, place);
    return true;
}

void proxy_sessions_restore(struct proxy *r)
{
    if (r->fs->saved.records != NULL)
        saved_restore(&r->fs->saved, SAVED_SESSION, &saved__session__descriptor, take_session, r);
}

static struct proxy_session *find_session(const struct proxy *r, uint64_t id)
{
    struct proxy_session *s;
    HASH_FIND(hh, r->sessions, &id, sizeof id, s);
    return s;
}

bool proxy_session_is_own(struct proxy *r, uint64_t id, uid_t uid)
{
    struct proxy_session *s = find_session(r, id);
    if (s == NULL || s->uid != uid)
        return false;
    s->used_ms = uv_now(r->hub.loop);
    return true;
}

static void drop_session(struct proxy *r, struct proxy_session *s)
{
    HASH_DEL(r->sessions, s);
    saved_end(&r->fs->saved, &s->saved);
    free(s);
}

static int by_user_and_newest(const struct proxy_session *a, const struct proxy_session *b)
{
    if (a->uid != b->uid)
        return a->uid < b->uid ? -1 : 1;
    return (a->used_ms < b->used_ms) - (a->used_ms > b->used_ms);
}

/* Make room by keeping only the most recently used sessions of each user, twice as many as the user
 * can have connections.  The cluster's quota does not bound this table, because a record outlives
 * a session that ends unnoticed. */
static void drop_surplus(struct proxy *r)
{
    struct proxy_session *s, *next;
    uid_t uid = 0;
    unsigned n = 0;
    HASH_SORT(r->sessions, by_user_and_newest);
    HASH_ITER(hh, r->sessions, s, next)
    {
        n = s->uid == uid ? n + 1 : 1;
        uid = s->uid;
        if (n > 2 * PROXY_QUOTA_USER_MAX)
            drop_session(r, s);
    }
}

void proxy_session_on_opened(struct proxy *r, uint64_t id, uid_t uid, uint64_t ttl_ms)
{
    /* A retried open can return an existing session.  If a session is not recorded, its commands
     * fail with LOCK_NO_SESSION. */
    if (id == 0 || find_session(r, id) != NULL || HASH_COUNT(r->sessions) >= SESSIONS_MAX)
        return;
    add_session(r, id, uid, ttl_ms, 0);
    if (HASH_COUNT(r->sessions) == SESSIONS_MAX)
        drop_surplus(r);
}

void proxy_session_on_closed(struct proxy *r, uint64_t id)
{
    struct proxy_session *s = find_session(r, id);
    if (s != NULL)
        drop_session(r, s);
}

void proxy_sessions_sweep(struct proxy *r)
{
    struct proxy_session *s, *next;
    uint64_t now = uv_now(r->hub.loop);
    HASH_ITER(hh, r->sessions, s, next)
    {
        if (now - s->used_ms > s->ttl_ms + SESSION_REST_MS)
            drop_session(r, s);
    }
}

void proxy_sessions_free(struct proxy *r)
{
    struct proxy_session *s, *next;
    HASH_ITER(hh, r->sessions, s, next)
    {
        drop_session(r, s);
    }
}
