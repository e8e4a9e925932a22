#include "fs/locks/cluster/errno_table.h"

#include "raftstore/base/protocol.h"

#include <errno.h>

/* Rows: enum lock_code.  Columns: enum errno_context.  A 0 marks a code that the operation cannot
 * return. */
/* clang-format off */
static const int table[][ERRNO_CONTEXTS] = {
    /*                           ACQUIRE  CHANGE   RELEASE    HANDLE   TOKEN    MKDIR    RMDIR      DIRECTORY  LOCK     RENAME   LINK     FILE */
    [LOCK_CONFLICT] =      {EEXIST,  0,       0,         0,       0,       EEXIST,  0,         0,         EAGAIN,  EBUSY,   EEXIST,  EBUSY},
    [LOCK_DELAYED] =       {EEXIST,  0,       0,         0,       0,       EEXIST,  0,         0,         EAGAIN,  EEXIST,  EEXIST,  EBUSY},
    [LOCK_DEADLOCK] =      {0,       0,       0,         0,       0,       0,       0,         0,         EDEADLK, 0,       0,       0},
    [LOCK_NOT_HELD] =      {0,       ESTALE,  ENOENT,    ESTALE,  ENOENT,  0,       0,         0,         0,       ENOENT,  ENOENT,  ESTALE},
    [LOCK_NOT_OWNER] =     {0,       EPERM,   EPERM,   ESTALE, EPERM,   0,       EPERM,         EPERM,     EACCES,  EPERM,   EPERM,   EPERM},
    [LOCK_LIMIT] =         {ENOSPC,  ENOSPC,  ENOSPC,    ENOSPC,  ENOSPC,  ENOSPC,  ENOSPC,    ENOSPC,    ENOLCK,  ENOSPC,  ENOSPC,  ENOSPC},
    [LOCK_INVALID] =       {EINVAL,  EINVAL,  EINVAL,    EINVAL,  EINVAL,  EINVAL,  EINVAL,    EINVAL,    EINVAL,  EBUSY,   EPERM,   EINVAL},
    [LOCK_EXISTS] =        {EEXIST,  0,       0,         0,       0,       EEXIST,  0,         0,         0,       EEXIST,  EEXIST,  EEXIST},
    [LOCK_NOT_FOUND] =     {ENOENT,  ENOENT,  ENOENT,    ESTALE,  ENOENT,  ENOENT,  ENOENT,    ENOENT,    ESTALE,  ENOENT,  ENOENT,  ENOENT},
    [LOCK_NOT_DIR] =       {ENOTDIR, ENOTDIR, ENOTDIR,   ESTALE,  ENOTDIR, ENOTDIR, ENOTDIR,   ENOTDIR,   ESTALE,  ENOTDIR, ENOTDIR, ENOTDIR},
    [LOCK_IS_DIR] =        {EEXIST,  EISDIR,  EISDIR,    ESTALE,  EISDIR,  EEXIST,  0,         0,         ESTALE,  EEXIST,  EEXIST,  EISDIR},
    [LOCK_NOT_EMPTY] =     {0,       0,       ENOTEMPTY, 0,       0,       0,       ENOTEMPTY, 0,       0,       ENOTEMPTY, 0,     ENOTEMPTY},
    [LOCK_NO_PARENT] =     {ENOENT,  ENOENT,  ENOENT,    ESTALE,  ENOENT,  ENOENT,  ENOENT,    ENOENT,    ESTALE,  ENOENT,  ENOENT,  ENOENT},
    [LOCK_TOO_BIG]       = {0,       0,       0,       0,      0,       0,       0,         0,       0,       ENAMETOOLONG, 0,  EFBIG},
};
/* clang-format on */

int errno_of_code(enum errno_context context, uint32_t code)
{
    if (code == LOCK_OK)
        return 0;
    if (code == LOCK_CANCELED)
        return EINTR;
    if (code == LOCK_BROKEN) /* The kernel would retry the call after ESTALE. */
        return EAGAIN;
    if (code == LOCK_IN_USE || code == LOCK_UNPROTECTED)
        return EBUSY;
    if (code == LOCK_DENIED)
        return EACCES;
    if (code == LOCK_IS_LINK)
        return ELOOP;
    if (code >= sizeof table / sizeof table[0] || table[code][context] == 0)
        return EIO;
    return table[code][context];
}

int errno_of_status(int status)
{
    switch (status) {
    case 0:
        return 0;
    case -ETIMEDOUT: /* No quorum responded within timeout=. */
        return ETIMEDOUT;
    case -EBUSY: /* The cluster was overloaded until the deadline. */
        return EBUSY;
    case -EAGAIN: /* The session or one of its locks was lost. */
        return EAGAIN;
    case -ESTALE: /* The lock on the changed file was lost. */
        return ESTALE;
    case -EPERM:  /* The access policy denied a command. */
    case -EACCES: /* The access policy denied a query. */
        return EACCES;
    case -EOPNOTSUPP: /* The cluster's feature level is too low. */
        return EOPNOTSUPP;
    case -EINVAL:
    case -EMSGSIZE:
        return EINVAL;
    default: /* The client is closing or has failed. */
        return EIO;
    }
}
