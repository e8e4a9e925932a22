/* Maps the cluster's result codes and the client's errors to the errno that applications see. */
#ifndef HOLDFAST_FS_CORE_ERRNO_TABLE_H
#define HOLDFAST_FS_CORE_ERRNO_TABLE_H

#include <stdint.h>

/* The file operation that a command was sent for.  The errno of a result code depends on it. */
enum errno_context {
    ERRNO_ACQUIRE,   /* open(O_CREAT|O_EXCL). */
    ERRNO_CHANGE,    /* Renew a lease or set its note, as an authorized process. */
    ERRNO_RELEASE,   /* unlink or "release", by an authorized process. */
    ERRNO_BY_HANDLE, /* Renew, keep, note or release on the acquiring descriptor. */
    ERRNO_BY_TOKEN,  /* Renew, keep, note or release by fencing token. */
    ERRNO_MKDIR,
    ERRNO_RMDIR,
    ERRNO_DIRECTORY, /* Attributes and entries of directories. */
    ERRNO_LOCK,      /* flock, fcntl. */
    ERRNO_RENAME,    /* rename, by an authorized process. */
    ERRNO_LINK,      /* link, by an authorized process. */
    ERRNO_FILE,      /* Small files, whether locked or not. */
    ERRNO_CONTEXTS,
};

/* Map a result code of the lock table (enum wire_code) to a positive errno; 0 for OK. */
int errno_of_code(enum errno_context context, uint32_t code);

/* Map client_result.status or client_reply.status to a positive errno; 0 for success. */
int errno_of_status(int status);

#endif
