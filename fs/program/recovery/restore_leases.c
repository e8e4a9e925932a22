#include "fs/program/recovery/restore_leases.h"
#include "fs/host/saved/saved_fields.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/state/lease/auto_renew.h"
#include "fs/state/lease/lease_saved.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

struct found_lease {
    const Saved__Lease *lease; /* The parsed record, allocated in the arena of leases_restore(). */
    uint64_t place;
};

static int by_token(const void *a, const void *b)
{
    uint64_t x = ((const struct found_lease *)a)->lease->token,
             y = ((const struct found_lease *)b)->lease->token;
    return x < y ? -1 : x > y;
}

static bool is_valid(const Saved__Lease *m)
{
    bool has_valid_path = m->path.len > 0 && memchr(m->path.data, '\0', m->path.len) == NULL;
    bool has_valid_state =
        m->state == LEASE_ENDED || (m->state < LEASE_ENDED && m->until_boot_ns != 0);
    return m->token != 0 && has_valid_path && has_valid_state &&
           m->n_successor_pids == m->n_successor_starts;
}

/* Versions before 0.6.0 did not save whether a lease that `keep` took over is exclusive. */
static enum lease_use use_of(const Saved__Lease *m)
{
    if (m->use == LEASE_UNPINNED && m->parent_id != 0)
        return LEASE_SHARED;
    return m->use <= LEASE_SHARED ? (enum lease_use)m->use : LEASE_SHARED;
}

static void restore_one(struct lease_table *t, const struct found_lease *f)
{
    const Saved__Lease *m = f->lease;
    struct client_lease_state state = {m->ttl_ms,      m->until_boot_ns, m->stamp_ns,
                                       m->cap_boot_ns, m->n_clusters,    m->cap_ttl_ms,
                                       m->own_ttl_ms,  m->reserved_ms};
    char *path = pack_text(m->path);
    struct lease *h = leases_add_again(t, path, m->token, (enum lease_state)m->state,
                                       m->state != LEASE_ENDED ? &state : NULL);
    free(path);
    if (h == NULL)
        return;
    h->saved.place = f->place;
    h->left = m->left;
    h->is_leaving = m->left && m->state != LEASE_ENDED;
    h->lost = m->lost;
    h->use = use_of(m);
    h->is_unheld = m->is_unheld;
    h->lock_token = m->lock_token;
    h->is_provisional_dir = m->is_provisional_dir;
    h->file_id = m->file_id != 0 ? m->file_id : m->token;
    h->parent_id = m->parent_id;
    h->is_published = m->is_published;
    h->is_private = m->is_private;
    /* Version 1.0.0 does not save the field, but keeps renewing a lock file after a rollback. */
    h->stores_text |= m->stores_text || (m->has_succession && !t->keep_all);
    h->is_draft_truncated = m->is_draft_truncated;
    h->draft_state = (enum lease_draft_state)m->draft_state;
    buf_add(&h->draft, m->draft.data, m->draft.len);
    lease_set_lock_delay(h, m->grace_ms);
    h->grace_ms = m->grace_ms + m->reserved_ms; /* The job of an ended lease may still run. */
    h->uid = m->uid;
    user_charge_begin(&h->charge, t->usages, h->uid, USER_OBJECT_LEASE);
    user_charge_set(&h->charge, h->draft.size);
    h->moved_index = m->moved_index;
    h->origin = saved_job_origin(m->origin);
    h->successors = saved_successors_take(m->successor_pids, m->n_successor_pids,
                                          m->successor_starts, &h->n_successors);
    h->may_be_directory = m->may_be_directory;
    h->was_renewed = m->was_renewed;
    lease_job_restore(h, m);
    if (h->state != LEASE_ENDED)
        auto_renew_restore(h, m);
}

int leases_restore(struct fs *fs)
{
    struct arena arena;
    struct record r = {0};
    struct found_lease *found = NULL;
    size_t n = 0, n_alloc = 0;
    pending_commands_begin(fs);
    arena_init(&arena);
    while (records_next(fs->saved.records, r.place, &r)) {
        if (r.kind != SAVED_LEASE)
            continue;
        const Saved__Lease *m =
            (const Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content);
        if (m == NULL || !is_valid(m)) {
            uint64_t place = r.place;
            LOG_ERROR("cannot restore a lease after a daemon restart: the lease's saved record is "
                      "corrupt, so the mount no longer renews it",
                      "bytes=%zu", r.content.size);
            records_remove(fs->saved.records, &place);
            continue;
        }
        ARRAY_RESERVE(found, n, n_alloc);
        found[n++] = (struct found_lease){m, r.place};
    }
    if (n > 0)
        qsort(found, n, sizeof found[0], by_token);
    for (size_t i = 0; i < n; i++)
        restore_one(&fs->leases, &found[i]);
    free(found);
    arena_deinit(&arena);
    return 0;
}

void leases_restored(struct fs *fs)
{
    struct lease *h, *next;
    HASH_ITER(hh, fs->leases.by_token, h, next)
    {
        if (h->state == LEASE_RELEASING && !h->left)
            cluster_release(fs, h->at->path, h->token);
        else if (lease_check(h))
            auto_renew_restored(h);
        lease_unref(h); /* Drop the reference from leases_add_again(). */
    }
}
