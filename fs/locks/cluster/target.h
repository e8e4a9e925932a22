/* Identifies the file, directory or name that a request to the cluster refers to.
 *
 * The cluster finds a name by its directory's ID and an open file by the file's ID; the path is only
 * the last known location. */
#ifndef HOLDFAST_FS_LOCKS_CLUSTER_TARGET_H
#define HOLDFAST_FS_LOCKS_CLUSTER_TARGET_H

#include "fs/state/core/fs.h"

struct target {
    const char *path;   /* Borrowed. */
    uint64_t parent_id; /* 0 if the directory is unknown. */
    uint64_t file_id;   /* The cluster's file ID; 0 means whichever file has the name now. */
    bool is_directory;  /* The target is the directory `parent_id` itself. */
};

/* Return the ID of the ordinary file or directory that was last seen at `path`, or 0.  During a
 * removal or rename, that is the entry whose permissions the kernel has checked. */
uint64_t fs_entry_at(const struct fs *fs, const char *path);

/* Return the target for the name `path` in a directory. */
struct target target_of_name(const struct inode *directory, const char *path);

/* Return the target for an inode's file or directory, or for its name if it is not bound to a file.
 */
struct target target_of_inode(const struct inode *inode);

/* Return true if two targets have the same name.  Their paths differ if the directory was renamed
 * between the two lookups. */
bool target_same_name(struct target a, struct target b);

/* Copy a target together with its path, and free such a copy. */
struct target target_copy(const struct target *target);
void target_free(struct target *copy);

/* Put a target into a command, as its first path.  @path: storage for that path. */
void target_command(const struct target *target, Hf__Command *command, ProtobufCBinaryData *path);

void target_query(const struct target *target, Hf__Query *query);

/* Replace the allocated *path of a new lease if `grant` shows that its directory has another. */
void target_correct_path(char **path, const Hf__Result *grant);

/* Return this mount's live lease at the target's path; NULL if there is none or the target is a
 * different file, or may be in a different directory. */
struct lease *target_lease(struct fs *fs, const struct target *target);

#endif
