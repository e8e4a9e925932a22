/* Opens and reads the files of the control directory `.holdfast/`. */
#include "fs/report/control/control_internal.h"

#include "fs/locks/file/name_access.h"
#include "fs/locks/file/open_limit.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

struct control_handle *control_handle_new(
    struct control *c, uint64_t number, enum control_file file, char *path, uid_t uid)
{
    struct control_handle *h = xcalloc(1, sizeof *h);
    h->number = number;
    h->n_refs = 1;
    h->control = c;
    h->file = file;
    h->path = path;
    user_charge_begin(&h->charge, &c->fs->usages, uid, USER_OBJECT_OPEN);
    listing_init(&h->listing, &c->fs->saved, &h->saved, &h->charge);
    HASH_ADD(hh, c->handles, number, sizeof h->number, h);
    if (file == CONTROL_EVENTS)
        control_events_opened(c);
    saved_begin(&c->fs->saved, &h->saved, &control_handle_saved_type, 0);
    return h;
}

static struct control_handle *first_reader(const struct report_snapshot *snapshot)
{
    return LIST_FIRST(&((const struct control_text *)snapshot)->readers);
}

static bool is_ordinary(const struct control_handle *h)
{
    return name_access_for_totals(user_charge_uid(&h->charge)).len > 0;
}

bool control_has_ordinary_reader(const struct control_handle *h)
{
    return h->control->texts[h->file].n_ordinary > 0;
}

/* Return true if the text that this opener gets must stay out of the page cache, where sendfile(2),
 * splice(2) and mmap(2) would show it to the file's other readers.  The opposite order is safe: an
 * ordinary user's open replaces the snapshot, and makes the kernel empty the page cache. */
static bool must_hide_text(const struct control_handle *h)
{
    return (h->file == CONTROL_STATUS || h->file == CONTROL_METRICS) && !is_ordinary(h) &&
           !h->control->are_totals_public && control_has_ordinary_reader(h);
}

bool control_handle_saves_text(const struct control_handle *h)
{
    return h->snapshot != NULL && h->open_error == 0 && first_reader(h->snapshot) == h;
}

void control_handle_attach(struct control_handle *h, struct report_snapshot *snapshot)
{
    if (h->snapshot != NULL) /* A restarted daemon can receive an OPEN that it has restored. */
        LIST_REMOVE(h, in_readers);
    else
        ((struct control_text *)snapshot)->n_ordinary += is_ordinary(h);
    if (first_reader(snapshot) != NULL)
        control_handle_changed(first_reader(snapshot));
    report_snapshot_add_reader(snapshot, &h->snapshot);
    LIST_INSERT_HEAD(&((struct control_text *)snapshot)->readers, h, in_readers);
    control_handle_changed(h);
}

void control_handle_detach(struct control_handle *h)
{
    if (h->snapshot == NULL)
        return;
    if (first_reader(h->snapshot) == h && LIST_NEXT(h, in_readers) != NULL)
        control_handle_changed(LIST_NEXT(h, in_readers));
    LIST_REMOVE(h, in_readers);
    ((struct control_text *)h->snapshot)->n_ordinary -= is_ordinary(h);
    report_snapshot_detach(&h->snapshot);
    control_handle_changed(h);
}

void control_metrics_file(struct control *c, bool with_totals, struct buf *out)
{
    process_stats_read(&c->process, NULL);
    build_info_write("mount", out);
    control_metrics(c->fs, with_totals, out);
    process_stats_write(&c->process, out);
}

static void reply_open(fuse_req_t req, struct control_handle *h)
{
    const struct fuse_file_info fi = {.fh = h->number, .direct_io = 1};
    if (fs_reply_open(req, &fi) < 0)
        control_handle_unref(h);
}

static void on_published(void *arg)
{
    struct control_handle *h = arg;
    reply_open(h->open_request, h);
}

void control_open_done(fuse_req_t req, struct control_handle *h, const struct buf *text, int error)
{
    struct report_snapshot *snapshot = control_snapshot(h->control, h->node);
    bool is_report = h->file == CONTROL_LOCKS && snapshot != NULL && error == 0;
    if (is_report && !report_snapshot_fits(snapshot, &h->charge, text->size))
        error = ENOMEM;
    /* Only the open checks access to `sessions`, so it must not succeed without the node's consent. */
    bool is_denied =
        error != 0 && h->file == CONTROL_SESSIONS && (error == EACCES || is_ordinary(h));
    if (req != NULL && is_denied)
        (void)fs_reply_err(req, error);
    if (req == NULL || is_denied) {
        control_handle_unref(h); /* No RELEASE follows an interrupted or failed OPEN. */
        return;
    }
    if (snapshot == NULL) {
        reply_open(req, h);
        return;
    }
    h->open_request = req;
    (void)request_id_keep(req);
    h->open_error = error; /* Programs expect a failed query to fail read(2), not open(2). */
    bool shares_text = error == 0 && !must_hide_text(h);
    if (!shares_text) /* A restored handle can be the one that saves the other readers' text. */
        control_handle_detach(h);
    if (shares_text || snapshot->n_readers == 0) {
        control_handle_attach(h, snapshot);
        /* With a cached size of 0, sendfile would send no READ and report an empty file. */
        report_snapshot_attach(snapshot, &h->snapshot,
                               error == 0 ? buf_bytes(text) : bytes_str("\n"));
        if (h->file == CONTROL_LOCKS) /* Each other file has only one snapshot for all users. */
            report_snapshot_charge(snapshot, &h->charge);
    }
    control_handle_changed(h);
    report_snapshot_publish(snapshot, h->control->fs, h->node, on_published, h);
}

void control_open(fuse_req_t req, fuse_ino_t node, enum control_file file, char *path)
{
    struct control *c = fuse_request_fs(req)->control;
    struct control_handle *h;
    if (open_limit_refuse(req)) {
        free(path);
        return;
    }
    /* A restarted daemon can receive an OPEN whose handle it has restored already. */
    HASH_FIND(hh, c->handles, &c->fs->fuse.current.unique, sizeof c->fs->fuse.current.unique, h);
    if (h == NULL)
        h = control_handle_new(c, c->fs->fuse.current.unique, file, path, fuse_req_ctx(req)->uid);
    else
        free(path);
    h->node = node;
    if (file == CONTROL_EVENTS && h->reader.credentials.size == 0)
        name_access_credentials(req, &h->reader.credentials);
    if (control_snapshot(c, node) == NULL)
        reply_open(req, h);
    else
        control_query_for_open(req, h);
}

void control_handle_unref(struct control_handle *h)
{
    assert(h->n_refs > 0);
    if (--h->n_refs > 0)
        return;
    HASH_DEL(h->control->handles, h);
    saved_end(&h->control->fs->saved, &h->saved);
    if (h->file == CONTROL_EVENTS)
        control_events_closed(h->control, h);
    control_handle_detach(h);
    buf_deinit(&h->text);
    listing_deinit(&h->listing);
    user_charge_end(&h->charge);
    free(h->path);
    free(h);
}

void control_handle_changed(struct control_handle *h)
{
    saved_changed(&h->control->fs->saved, &h->saved);
}

void control_release(fuse_req_t req, struct control_handle *h)
{
    control_handle_unref(h);
    (void)fs_reply_err(req, 0);
}

void control_reply_text(fuse_req_t req, const struct buf *text, size_t size, off_t off)
{
    size_t start = off < 0 || (uint64_t)off > text->size ? text->size : (size_t)off;
    size_t rest = text->size - start;
    const char *data = rest > 0 ? (const char *)text->data + start : NULL;
    (void)fs_reply_buf(req, data, rest < size ? rest : size);
}

/* Handle READ of a control file.  The text is captured at offset 0, and later offsets are served
 * from that copy, so a reader with a small buffer sees a consistent state. */
void control_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off)
{
    if (h->open_error != 0) {
        (void)fs_reply_err(req, h->open_error);
        h->open_error = 0;
        control_handle_detach(h);
    } else if (h->file == CONTROL_EVENTS) {
        control_events_read(req, h, size, off);
    } else if (off != 0 && h->has_text) {
        control_reply_text(req, &h->text, size, off);
    } else if (off != 0 && h->has_lost_text) {
        (void)fs_reply_err(req, ESTALE);
    } else {
        control_query_text(req, h, size, off);
    }
}
