#include "fs/calls/proxy/permissions.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/wire/command_fields.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define NO_OWNER "-" /* A lock owner string that matches no hold: generated ones are longer. */

static const char no_search_permission[] = "no search permission on a parent directory";

/* ---- Modes -------------------------------------------------------------------------------- */

bool proxy_user_may_read(const struct access_user *u, const Hf__Node *node)
{
    if (node->type == LOCK_NODE_DIRECTORY)
        return user_access_allowed(u, node->uid, node->gid, node->perm, USER_ACCESS_READ);
    if (node->file != NULL && !user_access_allowed(u, node->file->uid, node->file->gid,
                                                   node->file->perm, USER_ACCESS_READ))
        return false;
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *h = node->holds[i];
        if (!user_access_allowed(u, h->uid, h->gid, h->perm, USER_ACCESS_READ))
            return false;
    }
    return true;
}

/* ---- Required lookups ---- */

bool proxy_is_own_owner(const struct access_user *u, struct bytes owner)
{
    char end[16];
    int n = snprintf(end, sizeof end, ":%u:", (unsigned)u->uid);
    const char *text = owner.data;
    if (n <= 0 || owner.size < (size_t)n + 16 ||
        memcmp(text + owner.size - 16 - (size_t)n, end, (size_t)n) != 0)
        return false;
    for (size_t i = owner.size - 16; i < owner.size; i++)
        if (strchr("0123456789abcdef", text[i]) == NULL || text[i] == '\0')
            return false;
    return true;
}

static uint64_t take_varint(struct bytes in, size_t *at)
{
    const uint8_t *p = in.data;
    uint64_t value = 0;
    for (unsigned shift = 0; *at < in.size && shift < 64; shift += 7) {
        value |= (uint64_t)(p[*at] & 0x7f) << shift;
        if (p[(*at)++] < 0x80)
            break;
    }
    return value;
}

bool proxy_frame_fits(struct bytes body)
{
    size_t at = 0;
    for (unsigned n = 0; n < PROXY_FRAME_FIELDS_MAX && at < body.size; n++) {
        uint64_t type = take_varint(body, &at) & 7, size = 0;
        if (type == PROTOBUF_C_WIRE_TYPE_VARINT)
            (void)take_varint(body, &at);
        else if (type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
            size = take_varint(body, &at);
        else
            size = type == PROTOBUF_C_WIRE_TYPE_64BIT ? 8 : 4;
        if (size > body.size - at)
            return false;
        at += size;
    }
    return at == body.size;
}

bool proxy_path_fits(struct bytes path)
{
    const char *text = path.data;
    unsigned n_components = 1;
    if (path.size > LOCK_PATH_BYTES_MAX)
        return false;
    for (size_t i = 0; i < path.size; i++) {
        if (text[i] == '\0')
            return false;
        n_components += text[i] == '/';
    }
    return n_components <= LOCK_COMPONENTS_MAX;
}

bool proxy_command_fits(const Hf__Command *c)
{
    for (size_t i = 0; i < c->n_paths; i++) {
        if (!proxy_path_fits(pack_bytes(c->paths[i])))
            return false;
    }
    return c->owner.len <= LOCK_OWNER_BYTES_MAX;
}

static void add_lookup(struct proxy_lookups *q, struct proxy_lookup a)
{
    if (q->n < PROXY_FACTS_MAX)
        q->list[q->n++] = a;
}

static int compare_lookups(const void *left, const void *right)
{
    const struct proxy_lookup *a = left, *b = right;
    if (a->question != b->question)
        return a->question < b->question ? -1 : 1;
    return bytes_compare(a->path, b->path);
}

static void sort_and_deduplicate(struct proxy_lookups *q)
{
    size_t n = 0;
    qsort(q->list, q->n, sizeof q->list[0], compare_lookups);
    for (size_t i = 0; i < q->n; i++) {
        if (n == 0 || compare_lookups(&q->list[n - 1], &q->list[i]) != 0)
            q->list[n++] = q->list[i];
    }
    q->n = n;
}

/* Advance *size to the length of the next ancestor directory of `path`. Start with SIZE_MAX; the
 * first result is 0, the root.
 *
 * Return: false if no ancestor is left. */
static bool next_directory(struct bytes path, size_t *size)
{
    if (path.size == 0)
        return false;
    if (*size == SIZE_MAX) {
        *size = 0;
        return true;
    }
    size_t from = *size == 0 ? 0 : *size + 1;
    const char *slash = memchr((const char *)path.data + from, '/', path.size - from);
    if (slash == NULL || slash == path.data) /* A leading slash would never advance `size`. */
        return false;
    *size = (size_t)(slash - (const char *)path.data);
    return true;
}

static void add_ancestor_lookups(struct proxy_lookups *q, struct bytes path)
{
    for (size_t size = SIZE_MAX; next_directory(path, &size);)
        add_lookup(q, (struct proxy_lookup){.path = bytes_of(path.data, size)});
}

void proxy_lookups_for_query(const Hf__Query *query, struct proxy_lookups *ret)
{
    struct bytes path = pack_bytes(query->path);
    ret->n = 0;
    add_ancestor_lookups(ret, path);
    if (query->what != HF__QUERY__WHAT__SHOW)
        add_lookup(ret, (struct proxy_lookup){.path = path});
}

/* Return true if the lock table itself restricts the command to the user's session or uid. */
static bool needs_no_lookup(const Hf__Command *c)
{
    return c->op == LOCK_OP_CANCEL || c->op == LOCK_OP_CONFIRM_STOP;
}

void proxy_lookups_for_command(const struct access_user *u,
                               const Hf__Command *c,
                               struct proxy_lookups *ret)
{
    bool own = proxy_is_own_owner(u, pack_bytes(c->owner));
    ret->n = 0;
    for (size_t i = 0; i < c->n_paths; i++) {
        struct bytes path = pack_bytes(c->paths[i]);
        if (c->op == LOCK_OP_BREAK) {
            add_ancestor_lookups(ret, path);
            continue;
        }
        if (c->op == LOCK_OP_ACQUIRE) {
            add_ancestor_lookups(ret, path);
            add_lookup(ret, (struct proxy_lookup){.path = path});
        }
        /* With LOCK_F_OWNER, the lock table itself checks that the hold has the user's owner. */
        if (needs_no_lookup(c) || (own && (c->flags & LOCK_F_OWNER) != 0))
            continue;
        if (c->token != 0 && c->op != LOCK_OP_ACQUIRE)
            add_lookup(ret, (struct proxy_lookup){PROXY_LOOKUP_HOLD, path, {0}, c->token});
        else if (!own)
            add_lookup(ret,
                       (struct proxy_lookup){PROXY_LOOKUP_OWNER, path, pack_bytes(c->owner), 0});
    }
    sort_and_deduplicate(ret);
}

/* ---- Authorization ---- */

static int compare_with_fact(const void *lookup, const void *fact)
{
    const struct proxy_fact *f = fact;
    return compare_lookups(
        lookup, &(struct proxy_lookup){.question = f->question, .path = bytes_str(f->path)});
}

static const struct proxy_fact *
fact_of(const struct proxy_facts *facts, enum proxy_lookup_type question, struct bytes path)
{
    const struct proxy_lookup key = {.question = question, .path = path};
    if (facts->n == 0)
        return NULL;
    return bsearch(&key, facts->list, facts->n, sizeof facts->list[0], compare_with_fact);
}

/* Check that all lookups succeeded. If the cluster denied one to the mount, the request is denied
 * too. */
static enum proxy_verdict check_facts(const struct proxy_facts *facts, const char **ret_why)
{
    enum proxy_verdict verdict = PROXY_ALLOW;
    for (size_t i = 0; i < facts->n; i++) {
        if (facts->list[i].status == -EACCES) {
            *ret_why = "the cluster's access policy denies this mount access to the path";
            return PROXY_DENY;
        }
        if (facts->list[i].status != 0)
            verdict = PROXY_UNKNOWN;
    }
    return verdict;
}

/* Check search permission on each existing ancestor of `path`.
 *
 * @ret_last: the deepest existing ancestor; NULL if none is known.
 * @ret_whole: true if that ancestor is the parent of `path`.
 * Return: false if the user may not search an ancestor. */
static bool walk(const struct access_user *u,
                 const struct proxy_facts *facts,
                 struct bytes path,
                 const struct proxy_fact **ret_last,
                 bool *ret_whole)
{
    *ret_last = NULL;
    *ret_whole = false;
    for (size_t size = SIZE_MAX; next_directory(path, &size);) {
        const struct proxy_fact *f = fact_of(facts, PROXY_LOOKUP_PATH, bytes_of(path.data, size));
        if (f == NULL || f->type != LOCK_NODE_DIRECTORY)
            return *ret_last != NULL;
        if (!user_access_allowed(u, f->uid, f->gid, f->perm, USER_ACCESS_EXECUTE))
            return false;
        *ret_last = f;
    }
    *ret_whole = true;
    return *ret_last != NULL;
}

static bool authorize_path(const struct access_user *u,
                           const struct proxy_facts *facts,
                           const Hf__Command *c,
                           struct bytes path,
                           const char **ret_why)
{
    const struct proxy_fact *directory, *file = fact_of(facts, PROXY_LOOKUP_PATH, path);
    bool whole;
    if (!walk(u, facts, path, &directory, &whole)) {
        *ret_why = no_search_permission;
        return false;
    }
    bool tree = whole && lock_name_is_tree(path);
    /* An implicit directory comes and goes with its locks, so it counts as missing. */
    bool is_sticky_tree = tree && !directory->is_implicit && (directory->perm & S_ISVTX) != 0;
    if (is_sticky_tree && u->uid != 0 && u->uid != directory->uid) {
        *ret_why = "the directory has the sticky bit, so only its owner can lock the tree";
        return false;
    }
    bool exists = whole && !tree && file != NULL && file->exists;
    bool may_create =
        user_access_allowed(u, directory->uid, directory->gid, directory->perm, USER_ACCESS_WRITE);
    if (exists && !(file->ends_with_holds && may_create) &&
        !user_access_allowed(u, file->uid, file->gid, file->perm, USER_ACCESS_READ) &&
        !user_access_allowed(u, file->uid, file->gid, file->perm, USER_ACCESS_WRITE)) {
        *ret_why = "the file is neither readable nor writable; ask its owner to change its mode";
        return false;
    }
    if (may_create)
        return true;
    bool opens = exists && c->ttl_ms == 0;
    if (!opens)
        *ret_why = "the parent directory is not writable";
    return opens;
}

static bool authorize_acquire(const struct access_user *u,
                              const struct proxy_facts *facts,
                              Hf__Command *c,
                              const char **ret_why)
{
    const struct proxy_fact *directory;
    bool whole;
    for (size_t i = 0; i < c->n_paths; i++) {
        struct bytes path = pack_bytes(c->paths[i]);
        const struct proxy_fact *owner = fact_of(facts, PROXY_LOOKUP_OWNER, path);
        if (!authorize_path(u, facts, c, path, ret_why))
            return false;
        if (owner != NULL && owner->has_match && !owner->is_own) {
            *ret_why = "another user holds or waits for the lock under the same owner name; choose "
                       "a different name";
            return false;
        }
    }
    if (c->n_paths > 0 && walk(u, facts, pack_bytes(c->paths[0]), &directory, &whole) &&
        (directory->perm & S_ISGID) != 0)
        c->gid = directory->gid;
    return true;
}

/* Authorize a command on an existing hold, such as a renewal or release. The hold must belong to
 * the requesting user. */
static bool authorize_hold(const struct proxy_facts *facts, Hf__Command *c, const char **ret_why)
{
    static uint8_t no_owner[] = NO_OWNER;
    bool none = facts->n > 0;
    /* The lock table decides on the release of another user's hold, and of one that was broken. */
    if (c->op == LOCK_OP_RELEASE && c->token != 0 && c->flags == LOCK_F_IDLE && facts->n == 1 &&
        !facts->list[0].is_own) {
        c->flags |= LOCK_F_TEAM;
        c->owner = (ProtobufCBinaryData){}; /* The audit log would take a subject from it. */
        return true;
    }
    for (size_t i = 0; i < facts->n; i++) {
        const struct proxy_fact *f = &facts->list[i];
        none = none && !f->has_match;
        if (f->has_match && !f->is_own) {
            *ret_why = c->op == LOCK_OP_RELEASE
                           ? "another user holds the lock; releasing it requires --token, and "
                             "version 2.0 on all nodes"
                           : "another user holds the lock";
            return false;
        }
    }
    /* No hold was found, so replace the command's owner string with one that cannot match a hold
     * that another user acquires later.  The result is then "not held", or the cached result of a
     * retried command. */
    if (none) {
        c->owner = pack_binary(bytes_of(no_owner, sizeof no_owner - 1));
        c->flags |= c->token != 0 ? LOCK_F_OWNER : 0;
    }
    return true;
}

/* Return true if `path` starts with "/", which marks a target that has no path in the tree: a file
 * identity, or the lock of a removed file ("/removed/ID").  Unprivileged users may not name such
 * targets, because file modes are checked along the path. */
static bool is_outside_tree(ProtobufCBinaryData path)
{
    return path.len > 0 && path.data[0] == '/';
}

static bool names_only_paths(const Hf__Command *c)
{
    for (size_t i = 0; i < c->n_paths; i++) {
        if (is_outside_tree(c->paths[i]))
            return false;
    }
    return true;
}

#define IS_SET_U32(field)   ((field) != 0)
#define IS_SET_U64(field)   ((field) != 0)
#define IS_SET_BYTES(field) ((field).len != 0)

#define CHECK_ANY_USER(type, field)
#define CHECK_PRIVILEGED(type, field) is_privileged |= IS_SET_##type(field);

#define CHECK_FIELD(number, type, name, member, level, sender) CHECK_##sender(type, c->name)

static bool has_privileged_field(const Hf__Command *c)
{
    bool is_privileged = c->base.n_unknown_fields != 0;
    COMMAND_FIELDS(CHECK_FIELD)
    return is_privileged;
}

bool proxy_allows_query(const Hf__Query *q)
{
    bool is_by_path = q->parent_id == 0 && q->file_id == 0 && !q->or_name;
    return q->base.n_unknown_fields == 0 && is_by_path && !is_outside_tree(q->path);
}

bool proxy_is_team_break(const Hf__Command *c)
{
    return c->op == LOCK_OP_BREAK && c->flags == 0 && c->n_paths == 1 && c->target_session == 0;
}

bool proxy_allows_command(const Hf__Command *c, const char **ret_why)
{
    const uint32_t flags = LOCK_F_PARENTS | LOCK_F_ANYWHERE | LOCK_F_UNTOUCHED | LOCK_F_OWNER |
                           LOCK_F_NO_LESS | LOCK_F_ANY | LOCK_F_RELEASE | LOCK_F_CONFIRM |
                           LOCK_F_IDLE;
    size_t n_paths_max = (c->flags & LOCK_F_ANY) != 0 ? LOCK_POOL_MAX : LOCK_PATHS_MAX;
    bool known = !has_privileged_field(c) && (c->flags & ~flags) == 0 && names_only_paths(c);
    *ret_why = "through a mount's socket, only root or the mount's owner may send this request";
    switch (c->op) {
    case LOCK_OP_SESSION_OPEN:
        return known && (c->session_number == 0 || c->n_paths <= LOCK_PATHS_MAX);
    case LOCK_OP_SESSION_KEEPALIVE:
    case LOCK_OP_SESSION_CLOSE:
    case LOCK_OP_CANCEL:
        return known;
    case LOCK_OP_ACQUIRE:
        return known && c->kind == LOCK_KIND_API && c->n_paths > 0 && c->n_paths <= n_paths_max;
    case LOCK_OP_RENEW:
    case LOCK_OP_RELEASE:
    case LOCK_OP_CONVERT:
    case LOCK_OP_NOTE:
    case LOCK_OP_CONFIRM_STOP:
        return known && c->n_paths == 1;
    case LOCK_OP_BREAK:
        *ret_why =
            "only an administrator may break with --now, --session, --host or --user; use "
            "'holdfast break PATH --token N', which waits for the holder to stop, or run the "
            "command as root on a node";
        return known && proxy_is_team_break(c);
    default:
        return false;
    }
}

bool proxy_user_may_break(const struct access_user *u,
                          const struct proxy_facts *facts,
                          struct bytes path)
{
    const struct proxy_fact *d;
    bool whole;
    return walk(u, facts, path, &d, &whole) &&
           user_access_allowed(u, d->uid, d->gid, d->perm, USER_ACCESS_WRITE) &&
           ((d->perm & S_ISVTX) == 0 || u->uid == d->uid);
}

enum proxy_verdict proxy_authorize_command(const struct access_user *u,
                                           const struct proxy_facts *facts,
                                           Hf__Command *c,
                                           const char **ret_why)
{
    enum proxy_verdict verdict = check_facts(facts, ret_why);
    if (verdict != PROXY_ALLOW || needs_no_lookup(c))
        return verdict;
    if (c->op == LOCK_OP_BREAK) {
        *ret_why =
            "a break requires the right to remove other users' files in the lock's directory: "
            "write permission and, if it has the sticky bit, ownership; ask the holder or an "
            "administrator";
        return proxy_user_may_break(u, facts, pack_bytes(c->paths[0])) ? PROXY_ALLOW : PROXY_DENY;
    }
    bool yes = c->op == LOCK_OP_ACQUIRE ? authorize_acquire(u, facts, c, ret_why)
                                        : authorize_hold(facts, c, ret_why);
    return yes ? PROXY_ALLOW : PROXY_DENY;
}

enum proxy_verdict proxy_authorize_query(const struct access_user *u,
                                         const struct proxy_facts *facts,
                                         const Hf__Query *q,
                                         const char **ret_why)
{
    const struct proxy_fact *last, *itself;
    struct bytes path = pack_bytes(q->path);
    bool whole;
    enum proxy_verdict verdict = check_facts(facts, ret_why);
    if (verdict != PROXY_ALLOW)
        return verdict;
    if (path.size > 0 && !walk(u, facts, path, &last, &whole)) {
        *ret_why = no_search_permission;
        return PROXY_DENY;
    }
    itself = q->what != HF__QUERY__WHAT__SHOW ? fact_of(facts, PROXY_LOOKUP_PATH, path) : NULL;
    if (itself != NULL && itself->type == LOCK_NODE_DIRECTORY &&
        !user_access_allowed(u, itself->uid, itself->gid, itself->perm,
                             USER_ACCESS_READ | USER_ACCESS_EXECUTE)) {
        *ret_why = "the directory is not readable";
        return PROXY_DENY;
    }
    return PROXY_ALLOW;
}
