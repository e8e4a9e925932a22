/* What a request to the cluster is about.
 *
 * From feature level 4 on, the cluster finds a name by the id of its directory and an open file by
 * the file's id; the path is only what the mount saw last.  An older cluster gets the path alone. */
#ifndef HOLDFAST_FS_CORE_TARGET_H
#define HOLDFAST_FS_CORE_TARGET_H

#include "fs/core/fs.h"

struct target {
    const char *path;   /* Borrowed. */
    uint64_t parent_id; /* 0 if the directory is unknown. */
    uint64_t file_id;   /* 0: whatever has the name. */
    bool is_directory;  /* The target is the directory `parent_id` itself. */
};

/* Does the cluster accept ids? */
bool fs_has_identity(const struct fs *fs);

/* The same, but true until the cluster's level is known.  An older cluster then refuses the
 * command itself. */
bool fs_may_have_identity(const struct fs *fs);

/* The name `path` in a directory. */
struct target target_of_name(const struct inode *directory, const char *path);

/* The file or directory of an inode; its name, if the inode has no file. */
struct target target_of_inode(const struct inode *inode);

/* Copy a target together with its path, and free such a copy. */
struct target target_copy(const struct target *target);
void target_free(struct target *copy);

/* Put a target into a command, as its first path.  @path: storage for that path. */
void target_command(const struct fs *fs,
                    const struct target *target,
                    Hf__Command *command,
                    ProtobufCBinaryData *path);

void target_query(const struct fs *fs, const struct target *target, Hf__Query *query);

/* The live lease of this mount on a name, unless the target is another file; or NULL. */
struct lease *target_lease(struct fs *fs, const struct target *target);

/* Can the cluster keep files that nobody holds? */
bool fs_has_files(const struct fs *fs);

#endif
