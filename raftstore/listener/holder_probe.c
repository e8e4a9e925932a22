#include "raftstore/listener/holder_probe.h"

#include "raftstore/listener/listener_internal.h"
#include "raftstore/lock/resolve.h"
#include "raftstore/replica/translate.h"

#include <stdlib.h>

#define LOOKS_MAX 64u /* Holds that a try is compared with. */
#define TRIES_MAX                                                                                  \
    4096u /* That are put off.  What is beyond goes into the replica's bounded queue. */

/* A try that was put off. */
struct
try {
    TAILQ_ENTRY(try) link;
    uint64_t request_id;
    uint64_t due_ns; /* From then on nobody more is asked. */
    size_t size;
    uint8_t packed[];
};
TAILQ_HEAD(try_list, try);

struct inquiry {
    LIST_ENTRY(inquiry) of_holder;
    TAILQ_ENTRY(inquiry) link;
    struct conn *holder;         /* Who was asked. */
    struct lock_hold_view hold;  /* `owner` is owned, the other bytes are empty. */
    struct bytes path;           /* Owned. */
    uint64_t due_ns;             /* When an answer is no longer waited for. */
    struct try_list tries, late; /* Before and after the question left. */
};

static uint64_t now(const struct listener *l)
{
    return clock_mono_ns(l->config.clock);
}

/* ---- Who is in the way --------------------------------------------------------------------- */

/* Of those that are in the way, the first that was granted: each is asked about in its turn. */
struct holder_search {
    const struct lock_command *command;
    uint64_t after; /* Holds up to this token were asked about. */
    unsigned n;
    bool found;
    struct lock_hold_view hold;
    size_t path_size;
    char path[LOCK_PATH_BYTES_MAX]; /* Where the hold stands: perhaps above or below. */
};

static bool look_at(void *arg, struct bytes path, const struct lock_hold_view *h)
{
    struct holder_search *s = arg;
    const struct lock_command *c = s->command;
    if (++s->n > LOOKS_MAX)
        return false;
    if (h->token > s->after && (!s->found || h->token < s->hold.token) &&
        (h->mode == LOCK_EXCLUSIVE || c->mode == LOCK_EXCLUSIVE) &&
        !bytes_equal(h->owner, c->owner)) {
        s->found = true;
        s->hold = *h;
        s->path_size = path.size;
        memcpy(s->path, path.data, path.size);
    }
    return true;
}

static bool look(void *arg, const struct lock_hold_view *h)
{
    struct holder_search *s = arg;
    return look_at(arg, s->command->paths[0], h);
}

/* The client to ask about a hold; NULL: it is as the table has it. */
static struct conn *holder_of(const struct listener *l,
                              const struct lock_hold_view *h,
                              const struct lock_command *command)
{
    bool closes =
        h->kind == LOCK_KIND_FLOCK || h->kind == LOCK_KIND_POSIX || h->kind == LOCK_KIND_OFD;
    if (!closes || h->ttl_ms != 0 || h->session_id == command->session_id)
        return NULL;
    const struct events_sub *sub = NULL;
    while ((sub = events_subscriber(l->config.events, h->session_id, sub)) != NULL) {
        struct conn *c = sub->arg;
        if (c->answers && c->session_id == h->session_id) /* Else it only looks on. */
            return c;
    }
    return NULL;
}

/* ---- Questions ----------------------------------------------------------------------------- */

static void ask(struct inquiry *q)
{
    struct listener *l = q->holder->listener;
    struct lock_effect wanted = {
        .type = LOCK_EFFECT_WANTED,
        .code = LOCK_CONFLICT,
        .mode = q->hold.mode,
        .kind = q->hold.kind,
        .session_id = q->hold.session_id,
        .token = q->hold.token,
        .start = q->hold.start,
        .end = q->hold.end,
        .path = q->path,
        .owner = q->hold.owner,
    };
    q->due_ns = now(l) + INQUIRY_MS * NS_PER_MS;
    TAILQ_INSERT_TAIL(&l->inquiries, q, link);
    events_tell(l->config.events, q->holder->sub, l->config.applied_index(l->config.arg), &wanted);
}

static struct bytes keep(struct bytes b)
{
    return bytes_of(xmemdup(b.data, b.size), b.size);
}

/* Return: NULL: there are too many. */
static struct inquiry *
inquiry_about(struct conn *holder, struct bytes path, const struct lock_hold_view *h)
{
    struct inquiry *q;
    unsigned n = 0;
    LIST_FOREACH(q, &holder->inquiries, of_holder)
    {
        if (bytes_equal(q->path, path) && bytes_equal(q->hold.owner, h->owner))
            return q;
        n++;
    }
    if (n >= INQUIRY_MAX)
        return NULL;
    q = xcalloc(1, sizeof *q);
    q->holder = holder;
    q->hold = *h;
    q->hold.note = q->hold.host = bytes_of(NULL, 0);
    q->hold.owner = keep(h->owner);
    q->path = keep(path);
    TAILQ_INIT(&q->tries);
    TAILQ_INIT(&q->late);
    LIST_INSERT_HEAD(&holder->inquiries, q, of_holder);
    return q;
}

/* Out of all lists; its tries are the caller's. */
static void inquiry_end(struct inquiry *q)
{
    TAILQ_REMOVE(&q->holder->listener->inquiries, q, link);
    LIST_REMOVE(q, of_holder);
    free((void *)(uintptr_t)q->hold.owner.data);
    free((void *)(uintptr_t)q->path.data);
    free(q);
}

/* Whoever is in the way of a try next.
 *
 * @after: see struct holder_search.
 * Return: NULL: nobody is to be asked. */
static struct inquiry *
find_inquiry(struct listener *l, const struct lock_command *command, uint64_t after)
{
    struct access_state state = l->config.state(l->config.arg);
    struct lock_resolved storage;
    if (!state.ready || lock_resolve(state.table, command, &storage, &command) != LOCK_OK)
        return NULL;
    struct holder_search s = {.command = command, .after = after};
    struct lock_node_view node = lock_lookup(state.table, command->paths[0]);
    lock_node_conflicts(state.table, &node, command->start, command->end, command->mode, look, &s);
    lock_holds_around(state.table, command->paths[0], look_at, &s);
    struct conn *holder = s.found ? holder_of(l, &s.hold, command) : NULL;
    return holder != NULL ? inquiry_about(holder, bytes_of(s.path, s.path_size), &s.hold) : NULL;
}

static void wait_for(struct inquiry *q, struct try *t)
{
    bool is_new = TAILQ_EMPTY(&q->tries);
    TAILQ_INSERT_TAIL(is_new ? &q->tries : &q->late, t, link);
    if (is_new)
        ask(q);
}

bool inquiry_put_off(struct listener *l,
                     struct request *r,
                     const struct lock_command *command,
                     struct bytes packed)
{
    /* (Of several paths at once the table alone decides.) */
    if (command->op != LOCK_OP_ACQUIRE || command->wait_ms != 0 || command->n_paths != 1 ||
        l->n_tries >= TRIES_MAX)
        return false;
    struct inquiry *q = find_inquiry(l, command, 0);
    if (q == NULL)
        return false;
    struct try *t = xmalloc(sizeof *t + packed.size);
    *t = (struct try){.request_id = request_id(r),
                      .due_ns = now(l) + INQUIRY_MS * NS_PER_MS,
                      .size = packed.size};
    memcpy(t->packed, packed.data, packed.size);
    l->n_tries++;
    span_event(r->span, "holder asked", NULL, 0);
    wait_for(q, t);
    return true;
}

/* ---- Answers ------------------------------------------------------------------------------- */

static void submit(struct listener *l, struct try *t)
{
    struct request *r = request_find(&l->requests, t->request_id);
    l->n_tries--;
    if (r != NULL)
        (void)request_submit(l, r, bytes_of(t->packed, t->size)); /* Else its client was told. */
    free(t);
}

static void submit_all(struct listener *l, struct try_list *tries)
{
    struct try *t;
    while ((t = TAILQ_FIRST(tries)) != NULL) {
        TAILQ_REMOVE(tries, t, link);
        submit(l, t);
    }
}

static struct inquiry *inquiry_answered(struct conn *c, const struct lock_command *command)
{
    struct inquiry *q;
    if (command->token != 0 || command->n_paths != 1 || LIST_EMPTY(&c->inquiries))
        return NULL;
    const struct listener_config *config = &c->listener->config;
    struct lock_resolved storage;
    if (lock_resolve(config->state(config->arg).table, command, &storage, &command) != LOCK_OK)
        return NULL;
    LIST_FOREACH(q, &c->inquiries, of_holder)
    {
        if (bytes_equal(q->path, command->paths[0]) && bytes_equal(q->hold.owner, command->owner))
            return q;
    }
    return NULL;
}

bool inquiry_confirmed(struct conn *c, const struct lock_command *command)
{
    struct inquiry *q =
        command->op == LOCK_OP_RENEW && command->ttl_ms == 0 ? inquiry_answered(c, command) : NULL;
    if (q == NULL)
        return false;
    struct try_list tries = TAILQ_HEAD_INITIALIZER(tries);
    TAILQ_CONCAT(&tries, &q->tries, link);
    if (TAILQ_EMPTY(&q->late)) {
        inquiry_end(q);
    } else {
        TAILQ_CONCAT(&q->tries, &q->late, link);
        TAILQ_REMOVE(&c->listener->inquiries, q, link);
        ask(q);
    }
    submit_all(c->listener, &tries);
    return true;
}

void inquiry_released(struct conn *c, const struct lock_command *command)
{
    struct listener *l = c->listener;
    bool whole = command->start == 0 && command->end == LOCK_RANGE_END;
    struct inquiry *q =
        command->op == LOCK_OP_RELEASE && whole ? inquiry_answered(c, command) : NULL;
    if (q == NULL)
        return;
    struct try_list tries = TAILQ_HEAD_INITIALIZER(tries);
    uint64_t token = q->hold.token;
    struct try *t;
    TAILQ_CONCAT(&tries, &q->tries, link);
    TAILQ_CONCAT(&tries, &q->late, link);
    inquiry_end(q);
    while ((t = TAILQ_FIRST(&tries)) != NULL) {
        struct lock_command tried;
        TAILQ_REMOVE(&tries, t, link);
        q = NULL; /* Others may hold it beside that one. */
        if (now(l) < t->due_ns &&
            translate_parse(&l->arena, bytes_of(t->packed, t->size), &tried) == 0)
            q = find_inquiry(l, &tried, token);
        if (q != NULL)
            wait_for(q, t);
        else
            submit(l, t);
    }
}

/* ---- No answer ----------------------------------------------------------------------------- */

static void give_up(struct inquiry *q)
{
    struct listener *l = q->holder->listener;
    struct try_list tries = TAILQ_HEAD_INITIALIZER(tries);
    TAILQ_CONCAT(&tries, &q->tries, link);
    TAILQ_CONCAT(&tries, &q->late, link);
    inquiry_end(q);
    submit_all(l, &tries);
}

void inquiry_abandon(struct conn *c)
{
    struct inquiry *q;
    while ((q = LIST_FIRST(&c->inquiries)) != NULL)
        give_up(q);
}

uint64_t inquiry_flush(struct listener *l, uint64_t now_ns)
{
    struct inquiry *q;
    while ((q = TAILQ_FIRST(&l->inquiries)) != NULL && q->due_ns <= now_ns)
        give_up(q);
    return q != NULL ? q->due_ns : UINT64_MAX;
}
