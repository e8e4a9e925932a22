#include "fs/locks/flock/lock_file.h"

#include "fs/locks/file/handle.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <assert.h>
#include <stdlib.h>

#define KEY_BYTES (LOCK_COMPONENT_BYTES_MAX + 2 * sizeof(uint64_t))

/* Write the hash key of a target to `key`, and return its size. */
static size_t key_of(const struct target *target, char *key)
{
    uint64_t ids[2] = {target->file_id, target->file_id != 0 ? 0 : target->parent_id};
    const char *name = target->file_id != 0 ? "" : path_name(target->path);
    size_t size = strnlen(name, LOCK_COMPONENT_BYTES_MAX);
    memcpy(key, ids, sizeof ids);
    memcpy(key + sizeof ids, name, size);
    return sizeof ids + size;
}

struct lock_file *lock_file_find(const struct fs *fs, const struct target *target)
{
    struct lock_file *f = NULL;
    char key[KEY_BYTES];
    if (fs->flock->lock_files == NULL)
        return NULL;
    size_t size = key_of(target, key);
    HASH_FIND(hh, fs->flock->lock_files, key, size, f);
    return f;
}

struct lock_file *lock_file_of(const struct fs *fs, const struct inode *inode)
{
    if (inode == NULL)
        return NULL;
    struct target target = target_of_inode(inode);
    return lock_file_find(fs, &target);
}

struct lock_owner *lock_file_first(const struct lock_file *f)
{
    return f != NULL ? LIST_FIRST(&f->lock_owners) : NULL;
}

/* Return the inode of the directory with this cluster ID, or NULL if the kernel does not know it.
 */
static struct inode *directory_inode(struct fs *fs, uint64_t id)
{
    struct inode *lease = (id & LOCK_LEASE_DIRECTORY) != 0
                              ? inode_of_lease(&fs->inodes, id & ~LOCK_LEASE_DIRECTORY)
                              : NULL;
    return lease != NULL ? lease : inode_get(&fs->inodes, id);
}

/* Return a reference to the inode of a name, or NULL if a file has the name.  That file's inode must
 * stay at the path, because an unlink or a rename relies on what the kernel has just looked up. */
static struct inode *name_inode(struct fs *fs, const struct target *name)
{
    struct inode *directory = directory_inode(fs, name->parent_id);
    if (directory == NULL)
        return inode_free_lock(&fs->inodes, name->path);
    const struct inode *i = inode_free_lock_at(&fs->inodes, name->path);
    bool is_file = i != NULL && i->file_id != 0 && i->n_links > 0;
    return is_file && i->parent == directory ? NULL
                                             : inode_name(&fs->inodes, directory, name->path);
}

struct lock_file *lock_file_get(struct fs *fs, const struct target *target)
{
    struct lock_file *f = lock_file_find(fs, target);
    char key[KEY_BYTES];
    if (f != NULL)
        return f;
    size_t size = key_of(target, key);
    f = xcalloc(1, sizeof *f);
    f->key = xmemdup(key, size);
    f->path = xstrdup(target->path);
    f->file_id = target->file_id;
    f->fs = fs;
    f->inode = f->file_id == 0 ? name_inode(fs, target) : NULL;
    TAILQ_INIT(&f->retry);
    HASH_ADD_KEYPTR(hh, fs->flock->lock_files, f->key, size, f);
    return f;
}

void lock_file_ref(struct lock_file *f)
{
    f->n_refs++;
}

void lock_file_unref(struct lock_file *f)
{
    assert(f->n_refs > 0);
    if (--f->n_refs > 0)
        return;
    assert(LIST_EMPTY(&f->lock_owners) && LIST_EMPTY(&f->fcntl));
    assert(LIST_EMPTY(&f->releases) && TAILQ_EMPTY(&f->retry));
    HASH_DEL(f->fs->flock->lock_files, f);
    if (f->inode != NULL)
        inode_unref(&f->fs->inodes, f->inode);
    free(f->key);
    free(f->path);
    free(f);
}
