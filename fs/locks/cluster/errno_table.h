/* Maps the cluster's result codes and the client's errors to the errno that applications see. */
#ifndef HOLDFAST_FS_LOCKS_CLUSTER_ERRNO_TABLE_H
#define HOLDFAST_FS_LOCKS_CLUSTER_ERRNO_TABLE_H

#include <stdint.h>

/* The file operation that a command was sent for.  The errno of a result code depends on it. */
enum errno_context {
    ERRNO_ACQUIRE, /* open(O_CREAT|O_EXCL). */
    /* Renew a lease or set its note by path, as the acquiring process or a relative of it. */
    ERRNO_CHANGE,
    ERRNO_RELEASE, /* Release a lease by path, with unlink(2) or the written command "release". */
    /* A command (renew, keep, note, release) written to the descriptor that acquired the lease. */
    ERRNO_BY_HANDLE,
    /* A written command (renew, keep, note, release) that names the lease by its fencing token. */
    ERRNO_BY_TOKEN,
    ERRNO_MKDIR,
    ERRNO_RMDIR,
    ERRNO_DIRECTORY, /* Attributes and entries of directories. */
    ERRNO_LOCK,      /* flock, fcntl. */
    ERRNO_RENAME,    /* rename(2), by a process that may act on the lock. */
    ERRNO_LINK,      /* link(2), by a process that may act on the lock. */
    ERRNO_FILE,      /* Operations on small files stored in the cluster, locked or not. */
    ERRNO_CONTEXTS,
};

/* Map a result code of the lock table (enum lock_code) to a positive errno; 0 for OK. */
int errno_of_code(enum errno_context context, uint32_t code);

/* Map client_result.status or client_reply.status to a positive errno; 0 for success. */
int errno_of_status(int status);

#endif
