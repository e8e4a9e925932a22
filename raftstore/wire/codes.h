/* Numeric constants of the wire protocol, for clients that do not include the lock table.
 *
 * The values equal those in raftstore/lock/lock.h, which documents them, and never change.  The two
 * layers do not include each other; a unit test compares them. */
#ifndef HOLDFAST_WIRE_CODES_H
#define HOLDFAST_WIRE_CODES_H

#include <stdint.h>

/* The operation of a command (Command.op). The values equal enum lock_op in lock/lock.h. */
enum wire_op {
    WIRE_OP_SESSION_OPEN = 1,
    WIRE_OP_SESSION_KEEPALIVE = 2,
    WIRE_OP_SESSION_CLOSE = 3,
    WIRE_OP_ACQUIRE = 4,
    WIRE_OP_CANCEL = 5,
    WIRE_OP_RENEW = 6,
    WIRE_OP_RELEASE = 7,
    WIRE_OP_CONVERT = 8,
    WIRE_OP_NOTE = 9,
    WIRE_OP_BREAK = 10,
    WIRE_OP_MKDIR = 11,
    WIRE_OP_RMDIR = 12,
    WIRE_OP_SETATTR = 13,
    WIRE_OP_LINK = 14,
    WIRE_OP_RENAME = 15,
    WIRE_OP_TICK = 16,
    WIRE_OP_TERM_START = 17,
    WIRE_OP_NODE_INFO = 18,
    WIRE_OP_EPOCH = 19,
    WIRE_OP_LEVEL = 20,
    WIRE_OP_WRITE = 21,
    WIRE_OP_REMOVE = 22,
    WIRE_OP_REGISTER = 23,
};

/* Lock mode (Command.mode, Hold.mode, ...). The values equal enum lock_mode in lock/lock.h. */
enum wire_mode { WIRE_MODE_SHARED = 1, WIRE_MODE_EXCLUSIVE = 2 };

/* The interface through which a lock was acquired (Command.kind, Hold.kind, ...). The values equal
 * enum lock_kind in lock/lock.h. */
enum wire_kind {
    WIRE_KIND_API = 0,
    WIRE_KIND_EXCL = 1,
    WIRE_KIND_MKDIR = 2,
    WIRE_KIND_SYMLINK = 3,
    WIRE_KIND_FLOCK = 4,
    WIRE_KIND_POSIX = 5,
    WIRE_KIND_OFD = 6,
    WIRE_KIND_DIRECTORY = 7,
};

/* Result codes (Result.code, Event.code, QueryReply.code). The values equal enum lock_code in
 * lock/lock.h. */
enum wire_code {
    WIRE_CODE_OK = 0,
    WIRE_CODE_QUEUED = 1,
    WIRE_CODE_CONFLICT = 2,
    WIRE_CODE_TIMEOUT = 3,
    WIRE_CODE_CANCELED = 4,
    WIRE_CODE_DEADLOCK = 5,
    WIRE_CODE_NO_SESSION = 6,
    WIRE_CODE_NOT_HELD = 7,
    WIRE_CODE_NOT_OWNER = 8,
    WIRE_CODE_LIMIT = 9,
    WIRE_CODE_INVALID = 10,
    WIRE_CODE_EXISTS = 11,
    WIRE_CODE_NOT_FOUND = 12,
    WIRE_CODE_NOT_DIR = 13,
    WIRE_CODE_IS_DIR = 14,
    WIRE_CODE_NOT_EMPTY = 15,
    WIRE_CODE_NO_PARENT = 16,
    WIRE_CODE_DELAYED = 17,
    WIRE_CODE_STALE_SEQ = 18,
    WIRE_CODE_SESSION_ENDED = 19,
    WIRE_CODE_BROKEN = 20,
    WIRE_CODE_EXPIRED = 21,
    WIRE_CODE_RELEASED = 22,
    WIRE_CODE_TOO_BIG = 23,
    WIRE_CODE_EARLY = 24,
};

/* Types of event (Event.type). The values equal enum lock_effect_type in lock/lock.h. */
enum wire_effect {
    WIRE_EFFECT_GRANTED = 1,
    WIRE_EFFECT_QUEUED = 2,
    WIRE_EFFECT_REFUSED = 3,
    WIRE_EFFECT_RENEWED = 4,
    WIRE_EFFECT_CONVERTED = 5,
    WIRE_EFFECT_ENDED = 6,
    WIRE_EFFECT_NOTED = 7,
    WIRE_EFFECT_RENAMED = 8,
    WIRE_EFFECT_WANTED = 9,
    WIRE_EFFECT_MKDIR = 10,
    WIRE_EFFECT_RMDIR = 11,
    WIRE_EFFECT_SETATTR = 12,
    WIRE_EFFECT_SESSION_LAPSED = 13,
    WIRE_EFFECT_SESSION_ENDED = 14,
    WIRE_EFFECT_SESSION_RESUMED = 15,
    WIRE_EFFECT_DELAY_OVER = 16,
    WIRE_EFFECT_FILE = 17,
    WIRE_EFFECT_REMOVED = 18,
};

/* Resources that have a quota (Result.exceeded_resource, Quota.resource). The values equal enum
 * lock_resource in lock/lock.h. */
enum wire_resource {
    WIRE_RESOURCE_HOLDS = 0,
    WIRE_RESOURCE_SESSION_HOLDS = 1,
    WIRE_RESOURCE_FILES = 2,
    WIRE_RESOURCE_FILE_BYTES = 3,
    WIRE_RESOURCE_DIRECTORIES = 4,
    WIRE_RESOURCE_SESSIONS = 5,
    WIRE_RESOURCES
};

/* What exists at a path (Node.type). The values equal enum lock_node_type in lock/view.h. */
enum wire_node_type { WIRE_NODE_NONE = 0, WIRE_NODE_LOCK = 1, WIRE_NODE_DIRECTORY = 2 };

/* Command flag: create missing parent directories. Each WIRE_F_* flag equals the LOCK_F_* flag of
 * the same name in lock/lock.h, which has the details. */
#define WIRE_F_PARENTS UINT32_C(1)
/* Act on the hold or file with the command's token, even if it has moved to another path. */
#define WIRE_F_ANYWHERE UINT32_C(2)
/* Fail if the lease has been reacquired, converted or renewed since its grant. */
#define WIRE_F_UNTOUCHED UINT32_C(4)
/* Fail unless the hold with the command's token belongs to the command's owner. */
#define WIRE_F_OWNER UINT32_C(8)
/* RENEW, ACQUIRE: never shorten the owner's existing lease or downgrade it to shared. */
#define WIRE_F_NO_LESS UINT32_C(16)
/* Release the lease but keep its file or directory as an ordinary, unlocked one. */
#define WIRE_F_LEAVE  UINT32_C(32)
#define WIRE_F_APPEND UINT32_C(64)  /* WRITE: append the data to the file. */
#define WIRE_F_CUT    UINT32_C(128) /* WRITE: truncate the file after the written data. */
/* LINK, RENAME: act on the file or directory at the path instead of on a hold. */
#define WIRE_F_FILE    UINT32_C(256)
#define WIRE_F_MAKE    UINT32_C(512)  /* Create the file if it does not exist. */
#define WIRE_F_REPLACE UINT32_C(1024) /* RENAME: replace an existing file or empty directory. */
/* With a file id: lock the path instead of the file, so that the lock stays at the path when the
 * file is unlinked. */
#define WIRE_F_OR_NAME UINT32_C(2048)
/* ACQUIRE with a file id: lock the file even if it has been unlinked. */
#define WIRE_F_REMOVED UINT32_C(4096)
/* WRITE: create the file, and fail if the name already exists. */
#define WIRE_F_CREATE UINT32_C(8192)
/* RENEW: do not change the modification time of the lease's file. */
#define WIRE_F_SAME_TIME UINT32_C(16384)
#define WIRE_F_ANY       UINT32_C(32768) /* ACQUIRE: grant any one of the paths, not all. */
/* SESSION_CLOSE: report the session's holds as released. */
#define WIRE_F_RELEASE  UINT32_C(65536)
#define WIRE_F_UNLOCKED UINT32_C(131072) /* REMOVE: only if the file has no holder. */
#define WIRE_F_UNLOCK   UINT32_C(262144) /* REMOVE: also release the holds of `held_by`. */
#define WIRE_F_TOUCH    UINT32_C(524288) /* RENEW: also set the mtime of the lease's file. */
/* Cluster feature level that adds per-user quotas, WIRE_F_ANY, and overtaking of waiters that have
 * been blocked for long. */
#define WIRE_LEVEL_FAIRNESS 5u
/* Cluster feature level that lets commands address files and directories by id. */
#define WIRE_LEVEL_IDENTITY 4u
/* Feature level that records the user's and the program's name with each hold and waiter. */
#define WIRE_LEVEL_NAMES 6u
/* Feature level from which WIRE_F_NO_LESS also applies to an all-or-none acquire. */
#define WIRE_LEVEL_LEASE_SETS 6u
/* Feature level that adds Command.session_number and WIRE_F_RELEASE. */
#define WIRE_LEVEL_SHORT_SESSIONS 6u
/* A node that supports this feature level accepts forwarded clients, at any level of the cluster. */
#define WIRE_LEVEL_FORWARDING 7u
/* Feature level from which a command can carry preconditions. */
#define WIRE_LEVEL_PRECONDITIONS 7u
#define WIRE_NO_ENTRY            UINT64_MAX /* Command.entry2_id: the rename may replace nothing. */
/* Flag in directory ids: a directory that mkdir(2) created as a lease has the id (flag + lease
 * token). */
#define WIRE_LEASE_DIRECTORY (UINT64_C(1) << 59)
#define WIRE_FILE_LINKS_MAX  256u       /* Most hard links that one small file can have. */
#define WIRE_LIST_MAX        1024u      /* Most entries in each list of a query's response. */
#define WIRE_LINKS_MAX       8u         /* Most hard links that one lease can have. */
#define WIRE_WAIT_FOREVER    UINT64_MAX /* Command.wait_ms: wait without a timeout. */
#define WIRE_TTL_MS_MIN      UINT64_C(10)
#define WIRE_TTL_MS_MAX      UINT64_C(2592000000)
/* Largest Command.limit: most concurrent holders of a semaphore. */
#define WIRE_SEMAPHORE_MAX 65535u
#define WIRE_PATHS_MAX     16u /* Most paths that one ACQUIRE can lock together. */
#define WIRE_POOL_MAX      64u /* Most paths in an ACQUIRE for any one of them (WIRE_F_ANY). */
/* Maximum length of the authenticated name of an HTTP gateway user. */
#define WIRE_SUBJECT_BYTES_MAX 128u
#define WIRE_PATH_BYTES_MAX    1023u           /* Maximum length of a lock's path. */
#define WIRE_OWNER_BYTES_MAX   128u            /* Maximum length of a lock owner's name. */
#define WIRE_NOTE_BYTES_MAX    256u            /* Maximum length of the text attached to a hold. */
#define WIRE_FILE_BYTES_MAX    16384u          /* Maximum size of a small file. */
#define WIRE_FILES_MAX         UINT64_C(65536) /* Default quota on the number of small files. */
/* Default quota on the total size of small files. */
#define WIRE_FILES_BYTES_MAX (UINT64_C(64) << 20)
#define WIRE_HOST_BYTES_MAX  64u /* Maximum length of a session's host name. */
#define WIRE_NAME_BYTES_MAX  32u /* Maximum length of a holder's user name or program name. */

/* The token to show for a Hold or an Event: a renamed hold has a newer one than `token`. */
#define WIRE_SHOWN_TOKEN(m) ((m)->fencing_token != 0 ? (m)->fencing_token : (m)->token)

/* The node at the other end of the connection on which a NodeHello has arrived. */
#define WIRE_HELLO_SENDER(m) ((m)->forwarded_by != 0 ? (m)->forwarded_by : (m)->node_id)

/* Return an op's name ("acquire", "session-open", ...), or "?" if it is unknown. */
const char *wire_op_name(uint32_t op);

/* Return a result code's name in lower case ("conflict"), or "?" if it is unknown. */
const char *wire_code_name(uint32_t code);

/* Return "shared" or "exclusive", or "?" for an unknown mode. */
const char *wire_mode_name(uint32_t mode);
/* Return the mode to display for a hold or waiter: "semaphore" if `limit` is not 0. */
const char *wire_hold_mode_name(uint32_t mode, uint32_t limit);
const char *wire_kind_name(uint32_t kind);
/* Return the name of a resource's quota, as used by `holdfastd --quota`, status output and
 * metrics. */
const char *wire_resource_name(uint32_t resource);

#endif
