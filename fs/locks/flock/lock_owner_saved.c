#include "fs/locks/flock/lock_owner_saved.h"

#include "fs/host/saved/saved_fields.h"
#include "fs/locks/flock/lock_owner_ranges.h"
#include "fs/locks/flock/request_state.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

/* A lock owner's requests that are still in progress although the kernel no longer waits for them,
 * in the form that its saved record uses. */
struct saved_orphans {
    size_t n;
    Saved__Orphan **list;
    struct {
        Saved__Orphan orphan;
        Saved__Range want;
    } all[];
};

static enum saved_step saved_step(const struct lock_request *r)
{
    switch (r->step) {
    case STEP_TRY_UPGRADE:
    case STEP_ACQUIRE:
        return SAVED_STEP_ACQUIRE;
    case STEP_AWAIT_RESTART:
        return SAVED_STEP_AWAIT_RESTART;
    case STEP_WAIT_FOR_CANCEL:
    case STEP_DROP_SHARED:
    case STEP_UNLOCK:
        return SAVED_STEP_RELEASE;
    default:
        return SAVED_STEP_UNDO;
    }
}

static void fill_orphan(const struct lock_request *r, Saved__Orphan *m, Saved__Range *want)
{
    *want = saved_range(r->want.start, r->want.end, r->want.mode);
    *m = (Saved__Orphan)SAVED__ORPHAN__INIT;
    m->step = (uint32_t)saved_step(r);
    m->want = want;
    m->sleeps = r->want.sleep && r->step != STEP_TRY_UPGRADE;
    /* A downgrade cannot be rolled back, so the replayed call must continue its check. */
    m->in_place = r->doubted_token != 0 ? r->has_downgraded && r->orphan != ORPHAN_FINAL
                                        : r->orphan == ORPHAN_IN_PLACE;
    m->thread = (uint32_t)r->request.caller.pid;
    m->doubted_token = r->doubted_token;
    m->lease = r->lease != NULL ? r->lease->token : 0;
}

/* Collect a lock owner's requests that must be saved for a daemon restart. Those of an owner whose
 * file is closed are not saved, because the client library undoes their commands. */
static struct saved_orphans *collect_orphans(const struct lock_owner *l)
{
    const struct lock_request *r;
    size_t n = 0;
    TAILQ_FOREACH(r, &l->requests, link)
        n += lock_request_outlives(r);
    if (n == 0 || l->handle == NULL)
        return NULL;
    struct saved_orphans *out = xcalloc(1, sizeof *out + n * sizeof out->all[0]);
    out->list = xcalloc(n, sizeof out->list[0]);
    TAILQ_FOREACH(r, &l->requests, link) {
        if (!lock_request_outlives(r))
            continue;
        fill_orphan(r, &out->all[out->n].orphan, &out->all[out->n].want);
        out->list[out->n] = &out->all[out->n].orphan;
        out->n++;
    }
    return out;
}

static void free_orphans(struct saved_orphans *o)
{
    if (o != NULL)
        free(o->list);
    free(o);
}

/* The caller frees `m->used`. */
static void fill_additional_links(const struct lock_owner *l, Saved__LockOwner *m)
{
    const struct lock_link *link;
    size_t n_alloc = 0;
    TAILQ_FOREACH(link, &l->links, in_owner) {
        if (link->handle == l->handle)
            continue;
        ARRAY_RESERVE(m->used, m->n_used, n_alloc);
        m->used[m->n_used++] = m->latest = link->handle->number;
    }
}

static void pack(const struct saved *s, struct buf *out)
{
    const struct lock_owner *l = (const struct lock_owner *)s;
    struct inline_ranges ranges;
    Saved__LockOwner m = SAVED__LOCK_OWNER__INIT;
    Saved__Process process = saved_process(l->process);
    struct saved_successors successors;
    Saved__Origin origin = saved_origin(l->origin);
    struct saved_orphans *orphans = collect_orphans(l);
    m.number = l->number;
    m.kind = (uint32_t)l->kind;
    m.path = pack_binary(bytes_str(l->path));
    m.parent_id = l->parent_id;
    m.file_id = l->file->file_id;
    m.granted_file_id = l->granted_file_id;
    m.kernel_owner = l->kernel_owner;
    m.handle = l->handle != NULL ? l->handle->number : 0;
    fill_additional_links(l, &m);
    m.text = pack_binary(bytes_str(l->text));
    lock_owner_ranges_fill(l, &ranges, &m);
    m.token = l->token;
    m.adopted = l->adopted != NULL ? l->adopted->token : 0;
    m.covered_by = l->covered_by != NULL ? l->covered_by->number : 0;
    m.replaces_lease = l->replacement != REPLACEMENT_NONE && l->ranges.n > 0;
    m.reinstate_by_boot_ns = l->reinstate_by_boot_ns;
    m.of_file = l->scope != SCOPE_FILE_OR_NAME;
    m.by_name = l->scope == SCOPE_FILE_BY_NAME;
    m.lost = l->lost;
    m.notice_dismissed = l->notice == NOTICE_DISMISSED;
    m.notice_reported = l->notice != NOTICE_NONE;
    m.job = l->mark.job;
    m.is_closed = l->is_closed;
    m.is_unlocked = l->is_unlocked;
    m.agent = l->agent;
    m.uid = l->uid;
    m.process = &process;
    m.origin = &origin;
    saved_successors_fill(&successors, l->successors, l->n_successors);
    m.successor_pids = successors.pids;
    m.successor_starts = successors.starts;
    m.n_successor_pids = m.n_successor_starts = l->n_successors;
    if (orphans != NULL) {
        m.orphans = orphans->list;
        m.n_orphans = orphans->n;
    }
    pack_add(out, &m.base);
    free(m.used);
    free_orphans(orphans);
}

const struct saved_type lock_owner_saved_type = {.kind = SAVED_LOCK_OWNER, .pack = pack};
