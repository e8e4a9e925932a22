/* FUSE handlers for OPENDIR, READDIR and RELEASEDIR. */
#include "fs/calls/ops/ops.h"

#include "fs/locks/file/dir_handle.h"
#include "fs/locks/file/listing_read.h"
#include "fs/locks/file/open_limit.h"
#include "fs/report/attr/attr.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <errno.h>

void ops_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *inode = inode_get(&fs->inodes, ino);
    if (inode == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    if (open_limit_refuse(req))
        return;
    struct dir_handle *d =
        dir_handle_new(fs, fs->fuse.current.unique, inode, fuse_req_ctx(req)->uid);
    fi->fh = d->number;
    fi->cache_readdir = 0;
    if (fs_reply_open(req, fi) < 0)
        dir_handle_unref(fs, d);
}

void ops_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct dir_handle *d = dir_handle_of(req, fi);
    (void)ino;
    if (d == NULL)
        return;
    dir_handle_unref(fuse_request_fs(req), d);
    (void)fs_reply_err(req, 0);
}

/* Return the inode number that stat(2) would show for a hold. */
static ino_t hold_number(const struct fs *fs, const char *path, const Hf__Hold *hold)
{
    const struct inode *i = hold->session_bound ? inode_free_lock_at(&fs->inodes, path) : NULL;
    return i != NULL && i->file_id == 0 ? inode_st_ino(i)
                                        : inode_public_number(attr_file_number(hold));
}

static ino_t directory_number(const struct fs *fs, const char *path, const Hf__Node *node)
{
    const struct inode *i = inode_directory_at(&fs->inodes, path);
    return i != NULL && i->kind == INODE_DIRECTORY && i->id == node->directory_id
               ? inode_st_ino(i)
               : inode_public_number(node->directory_id);
}

static struct listing_entry describe(const struct fs *fs, const char *path, const Hf__Node *node)
{
    const Hf__Hold *hold = attr_hold(fs, node);
    /* Omit the names that the control directory and wait directories hide. */
    if (strcmp(path, LOCK_COMPONENT_RESERVED) == 0 ||
        inode_name_is_reserved(&fs->inodes, path_name(path)))
        return (struct listing_entry){};
    if (node->file != nullptr &&
        (hold == nullptr || hold->session_bound || attr_type_of_kind(hold->kind) == S_IFREG))
        return (struct listing_entry){.number = node->file->id,
                                      .type = node->file->symlink ? S_IFLNK : S_IFREG};
    if (hold != nullptr)
        return (struct listing_entry){.number = hold_number(fs, path, hold),
                                      .type = attr_type_of_kind(hold->kind)};
    if (node->type == LOCK_NODE_DIRECTORY)
        return (struct listing_entry){.number = directory_number(fs, path, node), .type = S_IFDIR};
    return (struct listing_entry){}; /* A lock that has only waiters is free. */
}

static struct target target_of_directory(const void *handle)
{
    return target_of_inode(((const struct dir_handle *)handle)->inode);
}

static void unref_directory(struct fs *fs, void *handle)
{
    dir_handle_unref(fs, handle);
}

void ops_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct dir_handle *d = dir_handle_of(req, fi);
    if (d == nullptr)
        return;
    const struct listing_source source = {
        .listing = &d->listing,
        .handle = d,
        .number = inode_st_ino(d->inode),
        .parent_number = d->inode->parent != nullptr ? inode_st_ino(d->inode->parent) : ino,
        .may_be_lock = d->inode->kind == INODE_HOLD,
        .target = target_of_directory,
        .describe = describe,
        .unref = unref_directory,
    };
    dir_handle_ref(d);
    listing_read(req, &source, size, off);
}
