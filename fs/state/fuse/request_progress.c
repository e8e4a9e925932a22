#include "fs/state/fuse/request_progress.h"

#include "fs/state/core/fs.h"
#include "raftstore/wire/pack.h"

#include "saved_locks.pb-c.h"

#include <stdlib.h>

struct request_progress {
    struct saved saved; /* Must be first. */
    uint64_t unique;    /* FUSE request ID; the hash key. */
    uint64_t what;
    UT_hash_handle hh; /* In fs.fuse.request_progress. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct request_progress *h = (const struct request_progress *)s;
    Saved__RequestProgress m = SAVED__REQUEST_PROGRESS__INIT;
    m.unique = h->unique;
    m.what = h->what;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_REQUEST_PROGRESS, .pack = pack};

static struct request_progress *find(const struct fs *fs, uint64_t unique)
{
    struct request_progress *h = NULL;
    if (fs->fuse.request_progress != NULL)
        HASH_FIND(hh, fs->fuse.request_progress, &unique, sizeof unique, h);
    return h;
}

static void add(struct fs *fs, uint64_t unique, uint64_t what, uint64_t place)
{
    struct request_progress *h = xcalloc(1, sizeof *h);
    h->unique = unique;
    h->what = what;
    HASH_ADD(hh, fs->fuse.request_progress, unique, sizeof h->unique, h);
    saved_begin(&fs->saved, &h->saved, &type, place);
}

void request_progress_set(struct fs *fs, uint64_t unique, uint64_t what)
{
    struct request_progress *h = find(fs, unique);
    if (h != NULL) {
        h->what = what;
        saved_changed(&fs->saved, &h->saved);
    } else if (fs->saved.records != NULL) {
        add(fs, unique, what, 0);
    }
}

uint64_t request_progress(const struct fs *fs)
{
    const struct request_progress *h =
        fs->pending_commands != NULL ? find(fs, fs->fuse.current.unique) : NULL;
    return h != NULL ? h->what : 0;
}

static void drop(struct fs *fs, struct request_progress *h)
{
    HASH_DEL(fs->fuse.request_progress, h);
    saved_end(&fs->saved, &h->saved);
    free(h);
}

void request_progress_end(struct fs *fs, uint64_t unique)
{
    struct request_progress *h = find(fs, unique);
    if (h != NULL)
        drop(fs, h);
}

void request_progress_free(struct fs *fs)
{
    while (fs->fuse.request_progress != NULL)
        drop(fs, fs->fuse.request_progress);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__RequestProgress *m = (const Saved__RequestProgress *)message;
    if (m->what == 0 || find(fs, m->unique) != NULL)
        return false;
    add(fs, m->unique, m->what, place);
    return true;
}

int request_progress_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_REQUEST_PROGRESS, &saved__request_progress__descriptor, take,
                  fs);
    return 0;
}
