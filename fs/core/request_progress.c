#include "fs/core/request_progress.h"

#include "fs/core/fs.h"
#include "raftstore/wire/pack.h"

#include "saved_locks.pb-c.h"

#include <stdlib.h>

struct half_done {
    struct saved saved; /* Must be first. */
    uint64_t unique;    /* FUSE request ID; the hash key. */
    uint64_t what;
    UT_hash_handle hh; /* In fs.request_progress. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct half_done *h = (const struct half_done *)s;
    Saved__HalfDone m = SAVED__HALF_DONE__INIT;
    m.unique = h->unique;
    m.what = h->what;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_HALF_DONE, .pack = pack};

static struct half_done *find(const struct fs *fs, uint64_t unique)
{
    struct half_done *h = NULL;
    if (fs->half_done != NULL)
        HASH_FIND(hh, fs->half_done, &unique, sizeof unique, h);
    return h;
}

static void add(struct fs *fs, uint64_t unique, uint64_t what, uint64_t place)
{
    struct half_done *h = xcalloc(1, sizeof *h);
    h->unique = unique;
    h->what = what;
    HASH_ADD(hh, fs->half_done, unique, sizeof h->unique, h);
    saved_begin(&fs->saved, &h->saved, &type, place);
}

void half_done_set(struct fs *fs, uint64_t unique, uint64_t what)
{
    if (fs->saved.records != NULL && find(fs, unique) == NULL)
        add(fs, unique, what, 0);
}

uint64_t half_done(const struct fs *fs)
{
    const struct half_done *h = fs->inherited != NULL ? find(fs, fs->unique) : NULL;
    return h != NULL ? h->what : 0;
}

static void drop(struct fs *fs, struct half_done *h)
{
    HASH_DEL(fs->half_done, h);
    saved_end(&fs->saved, &h->saved);
    free(h);
}

void half_done_end(struct fs *fs, uint64_t unique)
{
    struct half_done *h = find(fs, unique);
    if (h != NULL)
        drop(fs, h);
}

void half_done_free(struct fs *fs)
{
    while (fs->half_done != NULL)
        drop(fs, fs->half_done);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__HalfDone *m = (const Saved__HalfDone *)message;
    if (m->what == 0 || find(fs, m->unique) != NULL)
        return false;
    add(fs, m->unique, m->what, place);
    return true;
}

int half_done_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_HALF_DONE, &saved__half_done__descriptor, take, fs);
    return 0;
}
