#include "fs/report/cache/own_lookup.h"

#include "fs/locks/file/dir_handle.h"
#include "fs/report/cache/state.h"

/* A later GETATTR is assumed to belong to another system call. */
#define CONFIRM_MS 250u

static struct unconfirmed_lookup *slot_of(struct fs *fs, uint32_t thread)
{
    return &fs->fuse.unconfirmed[thread % FS_UNCONFIRMED_LOOKUPS];
}

static bool is_recent(const struct fs *fs, const struct unconfirmed_lookup *u)
{
    return u->thread != 0 && uv_now(fs->loop) - u->since_ms < CONFIRM_MS;
}

/* Return true if a GETATTR can come from fstat(2), which the kernel does not retry after ESTALE. */
static bool is_open(const struct fs *fs, const struct inode *inode)
{
    const struct dir_handle *d = inode->type == S_IFDIR ? fs->files->dir_handles : NULL;
    while (d != NULL && d->inode != inode)
        d = d->hh.next;
    return d != NULL || inode->n_open > 0;
}

/* Return true if the kernel knows the inode, and its name is `path` in `directory`. */
static bool is_known_at(const struct inode *i, const struct inode *directory, const char *path)
{
    return i->n_lookups != 0 && i->parent == directory && strcmp(i->path, path) == 0;
}

struct inode *own_lookup_find(fuse_req_t req, const struct inode *directory, const char *path)
{
    struct fs *fs = fuse_req_userdata(req);
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    uint32_t thread = (uint32_t)caller->pid;
    struct unconfirmed_lookup *slot = slot_of(fs, thread);
    struct lineage lineage;
    bool may_use_slot = slot->thread == thread ? !slot->is_retry : !is_recent(fs, slot);
    if (thread == 0 || !may_use_slot || fs->cache->root_stale || !client_in_touch(fs->client))
        return NULL;
    const struct lease *lease = leases_find_live(&fs->leases, path);
    if (lease == NULL || lease->is_provisional_dir || lease->moves_to != NULL)
        return NULL;
    struct inode *inode = inode_of_lease(&fs->inodes, lease->token);
    if (inode == NULL || !is_known_at(inode, directory, path) || is_open(fs, inode))
        return NULL;
    if (process_identify(fs->processes, thread, &lineage) < 0 ||
        !leases_authorised(&fs->leases, lease, caller->uid, &lineage))
        return NULL;
    if (inode->file_id != 0 && inode->file_id != lease->file_id)
        return NULL; /* The holder has renamed another file onto its lease. */
    *slot = (struct unconfirmed_lookup){thread, false, inode->number, uv_now(fs->loop)};
    return inode;
}

bool own_lookup_must_confirm(fuse_req_t req, const struct inode *inode)
{
    struct fs *fs = fuse_req_userdata(req);
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    struct unconfirmed_lookup *slot = slot_of(fs, thread);
    if (slot->thread != thread || slot->inode != inode->number || !is_recent(fs, slot))
        return false;
    slot->thread = 0;
    /* If another thread has opened the lease since the LOOKUP, that open has confirmed it. */
    return inode->parent != NULL && !is_open(fs, inode);
}

void own_lookup_forget(struct fs *fs, uint32_t thread, bool is_path_walk)
{
    struct unconfirmed_lookup *slot = slot_of(fs, thread);
    fs->fuse.current.is_retry = thread != 0 && slot->thread == thread && slot->is_retry &&
                                uv_now(fs->loop) - slot->since_ms < fs->options->timeout_ms;
    if (slot->thread == thread && !(slot->is_retry && is_path_walk))
        slot->thread = 0;
}
