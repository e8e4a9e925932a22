/* Reads the files of `holdfast backup`.
 *
 * A backup is a tar archive with a snapshot, named locks.db, and the configuration of one node's
 * host under its usual paths.  It is compressed with gzip, whose checksum covers all members. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_BACKUP_H
#define HOLDFAST_TOOLS_CLI_SETUP_BACKUP_H

#include "tools/cli/setup/host/host.h"

#include <limits.h>

#define BACKUP_CONFIG_DIR "/etc/holdfast"

struct backup {
    const char *file;           /* Borrowed from the caller of backup_open(). */
    struct secret_dir *scratch; /* Owns `dir`. */
    const char *dir;            /* Private temporary directory with the unpacked archive. */
    char snapshot[PATH_MAX];    /* Path of the snapshot. */
    struct host_node node; /* Its id is 0 for a file of `snapshot save`, which has only locks. */
    json_t *state;         /* Output of `holdfastd --inspect`. */
};

/* Unpack and verify a backup or a snapshot.  The caller always calls backup_close().
 *
 * Return: EXIT_DONE, or another exit code after printing an error. */
[[nodiscard]] int backup_open(const char *file, struct backup *ret);
void backup_close(struct backup *b);

/* Give root the unpacked files whose user or group does not exist on this host, and print how to
 * give them back.  tar has used their old IDs, which can now belong to an unrelated account. */
int backup_drop_unknown_owners(const struct backup *b);

/* Return the output of `holdfastd --inspect` for a data directory, which the caller frees, or NULL
 * if the directory has no readable data. */
json_t *backup_inspect_data(const char *dir);

/* Fail unless `program` accepts `option`, which its BusyBox version does not.  The error message
 * recommends the GNU package `package`. */
int backup_need_gnu_option(const char *program, const char *option, const char *package);

#endif
