#include "fs/flock/lock_owner_record.h"

#include "fs/flock/lock_owner_ranges.h"
#include "fs/flock/request.h"
#include "fs/state/record_fields.h"
#include "raftstore/wire/pack.h"

static void pack(const struct saved *s, struct buf *out)
{
    const struct lock_owner *l = (const struct lock_owner *)s;
    struct inline_ranges ranges;
    Saved__Locker m = SAVED__LOCKER__INIT;
    Saved__Process process = saved_process(l->process);
    struct saved_successors successors;
    Saved__Origin origin = saved_origin(l->origin);
    struct saved_orphans *orphans = flock_orphans_pack(l);
    m.number = l->number;
    m.kind = (uint32_t)l->kind;
    m.path = pack_binary(bytes_str(l->path));
    m.parent_id = l->parent_id;
    m.file_id = l->file->file_id;
    m.granted_file_id = l->granted_file_id;
    m.kernel_owner = l->kernel_owner;
    m.handle = l->handle != NULL ? l->handle->number : 0;
    m.latest = l->latest != NULL ? l->latest->number : 0;
    m.text = pack_binary(bytes_str(l->text));
    lock_owner_ranges_fill(l, &ranges, &m);
    m.token = l->token;
    m.adopted = l->adopted != NULL ? l->adopted->token : 0;
    m.leans = l->covered_by != NULL ? l->covered_by->number : 0;
    m.replaces_lease = l->replacement != REPLACEMENT_NONE && l->ranges.n > 0;
    m.of_file = l->scope != SCOPE_FILE_OR_NAME;
    m.by_path = l->by_path;
    m.by_name = l->scope == SCOPE_FILE_BY_NAME;
    m.used = l->used;
    m.n_used = l->n_used;
    m.lost = l->lost;
    m.dismissed = l->notice == NOTICE_DISMISSED;
    m.told = l->notice != NOTICE_NONE;
    m.agent = l->agent;
    m.uid = l->uid;
    m.process = &process;
    m.origin = &origin;
    saved_successors_fill(&successors, l->successors, l->n_successors);
    m.heir_pids = successors.pids;
    m.heir_starts = successors.starts;
    m.n_heir_pids = m.n_heir_starts = l->n_successors;
    if (orphans != NULL) {
        m.orphans = orphans->list;
        m.n_orphans = orphans->n;
    }
    pack_add(out, &m.base);
    flock_orphans_free(orphans);
}

const struct saved_type lock_owner_saved_type = {.kind = SAVED_LOCKER, .pack = pack};
