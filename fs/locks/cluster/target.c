#include "fs/locks/cluster/target.h"

#include "fs/state/inode/path.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>
#include <sys/stat.h>

/* No directory has this id.  It lets a command name a file whose directory is unknown. */
#define NO_DIRECTORY LOCK_LEASE_DIRECTORY

uint64_t fs_entry_at(const struct fs *fs, const char *path)
{
    const struct inode *directory = inode_directory_at(&fs->inodes, path);
    const struct inode *file = inode_free_lock_at(&fs->inodes, path);
    if (directory != NULL)
        return directory->kind == INODE_DIRECTORY ? directory->id : 0;
    return file != NULL ? file->file_id : 0;
}

struct target target_of_name(const struct inode *directory, const char *path)
{
    return (struct target){.path = path, .parent_id = inode_directory_id(directory)};
}

struct target target_of_inode(const struct inode *inode)
{
    if (inode->type == S_IFDIR)
        return (struct target){inode->path, inode_directory_id(inode), 0, true};
    return (struct target){inode->path, inode_directory_id(inode->parent), inode->file_id, false};
}

bool target_same_name(struct target a, struct target b)
{
    return a.parent_id != 0 && a.parent_id == b.parent_id
               ? strcmp(path_name(a.path), path_name(b.path)) == 0
               : strcmp(a.path, b.path) == 0;
}

struct target target_copy(const struct target *target)
{
    struct target copy = *target;
    copy.path = xstrdup(target->path);
    return copy;
}

void target_free(struct target *copy)
{
    free((void *)(uintptr_t)copy->path);
    copy->path = NULL;
}

/* Convert a target to the form that the cluster understands. */
static struct target on_wire(const struct target *target)
{
    struct target t = *target;
    if (t.is_directory)
        t.path = "";
    if (t.parent_id == 0 && t.file_id != 0)
        t.parent_id = NO_DIRECTORY;
    return t;
}

void target_command(const struct target *target, Hf__Command *command, ProtobufCBinaryData *path)
{
    struct target t = on_wire(target);
    *path = pack_binary(bytes_str(t.path));
    command->paths = path;
    command->n_paths = 1;
    command->parent_id = t.parent_id;
    command->file_id = t.file_id;
}

void target_query(const struct target *target, Hf__Query *query)
{
    struct target t = on_wire(target);
    query->path = pack_binary(bytes_str(t.path));
    query->parent_id = t.parent_id;
    query->file_id = t.file_id;
}

void target_correct_path(char **path, const Hf__Result *grant)
{
    if (grant->holder_path.len == 0)
        return;
    free(*path);
    *path = pack_text(grant->holder_path);
}

struct lease *target_lease(struct fs *fs, const struct target *target)
{
    struct lease *h = leases_find_live(&fs->leases, target->path);
    if (h == NULL)
        return NULL;
    const struct inode *i = inode_of_lease(&fs->inodes, h->token);
    if (target->file_id == 0) {
        /* A descriptor keeps its path after another mount has renamed its directory. */
        uint64_t parent_id =
            i != NULL && i->parent != NULL ? inode_directory_id(i->parent) : h->parent_id;
        bool is_by_path = target->is_directory || target->parent_id == 0 || parent_id == 0;
        return is_by_path || target->parent_id == parent_id ? h : NULL;
    }
    bool is_on_file = i != NULL && i->file_id == target->file_id && i->is_leased;
    return h->file_id == target->file_id || is_on_file ? h : NULL;
}
