/* Saves and restores the state of `.holdfast/` across a daemon restart.
 *
 * The records cover the inodes and open files that the kernel knows by number, and the tail of the
 * event log, so that its readers miss nothing. */
#include "fs/report/control/control_internal.h"

#include "fs/report/watch/unused_names.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

/* Number of bytes at the end of `.holdfast/events` that survive a daemon restart. A reader that is
 * further behind gets an "event=gap" line. */
#define LAST_BYTES 8192u

/* The list of sessions can exceed a record, which would prevent every later restart.  A text that
 * does not fit is not saved, and its reader must start again. */
#define TEXT_BYTES_MAX (RECORD_BYTES_MAX - 4096u)

/* ---- Saving ---- */

static void pack_view(const struct saved *s, struct buf *out)
{
    const struct control_view *v = (const struct control_view *)s;
    Saved__ControlView m = SAVED__CONTROL_VIEW__INIT;
    m.number = v->number;
    m.key = pack_binary(bytes_str(v->key));
    m.n_lookups = v->n_lookups;
    m.file = v->attr.st_ino;
    m.mode = v->attr.st_mode;
    m.uid = v->attr.st_uid;
    m.gid = v->attr.st_gid;
    m.time_ns = (uint64_t)v->attr.st_mtim.tv_sec * NS_PER_S + (uint64_t)v->attr.st_mtim.tv_nsec;
    pack_add(out, &m.base);
}

static void pack_handle(const struct saved *s, struct buf *out)
{
    const struct control_handle *h = (const struct control_handle *)s;
    Saved__ControlFile m = SAVED__CONTROL_FILE__INIT;
    Saved__Directory listing = SAVED__DIRECTORY__INIT;
    m.number = h->number;
    m.file = h->file;
    m.path = pack_binary(bytes_str(h->path != NULL ? h->path : ""));
    if (h->text.size <= TEXT_BYTES_MAX) {
        m.text = pack_binary(buf_bytes(&h->text));
        m.has_text = h->has_text;
    }
    m.next = h->reader.next;
    m.shift = h->reader.shift;
    m.mid_line = h->reader.mid_line;
    m.gap = pack_binary(buf_bytes(&h->reader.gap));
    m.gap_at = h->reader.gap_at;
    m.credentials = pack_binary(buf_bytes(&h->reader.credentials));
    m.poll_number = h->poll_number;
    m.node = h->node;
    m.user = user_charge_uid(&h->charge) + 1;
    listing_pack_begin(&h->listing, &listing);
    m.listing = listing.n_pages > 0 ? &listing : nullptr;
    if (control_handle_saves_text(h) && h->snapshot->text.size <= TEXT_BYTES_MAX - m.text.len)
        m.snapshot = pack_binary(report_snapshot_text(h->snapshot));
    pack_add(out, &m.base);
    listing_pack_end(&listing);
}

static void pack_events(const struct saved *s, struct buf *out)
{
    const struct control_events *e = (const struct control_events *)s;
    struct buf lines = BUF_INIT, guards = BUF_INIT;
    Saved__ControlEvents m = SAVED__CONTROL_EVENTS__INIT;
    event_log_last(&e->log, LAST_BYTES, &lines);
    m.end = e->log.end;
    m.lines = pack_binary(buf_bytes(&lines));
    event_log_save_guards(&e->log, e->log.end - lines.size, &guards);
    m.guards = pack_binary(buf_bytes(&guards));
    m.time_ms = e->time_ms;
    m.count = e->n_lines;
    pack_add(out, &m.base);
    buf_deinit(&guards);
    buf_deinit(&lines);
}

const struct saved_type control_view_saved_type = {.kind = SAVED_CONTROL_VIEW, .pack = pack_view};
const struct saved_type control_handle_saved_type = {.kind = SAVED_CONTROL_FILE,
                                                     .pack = pack_handle};
const struct saved_type control_events_saved_type = {.kind = SAVED_CONTROL_EVENTS,
                                                     .pack = pack_events};

/* ---- Restoring ---- */

static bool take_view(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct control *c = arg;
    const Saved__ControlView *m = (const Saved__ControlView *)message;
    uint64_t counter = m->number & (CONTROL_VIEW_BIT - 1);
    if (m->key.len == 0)
        return false;
    struct control_view *v = control_view_new(c, m->number, pack_text(m->key));
    v->saved.place = place;
    v->n_lookups = m->n_lookups;
    /* Version 0.2.0 saved a 64-bit inode number. Its low bits are the same as those of today's
     * shorter number, so both convert in the same way. */
    ino_t ino = S_ISDIR(m->mode) ? CONTROL_INO_DIRECTORY(m->file) : CONTROL_INO_REPORT(m->file);
    v->attr = (struct stat){.st_ino = ino,
                            .st_mode = m->mode,
                            .st_uid = m->uid,
                            .st_gid = m->gid,
                            .st_nlink = 1,
                            .st_blksize = 4096};
    v->attr.st_mtim.tv_sec = (time_t)(m->time_ns / NS_PER_S);
    v->attr.st_mtim.tv_nsec = (long)(m->time_ns % NS_PER_S);
    v->attr.st_atim = v->attr.st_ctim = v->attr.st_mtim;
    if (counter > c->n_views_made)
        c->n_views_made = counter;
    return true;
}

static bool take_handle(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct control *c = arg;
    const Saved__ControlFile *m = (const Saved__ControlFile *)message;
    if (m->file >= CONTROL_FILES ||
        (m->file == CONTROL_EVENTS && m->next + m->shift > c->events.log.end))
        return false;
    struct control_handle *h =
        control_handle_new(c, m->number, (enum control_file)m->file,
                           m->file == CONTROL_LOCKS ? pack_text(m->path) : NULL, m->user - 1);
    h->saved.place = place;
    buf_add(&h->text, m->text.data, m->text.len);
    user_charge_set(&h->charge, h->text.size);
    if (m->listing != nullptr)
        listing_restore(&h->listing, m->listing);
    h->has_text = m->has_text;
    h->has_lost_text = m->file == CONTROL_SESSIONS && !m->has_text;
    h->reader.next = m->next;
    h->reader.shift = m->shift;
    h->reader.mid_line = m->mid_line;
    buf_add(&h->reader.gap, m->gap.data, m->gap.len);
    h->reader.gap_at = m->gap_at;
    buf_add(&h->reader.credentials, m->credentials.data, m->credentials.len);
    h->poll_number = m->poll_number;
    h->node = m->node;
    struct report_snapshot *snapshot = control_snapshot(c, h->node);
    if (snapshot != NULL && m->snapshot.len > 0) {
        control_handle_attach(h, snapshot);
        report_snapshot_attach(snapshot, &h->snapshot, pack_bytes(m->snapshot));
        if (h->file == CONTROL_LOCKS)
            report_snapshot_charge(snapshot, &h->charge);
    }
    return true;
}

/* Restore the event log, so that current and returning readers can continue. */
static bool take_events(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct control *c = arg;
    struct control_events *e = &c->events;
    const Saved__ControlEvents *m = (const Saved__ControlEvents *)message;
    if (e->active || m->lines.len > m->end || m->lines.len > EVENT_LOG_CHUNK_BYTES)
        return false;
    control_events_begin(c);
    e->saved.place = place;
    event_log_resume(&e->log, m->end - m->lines.len);
    if (m->lines.len > 0) {
        event_log_add(&e->log, pack_bytes(m->lines));
        event_log_restore_guards(&e->log, pack_bytes(m->guards));
    }
    e->time_ms = m->time_ms;
    e->n_lines = m->count;
    return true;
}

int control_restore(struct fs *fs)
{
    struct control *c = fs->control;
    saved_restore(&fs->saved, SAVED_CONTROL_VIEW, &saved__control_view__descriptor, take_view, c);
    saved_restore(&fs->saved, SAVED_CONTROL_EVENTS, &saved__control_events__descriptor, take_events,
                  c);
    saved_restore(&fs->saved, SAVED_CONTROL_FILE, &saved__control_file__descriptor, take_handle, c);
    for (struct control_handle *h = c->handles; h != NULL; h = h->hh.next) {
        struct report_snapshot *snapshot = control_snapshot(c, h->node);
        if (snapshot != NULL && snapshot->n_readers > 0)
            control_handle_attach(h, snapshot);
    }
    return 0;
}

void control_restored(struct fs *fs)
{
    const struct control_handle *h;
    for (h = fs->control->handles; h != NULL; h = h->hh.next)
        fs_notify_poll(fs, h->poll_number);
    unused_names_limit(fs, HASH_COUNT(fs->control->views), &fs->control->n_views_lowest);
}
