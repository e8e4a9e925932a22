/* File system operations on a node's data directory, for use inside the store. */
#ifndef HOLDFAST_STORE_STORE_FILES_H
#define HOLDFAST_STORE_STORE_FILES_H

#include <stddef.h>
#include <stdint.h>

/* Return the malloc()ed path DIRECTORY/NAME. */
char *files_path(const char *directory, const char *name);
char *files_log_path(const char *directory, uint64_t seq);
char *files_snapshot_path(const char *directory, uint64_t index);

/* Create the data directory if it is missing, and lock it.
 *
 * @ret_fd: holds the lock until it is closed.
 * Return: 0; -EBUSY if another process holds the lock; another negative errno. */
[[nodiscard]] int files_lock_directory(const char *directory, int *ret_fd, char **ret_message);

/* fsync a file or a directory. */
[[nodiscard]] int files_sync(const char *path, char **ret_message);

[[nodiscard]] int files_rename(const char *from, const char *to, char **ret_message);

/* Remove a file. A missing file is not an error. */
[[nodiscard]] int files_remove(const char *path, char **ret_message);

/* Remove a database with its -wal, -shm and -journal. */
[[nodiscard]] int files_remove_database(const char *path, char **ret_message);

/* Create a zero-filled WAL of `size_bytes` at `path`. The blocks are written, not just allocated,
 * so later fdatasync() calls need no metadata update. If `spare` exists with the right size, it is
 * reused by zeroing its header. The directory is not synced. */
[[nodiscard]] int
files_make_wal(const char *path, const char *spare, size_t size_bytes, char **ret_message);

bool files_exist(const char *path);
uint64_t files_size(const char *path); /* 0 if the file is missing. */

/* Kind of file in the data directory, determined by its name. */
enum files_kind {
    FILES_OTHER,
    FILES_META,      /* meta.db */
    FILES_LOG,       /* log-N.db */
    FILES_SNAPSHOT,  /* snapshot-N.db */
    FILES_TEMPORARY, /* incoming-N.db, image-N.db, meta-new.db and their SQLite auxiliary files. */
    FILES_AUXILIARY, /* Auxiliary SQLite file, such as log-N.db-wal. */
};

/* Call `visit` for each directory entry. Return: 0, the first nonzero result of `visit`, or a
 * negative errno. */
[[nodiscard]] int
files_visit(const char *directory,
            int (*visit)(void *arg, enum files_kind kind, const char *name, uint64_t number),
            void *arg,
            char **ret_message);

#endif
