#include "fs/locks/flock/related_lock.h"

#include "fs/locks/flock/lock_owner.h"
#include "raftstore/base/lock_name.h"

#include <string.h>

#define SEARCH_MAX 256u /* Maximum number of locks, and of leases, to examine, newest first. */
#define CHECKS_MAX 16u  /* The same for the locks of relatives below each ancestor of the caller. */

struct search {
    struct fs *fs;
    const char *path;
    uid_t uid;
    struct process_id process;
    /* The calling process and its ancestors; read from /proc on first use. */
    struct lineage caller;
    bool is_read;
    unsigned n_checks[LINEAGE_MAX];
    size_t common; /* Length of the directory prefix shared with the best match. */
    uint64_t token;
};

/* Return true if the caller may act for a lock with these successors.  It inherits a relative's lock
 * only after that relative has exited, which costs system calls to find out. */
static bool is_callers(struct search *s, const struct process_id *successors, unsigned n)
{
    if (!s->is_read)
        (void)process_lineage(s->fs->processes, s->process, &s->caller); /* Empty on failure. */
    s->is_read = true;
    for (unsigned i = 0; i < n; i++) {
        for (unsigned k = 0; k < s->caller.n; k++) {
            if (process_equal(successors[i], s->caller.ids[k]))
                return i == 0 ||
                       (s->n_checks[k]++ < CHECKS_MAX &&
                        successors_authorize(s->fs->processes, successors, n, &s->caller));
        }
    }
    return false;
}

static void consider(struct search *s,
                     const char *path,
                     uint64_t token,
                     const struct process_id *successors,
                     unsigned n)
{
    size_t common = lock_name_common(bytes_str(path), bytes_str(s->path));
    if (common > s->common && is_callers(s, successors, n)) {
        s->common = common;
        s->token = token;
    }
}

static void search_lock_owners(struct search *s)
{
    const struct lock_file *f = s->fs->flock->lock_files;
    f = f != NULL ? ELMT_FROM_HH(f->hh.tbl, f->hh.tbl->tail) : NULL;
    for (unsigned n = 0; f != NULL && n < SEARCH_MAX; f = f->hh.prev, n++) {
        /* Skip the requested lock, which may have many waiters. */
        if (strcmp(f->path, s->path) == 0 ||
            lock_name_common(bytes_str(f->path), bytes_str(s->path)) <= s->common)
            continue;
        for (struct lock_owner *l = lock_file_first(f); l != NULL && n < SEARCH_MAX;
             l = LIST_NEXT(l, in_file), n++) {
            if (lock_owner_holds(l) && l->token != 0 && l->uid == s->uid)
                consider(s, f->path, l->token, l->successors, l->n_successors);
        }
    }
}

static void search_leases(struct search *s)
{
    const struct lease *l = s->fs->leases.by_token;
    l = l != NULL ? ELMT_FROM_HH(l->hh.tbl, l->hh.tbl->tail) : NULL;
    for (unsigned n = 0; l != NULL && n < SEARCH_MAX; l = l->hh.prev, n++) {
        if (l->state == LEASE_LIVE && l->uid == s->uid)
            consider(s, l->at->path, l->token, l->successors, l->n_successors);
    }
}

uint64_t related_lock_token(struct fs *fs, const char *path, uid_t uid, struct process_id process)
{
    struct search s = {.fs = fs, .path = path, .uid = uid, .process = process};
    /* No directory above the path can be locked: the mount's root has no tree lock. */
    if (strchr(path, '/') == NULL)
        return 0;
    search_lock_owners(&s);
    search_leases(&s);
    return s.token;
}
