/* Quota accounts and limits.  See quota.h. */
#include "raftstore/lock/layer_record.h"

#include <assert.h>
#include <stdlib.h>

#define SUBJECT_PREFIX "http/"
#define SYSTEM_SUFFIX  ":system"
/* Files and directories that a lock needs, and the sessions of system accounts, may exceed a limit
 * by 1/RESERVE_SHARE of it. */
#define RESERVE_SHARE 4u
/* Lowest session quota of a system account.  It is below the reserve, which one host must not fill. */
#define SYSTEM_SESSIONS_MIN 12288u

_Static_assert(sizeof SUBJECT_PREFIX - 1 + LOCK_SUBJECT_BYTES_MAX <= LOCK_USER_BYTES_MAX &&
                   LOCK_HOST_BYTES_MAX + sizeof ":4294967295" <= LOCK_USER_BYTES_MAX,
               "both forms of a user's name fit");

/* ---- Accounts ---- */

struct bytes account_name(const struct account *a)
{
    return a != NULL ? bytes_of(a->name, a->name_size) : bytes_of(NULL, 0);
}

struct bytes account_host(const struct account *a)
{
    size_t prefix = sizeof SUBJECT_PREFIX - 1;
    if (a == NULL || (a->name_size >= prefix && memcmp(a->name, SUBJECT_PREFIX, prefix) == 0))
        return bytes_of(NULL, 0);
    size_t end = a->name_size;
    while (end > 0 && a->name[end - 1] != ':')
        end--;
    return bytes_of(a->name, end > 0 ? end - 1 : 0);
}

static int account_order(const struct account *a, const struct account *b)
{
    return bytes_compare(account_name(a), account_name(b));
}

RB_GENERATE(account_tree, account, entry, account_order)

static struct account_tree *accounts_of(const struct lock_table *t)
{
    /* The tree macros do not accept const. */
    return (struct account_tree *)(uintptr_t)&t->accounts;
}

static struct account *account_find(const struct lock_table *t, struct bytes name)
{
    struct account *a = RB_ROOT(&t->accounts);
    int order;
    while (a != NULL && (order = bytes_compare(name, account_name(a))) != 0)
        a = order < 0 ? RB_LEFT(a, entry) : RB_RIGHT(a, entry);
    return a;
}

static void mark_for_sweep(struct lock_table *t, struct account *a)
{
    if (!a->may_be_idle)
        SLIST_INSERT_HEAD(&t->idle_accounts, a, idle_entry);
    a->may_be_idle = true;
}

struct account *account_need(struct lock_table *t, struct bytes name)
{
    assert(name.size <= LOCK_USER_BYTES_MAX);
    struct account *a = account_find(t, name);
    if (a != NULL || name.size == 0)
        return a;
    a = xcalloc(1, sizeof *a + name.size);
    a->name_size = (uint8_t)name.size;
    memcpy(a->name, name.data, name.size);
    RB_INSERT(account_tree, &t->accounts, a);
    mark_for_sweep(t, a);
    return a;
}

static char *prepend(char *p, struct bytes text)
{
    if (text.size > 0)
        memcpy(p - text.size, text.data, text.size);
    return p - text.size;
}

struct account *account_of_command(const struct op *o)
{
    const struct lock_command *c = o->c;
    bool creates = c->op == LOCK_OP_ACQUIRE || c->op == LOCK_OP_MKDIR || c->op == LOCK_OP_WRITE ||
                   c->op == LOCK_OP_LINK || c->op == LOCK_OP_RENAME;
    bool opens = c->op == LOCK_OP_SESSION_OPEN && !old_has_no_session_quota(o->t);
    if (!opens && (!creates || old_charges_no_user(o->t)))
        return NULL;
    struct bytes host = opens ? c->host : bytes_of(o->s->host, o->s->host_size);
    char name[LOCK_USER_BYTES_MAX], *end = name + sizeof name, *p = end;
    if (opens && c->uid == 0 && c->pid == 0) {
        p = prepend(prepend(p, bytes_str(SYSTEM_SUFFIX)), host);
    } else if (!opens && c->subject.size > 0) {
        p = prepend(prepend(p, c->subject), bytes_str(SUBJECT_PREFIX));
    } else {
        /* A uid of UINT32_MAX means "keep the file's owner". In that case charge uid 0, the default
         * owner of a new file. */
        uint32_t uid = c->uid == UINT32_MAX ? 0 : c->uid;
        do {
            *--p = (char)('0' + uid % 10);
            uid /= 10;
        } while (uid != 0);
        *--p = ':';
        p = prepend(p, host);
    }
    return account_need(o->t, bytes_of(p, (size_t)(end - p)));
}

uint64_t quota_reserved(enum lock_resource resource)
{
    return resource == LOCK_RESOURCE_FILE_BYTES ? 65536 : 100;
}

/* Return an account's usage if the reserved quota could have allowed it, and otherwise 0. */
static uint64_t small_usage(const struct account *a, enum lock_resource resource)
{
    uint64_t quota = quota_reserved(resource);
    return a->used[resource] <= quota + quota / RESERVE_SHARE ? a->used[resource] : 0;
}

void account_charge(
    struct lock_table *t, struct account *a, enum lock_resource resource, uint64_t n, bool add)
{
    if (a == NULL)
        return;
    assert(add || a->used[resource] >= n);
    t->used_by_small[resource] -= small_usage(a, resource);
    a->used[resource] += add ? n : -n;
    t->used_by_small[resource] += small_usage(a, resource);
    if (a->used[resource] == 0)
        mark_for_sweep(t, a);
}

void account_charge_session(struct lock_table *t, const struct session *s, bool add)
{
    if (s->account != NULL && s->lapsed)
        s->account->n_lapsed += add ? 1 : -1;
    account_charge(t, s->account, LOCK_RESOURCE_SESSIONS, !s->lapsed, add);
}

static bool account_is_idle(const struct account *a)
{
    uint64_t any = a->n_lapsed;
    for (unsigned i = 0; i < LOCK_RESOURCES; i++)
        any |= a->used[i];
    return any == 0;
}

void accounts_sweep(struct lock_table *t)
{
    struct account *a;
    t->payer = NULL;
    while ((a = SLIST_FIRST(&t->idle_accounts)) != NULL) {
        SLIST_REMOVE_HEAD(&t->idle_accounts, idle_entry);
        a->may_be_idle = false;
        if (account_is_idle(a)) {
            RB_REMOVE(account_tree, &t->accounts, a);
            free(a);
        }
    }
}

void accounts_free(struct lock_table *t)
{
    struct account *a;
    while ((a = RB_ROOT(&t->accounts)) != NULL) {
        RB_REMOVE(account_tree, &t->accounts, a);
        free(a);
    }
}

/* ---- Limits ---- */

struct lock_limits lock_limits_default(void)
{
    return (struct lock_limits){
        .holds_max = 4194304,
        .holds_per_session_max = 131072,
        .waiters_max = 1048576,
        .sessions_max = 65536,
        .directories_max = 65536,
        .files_max = LOCK_FILES_MAX,
        .file_bytes_max = LOCK_FILES_BYTES_MAX,
        .user_sessions_max = 4096,
    };
}

uint64_t lock_limits_quota(const struct lock_limits *l, enum lock_resource resource)
{
    const uint64_t quotas[LOCK_RESOURCES] = {
        [LOCK_RESOURCE_HOLDS] = l->holds_max,
        [LOCK_RESOURCE_SESSION_HOLDS] = l->holds_per_session_max,
        [LOCK_RESOURCE_FILES] = l->files_max,
        [LOCK_RESOURCE_FILE_BYTES] = l->file_bytes_max,
        [LOCK_RESOURCE_DIRECTORIES] = l->directories_max,
        [LOCK_RESOURCE_SESSIONS] = l->user_sessions_max,
    };
    return quotas[resource];
}

uint64_t quota_total(const struct lock_table *t, enum lock_resource resource)
{
    if (resource == LOCK_RESOURCE_SESSIONS)
        return t->limits.sessions_max;
    return old_limits_are_totals(t) ? lock_limits_quota(&t->limits, resource)
                                    : quota_total_of(&t->limits, resource);
}

uint64_t quota_total_of(const struct lock_limits *l, enum lock_resource resource)
{
    uint64_t quota = lock_limits_quota(l, resource);
    /* The limit for all users together is a multiple of the per-user quota. The factor is smaller
     * for holds, because they dominate memory and all holds of a session are released in a single
     * step. */
    bool is_hold = resource == LOCK_RESOURCE_HOLDS || resource == LOCK_RESOURCE_SESSION_HOLDS;
    const struct lock_limits defaults = lock_limits_default();
    uint64_t base = lock_limits_quota(&defaults, resource);
    /* A quota below the default does not lower the total, so more users fit. */
    base = quota > base ? quota : base;
    return (base < LOCK_QUOTA_MAX ? base : LOCK_QUOTA_MAX) * (is_hold ? 2 : 4);
}

static bool fits(const struct lock_table *t, uint64_t amount, uint64_t limit, bool for_lock)
{
    return amount <= limit ||
           (for_lock && !old_limits_are_totals(t) && amount - limit <= limit / RESERVE_SHARE);
}

/* Record that the limit of account `a`, or of all users if NULL, is reached.  Return: false. */
static bool
refuse(struct lock_table *t, const struct account *a, enum lock_resource resource, uint64_t limit)
{
    t->exceeded = (struct lock_exceeded){.resource = resource, .limit = limit};
    if (a != NULL)
        t->exceeded.user = effects_keep(t, account_name(a));
    return false;
}

/* Return true if `n` more units of a resource fit the account's quota and the total.
 * @used: current usage of the cluster, or of the session for LOCK_RESOURCE_SESSION_HOLDS. */
static bool has_room(struct lock_table *t,
                     const struct account *a,
                     enum lock_resource resource,
                     uint64_t used,
                     uint64_t n,
                     bool for_lock)
{
    uint64_t quota = lock_limits_quota(&t->limits, resource);
    /* Skip the per-user check while the usage of the whole cluster or session stays within one
     * user's quota. For session holds, this gives each session a full quota, although the account
     * sums the holds of all the user's sessions. */
    if (fits(t, used + n, quota, for_lock))
        return true;
    if (a != NULL && !fits(t, a->used[resource] + n, quota, for_lock))
        return refuse(t, a, resource, quota);
    uint64_t total = quota_total(t, resource);
    return fits(t, used + n, total, for_lock) || refuse(t, NULL, resource, total);
}

bool room_for_session(struct lock_table *t, const struct account *a)
{
    const enum lock_resource resource = LOCK_RESOURCE_SESSIONS;
    size_t suffix = sizeof SYSTEM_SUFFIX - 1;
    bool is_system = a->name_size >= suffix &&
                     memcmp(a->name + a->name_size - suffix, SYSTEM_SUFFIX, suffix) == 0;
    uint64_t quota = t->limits.user_sessions_max, total = t->limits.sessions_max;
    if (is_system && quota < SYSTEM_SESSIONS_MIN)
        quota = SYSTEM_SESSIONS_MIN;
    if (a->used[resource] >= quota)
        return refuse(t, a, resource, quota);
    return fits(t, t->n_sessions - t->n_lapsed + 1, total, is_system) ||
           refuse(t, NULL, resource, total);
}

bool room_for_holds(struct lock_table *t,
                    const struct account *a,
                    const struct session *s,
                    uint64_t n)
{
    return has_room(t, a, LOCK_RESOURCE_HOLDS, t->n_holds + t->n_reserved, n, false) &&
           (s == NULL ||
            has_room(t, a, LOCK_RESOURCE_SESSION_HOLDS, s->n_holds + s->n_reserved, n, false));
}

bool room_for_files(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock)
{
    return n == 0 || has_room(t, a, LOCK_RESOURCE_FILES, t->n_file_names, n, for_lock);
}

bool room_for_file_bytes(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock)
{
    return n == 0 || has_room(t, a, LOCK_RESOURCE_FILE_BYTES, t->n_file_bytes, n, for_lock);
}

bool room_for_directories(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock)
{
    return n == 0 || has_room(t, a, LOCK_RESOURCE_DIRECTORIES, t->n_directories, n, for_lock);
}

bool room_for_parents(struct lock_table *t, const struct place *p, uint64_t n, bool for_lock)
{
    if (p->parent->is_directory)
        return room_for_directories(t, t->payer, n, for_lock);
    /* The first directory replaces a mkdir lease and is charged to the lease's holder. */
    const struct hold *lease = p->parent->holds;
    return room_for_directories(t, lease->account, n, for_lock || lease->kind == LOCK_KIND_MKDIR) &&
           (n <= 1 || room_for_directories(t, t->payer, n, for_lock));
}

/* ---- Reports ---- */

struct lock_quota_view lock_quota(const struct lock_table *t, enum lock_resource resource)
{
    struct lock_quota_view v = {
        .quota = lock_limits_quota(&t->limits, resource),
        .total = quota_total(t, resource),
    };
    struct account *a;
    RB_FOREACH(a, account_tree, accounts_of(t)) {
        unsigned at = v.n_users;
        while (at > 0 && v.users[at - 1].used < a->used[resource])
            at--;
        if (a->used[resource] == 0 || at == LOCK_TOP_USERS)
            continue;
        v.n_users += v.n_users < LOCK_TOP_USERS;
        memmove(&v.users[at + 1], &v.users[at], (v.n_users - 1 - at) * sizeof v.users[0]);
        v.users[at].name = account_name(a);
        v.users[at].used = a->used[resource];
    }
    return v;
}

/* ---- Consistency ---- */

/* Add `n` to the recomputed usage of account `a`, for the consistency check.
 * @sum: an otherwise empty table whose accounts collect the recomputed usage. */
static void
recount(struct lock_table *sum, const struct account *a, enum lock_resource resource, uint64_t n)
{
    account_charge(sum, account_need(sum, account_name(a)), resource, n, true);
}

static uint64_t name_bytes(const struct path_node *n)
{
    return n == NULL ? 0
                     : (n->is_directory ? name_bytes(n->entries) : n->name_size) +
                           name_bytes(n->child[0]) + name_bytes(n->child[1]);
}

static void recount_hold(void *arg, struct hold *h)
{
    ((struct lock_table *)arg)->n_hold_bytes += hold_bytes(h);
    recount(arg, h->account, LOCK_RESOURCE_HOLDS, 1);
    recount(arg, h->account, LOCK_RESOURCE_SESSION_HOLDS, h->ttl_ms == 0);
}

static void recount_all(struct lock_table *sum, struct lock_table *t)
{
    struct waiter *w;
    struct small_file *f;
    struct directory *d;
    struct session *s;
    RB_FOREACH(s, session_tree, &t->sessions) {
        recount(sum, s->account, LOCK_RESOURCE_SESSIONS, !s->lapsed);
    }
    tokens_visit(&t->tokens, recount_hold, sum);
    TAILQ_FOREACH(w, &t->waiters, all_entry) {
        sum->n_hold_bytes += waiter_bytes(w);
        recount(sum, w->account, LOCK_RESOURCE_HOLDS, waiter_need(w));
        recount(sum, w->account, LOCK_RESOURCE_SESSION_HOLDS, waiter_need(w));
    }
    RB_FOREACH(f, small_file_tree, &t->files) {
        recount(sum, f->account, LOCK_RESOURCE_FILES, f->n_names);
        recount(sum, f->account, LOCK_RESOURCE_FILE_BYTES, f->size);
    }
    RB_FOREACH(d, directory_tree, &t->directories) {
        recount(sum, d->account, LOCK_RESOURCE_DIRECTORIES, 1);
    }
}

const char *accounts_check(const struct lock_table *t)
{
    struct lock_table sum = {0};
    const char *why = NULL;
    struct account *a;
    recount_all(&sum, (struct lock_table *)(uintptr_t)t);
    RB_FOREACH(a, account_tree, accounts_of(t)) {
        const struct account *counted = account_find(&sum, account_name(a));
        if (counted == NULL || memcmp(counted->used, a->used, sizeof a->used) != 0)
            why = "corrupt lock table: a user's quota usage does not match the objects charged to "
                  "that user";
    }
    if (sum.n_hold_bytes != t->n_hold_bytes ||
        memcmp(sum.used_by_small, t->used_by_small, sizeof sum.used_by_small) != 0 ||
        name_bytes(t->root) + name_bytes(t->removed) != t->n_name_bytes)
        why = "corrupt lock table: the estimate of its memory does not match the objects";
    accounts_free(&sum);
    return why;
}
