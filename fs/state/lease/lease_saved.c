#include "fs/state/lease/lease_saved.h"

#include "fs/host/saved/saved_fields.h"
#include "fs/state/lease/auto_renew.h"
#include "raftstore/client/lease.h"
#include "raftstore/wire/pack.h"

static void pack_deadline(const struct lease *h, Saved__Lease *m)
{
    if (h->deadline == NULL)
        return;
    struct client_lease_state state = client_lease_state(h->deadline);
    m->ttl_ms = state.ttl_ms;
    m->until_boot_ns = state.until_boot_ns;
    m->stamp_ns = state.stamp_ns;
    m->cap_boot_ns = state.cap_boot_ns;
    m->cap_ttl_ms = state.cap_ttl_ms;
    m->own_ttl_ms = state.own_ttl_ms;
    m->n_clusters = state.n_clusters;
}

static void pack(const struct saved *s, struct buf *out)
{
    const struct lease *h = (const struct lease *)s;
    Saved__Lease m = SAVED__LEASE__INIT;
    struct saved_successors successors, renewers;
    struct auto_renew_record holder;
    Saved__Origin origin = saved_origin(h->origin);
    m.origin = &origin;
    m.token = h->token;
    m.path = pack_binary(bytes_str(h->at->path));
    m.state = h->for_request ? LEASE_LIVE : (uint32_t)h->state;
    /* The next daemon cannot complete the change of an ended lease if the command was never sent. */
    m.left = h->left && !h->for_request && !(h->is_leaving && h->state == LEASE_ENDED);
    m.lost = h->lost;
    m.use = (uint32_t)h->use;
    m.locked = lease_is_locked(h);
    m.is_unheld = h->is_unheld;
    m.lock_token = h->lock_token;
    m.is_provisional_dir = h->is_provisional_dir;
    m.file_id = h->file_id != h->token ? h->file_id : 0;
    m.parent_id = h->parent_id;
    m.is_published = h->is_published;
    m.is_private = h->is_private;
    m.stores_text = h->stores_text;
    m.draft_state = (uint32_t)h->draft_state;
    m.is_draft_truncated = h->is_draft_truncated;
    m.draft = pack_binary(buf_bytes(&h->draft));
    m.grace_ms = h->lock_delay_ms;
    m.reserved_ms = h->grace_ms - h->lock_delay_ms;
    m.uid = h->uid;
    m.moved_index = h->moved_index;
    saved_successors_fill(&successors, h->successors, h->n_successors);
    m.successor_pids = successors.pids;
    m.successor_starts = successors.starts;
    m.n_successor_pids = m.n_successor_starts = h->n_successors;
    saved_successors_fill(&renewers, h->job.renewers, h->job.n_renewers);
    m.renewer_pids = renewers.pids;
    m.renewer_starts = renewers.starts;
    m.n_renewer_pids = m.n_renewer_starts = h->job.n_renewers;
    m.renewer_uid = h->job.renewer_uid;
    m.holders = h->job.n_holders;
    m.helper_boot_ns = h->job.timer.arg != NULL ? h->job.timer.due_ns : 0;
    m.job = h->job.mark.job;
    m.may_be_directory = h->may_be_directory;
    m.was_renewed = h->was_renewed;
    pack_deadline(h, &m);
    auto_renew_fill(h, &holder, &m);
    pack_add(out, &m.base);
}

const struct saved_type lease_saved_type = {.kind = SAVED_LEASE, .pack = pack};
