/* Saves and restores open file handles, so that they survive a daemon restart. */
#include "fs/host/job/saved_trace.h"
#include "fs/locks/file/handle.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

static void pack(const struct saved *s, struct buf *out)
{
    const struct handle *h = (const struct handle *)s; /* `saved` is the first member. */
    Saved__Handle m = SAVED__HANDLE__INIT;
    m.number = h->number;
    m.inode = h->inode->number;
    m.lease = h->lease != NULL ? h->lease->token : 0;
    /* If the file's creation was in flight, the restarted daemon replays that request. */
    m.makes = referent_is(h, REFERENT_NEW_NAME) || referent_is(h, REFERENT_STORING);
    m.was_locked = h->was_locked;
    m.has_tried_flock = h->has_tried_flock;
    m.lost = h->lost;
    m.converts = referent_is(h, REFERENT_CONVERTING);
    m.of_file = h->referent.scope == SCOPE_FILE;
    m.credentials = pack_binary(buf_bytes(&h->credentials));
    m.is_creator = h->is_creator;
    m.unlinked = referent_is_removed(h);
    m.released = referent_is(h, REFERENT_RELEASED);
    m.granted = h->granted;
    m.has_ownership = true;
    m.uid = h->ownership.uid;
    m.gid = h->ownership.gid;
    m.perm = h->ownership.perm;
    m.seen = h->seen;
    m.seen_index = h->seen_index;
    m.user = user_charge_uid(&h->charge) + 1;
    /* Without a saved text, the next read fetches one, also after a rollback to version 1.0.0. */
    bool is_saved = h->report.size <= SAVED_TEXT_BYTES_MAX && !h->has_contents;
    m.has_report = h->has_report && is_saved;
    if (m.has_report)
        m.report = pack_binary(buf_bytes(&h->report));
    m.has_access = true;
    m.has_contents = h->has_contents;
    m.is_writable = h->is_writable;
    m.report_start = h->report_start;
    m.line_state = h->line.state;
    m.line_text = pack_binary(buf_bytes(&h->line.text));
    m.line_note = pack_binary(buf_bytes(&h->line.note));
    m.line_end = h->line.end;
    m.line_writer = h->line_writer;
    m.heirs = h->heirs.ids;
    m.n_heirs = h->heirs.n;
    saved_trace_fill(&m, open_trace_find(&h->fs->jobs.traces, h->number));
    m.wait_ms = h->wait.spec.ms;
    m.wait_limit = h->wait.spec.limit;
    m.wait_is_shared = h->wait.spec.is_shared;
    m.wait_until_boot_ns = h->wait.until_boot_ns;
    m.wait_unique = h->wait.unique;
    m.wait_entry_id = h->wait.entry_id;
    m.wait_is_final = h->wait.is_final;
    m.awaits_job = h->awaits_job;
    m.opened_ino = h->opened_ino;
    m.poll_number = h->poll_number;
    m.has_news = h->has_news;
    m.news_index = h->news_index;
    m.wanted = h->wanted;
    m.reading = h->reading;
    m.reads_snapshot = h->snapshot != NULL;
    pack_add(out, &m.base);
}

const struct saved_type handle_saved_type = {.kind = SAVED_HANDLE, .pack = pack};

/* Restore one handle. A handle whose inode is missing is dropped, so its requests fail with ESTALE.
 */
static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__Handle *m = (const Saved__Handle *)message;
    struct inode *inode = inode_get(&fs->inodes, m->inode);
    struct lease *lease = m->lease != 0 ? leases_find(&fs->leases, m->lease) : NULL;
    if (inode == NULL || m->number == 0 || handle_find(fs, m->number) != NULL)
        return false;
    struct handle *h = handle_new(fs, m->number, inode, lease);
    h->saved.place = place;
    const bool has_occurred[] = {[ON_CREATE] = m->makes,     [ON_USE] = m->was_locked,
                                 [ON_CONVERT] = m->converts, [ON_UNLINK] = m->unlinked,
                                 [ON_RELEASE] = m->released, [ON_NARROW] = m->of_file};
    for (enum referent_event event = ON_BIND; event <= ON_NARROW; event++) {
        if (has_occurred[event])
            referent_apply(h, event);
    }
    h->was_locked = m->was_locked;
    h->has_tried_flock = m->has_tried_flock;
    h->lost = m->lost || (m->lease != 0 && lease == NULL); /* A missing lease counts as lost. */
    buf_add(&h->credentials, m->credentials.data, m->credentials.len);
    h->is_creator = m->is_creator;
    h->granted = m->granted;
    if (m->has_ownership)
        h->ownership = (struct ownership){m->uid, m->gid, m->perm};
    h->seen = m->seen;
    h->seen_index = m->seen_index;
    handle_set_user(h, m->user - 1);
    buf_add(&h->report, m->report.data, m->report.len);
    user_charge_set(&h->charge, h->report.size);
    h->has_report = m->has_report || m->has_contents;
    /* A descriptor that version 1.0.0 has opened may be a holder's, which must neither get an old
     * report as its contents nor find the report's length as the end of its file. */
    h->has_contents = m->has_access ? m->has_contents : m->was_locked;
    h->is_writable = !m->has_access || m->is_writable;
    h->report_start = m->report_start;
    h->line.state = (enum line_state)m->line_state;
    buf_add(&h->line.text, m->line_text.data, m->line_text.len);
    buf_add(&h->line.note, m->line_note.data, m->line_note.len);
    h->line.end = m->line_end;
    h->line_writer = m->line_writer;
    for (size_t i = 0; i < m->n_heirs; i++)
        id_list_add(&h->heirs, m->heirs[i]);
    saved_trace_restore(&fs->jobs.traces, m, &h->heirs);
    h->wait.spec.ms = m->wait_ms;
    h->wait.spec.limit = m->wait_limit;
    h->wait.spec.is_shared = m->wait_is_shared;
    h->wait.until_boot_ns = m->wait_until_boot_ns;
    h->wait.unique = m->wait_unique;
    h->wait.entry_id = m->wait_entry_id;
    h->wait.is_final = m->wait_is_final;
    h->awaits_job = m->awaits_job;
    h->opened_ino = m->opened_ino;
    h->poll_number = m->poll_number;
    h->has_news = m->has_news;
    h->news_index = m->news_index;
    h->wanted = m->wanted;
    h->reading = (enum poll_reading)m->reading;
    if (m->reads_snapshot) {
        report_snapshot_add_reader(&inode->snapshot, &h->snapshot);
        report_snapshot_charge(h->snapshot, &h->charge);
    }
    return true;
}

int handles_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_HANDLE, &saved__handle__descriptor, take, fs);
    return 0;
}
