#include "fs/locks/file/dir_handle.h"

#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* ---- Saved record ---- */

static void pack(const struct saved *s, struct buf *out)
{
    const struct dir_handle *d = (const struct dir_handle *)s; /* `saved` is the first member. */
    Saved__Directory m = SAVED__DIRECTORY__INIT;
    m.number = d->number;
    m.inode = d->inode->number;
    m.user = user_charge_uid(&d->charge) + 1;
    listing_pack_begin(&d->listing, &m);
    pack_add(out, &m.base);
    listing_pack_end(&m);
}

static const struct saved_type type = {.kind = SAVED_DIRECTORY, .pack = pack};

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__Directory *m = (const Saved__Directory *)message;
    struct inode *inode = inode_get(&fs->inodes, m->inode);
    if (inode == NULL)
        return false;
    struct dir_handle *d = dir_handle_new(fs, m->number, inode, m->user - 1);
    d->saved.place = place;
    listing_restore(&d->listing, m);
    return true;
}

int dir_handles_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_DIRECTORY, &saved__directory__descriptor, take, fs);
    return 0;
}

/* ---- Lifetime ---- */

struct dir_handle *dir_handle_new(struct fs *fs, uint64_t number, struct inode *inode, uid_t uid)
{
    struct dir_handle *d = xcalloc(1, sizeof *d);
    d->number = number;
    d->n_refs = 1;
    d->inode = inode;
    inode_ref(inode);
    user_charge_begin(&d->charge, &fs->usages, uid, USER_OBJECT_OPEN);
    listing_init(&d->listing, &fs->saved, &d->saved, &d->charge);
    HASH_ADD(hh, fs->files->dir_handles, number, sizeof d->number, d);
    saved_begin(&fs->saved, &d->saved, &type, 0);
    return d;
}

void dir_handle_ref(struct dir_handle *d)
{
    assert(d->n_refs > 0);
    d->n_refs++;
}

void dir_handle_unref(struct fs *fs, struct dir_handle *d)
{
    assert(d->n_refs > 0);
    if (--d->n_refs > 0)
        return;
    HASH_DEL(fs->files->dir_handles, d);
    saved_end(&fs->saved, &d->saved);
    listing_deinit(&d->listing);
    user_charge_end(&d->charge);
    inode_unref(&fs->inodes, d->inode);
    free(d);
}

struct dir_handle *dir_handle_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    const struct fs *fs = fuse_req_userdata(req);
    struct dir_handle *d;
    HASH_FIND(hh, fs->files->dir_handles, &fi->fh, sizeof fi->fh, d);
    if (d == NULL)
        (void)fs_reply_err(req, ESTALE); /* Fails only after unmount. */
    return d;
}

void dir_handle_free_all(struct fs *fs)
{
    while (fs->files->dir_handles != NULL)
        dir_handle_unref(fs, fs->files->dir_handles);
}
