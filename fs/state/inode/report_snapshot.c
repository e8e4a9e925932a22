#include "fs/state/inode/report_snapshot.h"

#include "fs/state/core/fs.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/kernel_cache.h"

void report_snapshot_attach(struct report_snapshot *s,
                            struct report_snapshot **reader,
                            struct bytes text)
{
    buf_deinit(&s->text); /* An earlier, larger text must not keep its memory. */
    buf_add(&s->text, text.data, text.size);
    report_snapshot_add_reader(s, reader);
}

bool report_snapshot_fits(const struct report_snapshot *s,
                          const struct user_charge *opener,
                          size_t size)
{
    const struct user_charge none = {.user = opener->user};
    return user_charge_fits(s->charge.user == opener->user ? &s->charge : &none, size);
}

void report_snapshot_charge(struct report_snapshot *s, const struct user_charge *opener)
{
    if (opener->user != nullptr)
        user_charge_begin(&s->charge, opener->user->all, opener->user->uid, USER_OBJECT_BUFFER);
    user_charge_set(&s->charge, s->text.size);
}

void report_snapshot_add_reader(struct report_snapshot *s, struct report_snapshot **reader)
{
    if (*reader == NULL) /* A restarted daemon can receive an OPEN that it has restored already. */
        s->n_readers++;
    *reader = s;
}

void report_snapshot_detach(struct report_snapshot **reader)
{
    struct report_snapshot *s = *reader;
    *reader = NULL;
    if (s == NULL || --s->n_readers > 0)
        return;
    buf_deinit(&s->text);
    user_charge_end(&s->charge);
}

struct bytes report_snapshot_text(const struct report_snapshot *s)
{
    return s != NULL ? buf_bytes(&s->text) : bytes_str("");
}

/* Make the kernel discard the attributes of all responses that are in flight.  The negative offset
 * leaves the page cache alone: waiting for a page that is being read would deadlock the daemon. */
static void invalidate_attributes(const struct fs *fs, uint64_t node)
{
    fs_notify_attr_changed(fs, node);
}

void report_snapshot_publish(const struct report_snapshot *s,
                             struct fs *fs,
                             uint64_t node,
                             void (*done)(void *arg),
                             void *arg)
{
    /* Attribute responses sent before the first reader opened the file report size 0, and must not
     * overwrite the new size. */
    if (s->n_readers == 1)
        invalidate_attributes(fs, node);
    struct bytes text = report_snapshot_text(s);
    if (text.size == 0)
        done(arg);
    else
        kernel_cache_raise_size(fs, node, text.size, ((const uint8_t *)text.data)[text.size - 1],
                                done, arg);
}

bool report_snapshot_serves(const struct fuse_file_info *fi)
{
    return fi->lock_owner == 0; /* The kernel sends the lock owner only with direct I/O. */
}

/* Return true if the snapshot determines the file's cached size: it has readers, and `st` shows
 * size 0. Any other size belongs to a small file whose lock is free, and takes precedence. */
static bool is_in_use(const struct report_snapshot *s, const struct stat *st)
{
    return s->n_readers > 0 && st->st_size == 0;
}

void report_snapshot_on_lookup(struct report_snapshot *s, struct fuse_entry_param *entry)
{
    s->mode = entry->attr.st_mode;
    s->uid = entry->attr.st_uid;
    s->gid = entry->attr.st_gid;
    if (!is_in_use(s, &entry->attr))
        return;
    entry->attr.st_size = (off_t)s->text.size;
    entry->attr_timeout = 0;
}

bool report_snapshot_on_getattr(const struct report_snapshot *s,
                                const struct fs *fs,
                                uint64_t node,
                                struct stat *st)
{
    if (!is_in_use(s, st))
        return false;
    /* The kernel must apply new permissions.  The next LOOKUP or OPEN restores the size. */
    if (st->st_mode == s->mode && st->st_uid == s->uid && st->st_gid == s->gid)
        invalidate_attributes(fs, node);
    return true;
}
