/* Numeric constants of the wire protocol, for clients that do not include the lock table.
 *
 * The values equal those in raftstore/lock/lock.h, which documents them, and never change.  The two
 * layers do not include each other; a unit test compares them. */
#ifndef HOLDFAST_WIRE_CODES_H
#define HOLDFAST_WIRE_CODES_H

#include <stdint.h>

/* Command.op: enum lock_op. */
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
};

/* Command.mode, Hold.mode, ...: enum lock_mode. */
enum wire_mode { WIRE_MODE_SHARED = 1, WIRE_MODE_EXCLUSIVE = 2 };

/* Command.kind, Hold.kind, ...: enum lock_kind. */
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

/* Result.code, Event.code, QueryReply.code: enum lock_code. */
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
};

/* Event.type: enum lock_effect_type. */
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

/* Result.exceeded_resource, Quota.resource: enum lock_resource. */
enum wire_resource {
    WIRE_RESOURCE_HOLDS = 0,
    WIRE_RESOURCE_SESSION_HOLDS = 1,
    WIRE_RESOURCE_FILES = 2,
    WIRE_RESOURCE_FILE_BYTES = 3,
    WIRE_RESOURCE_DIRECTORIES = 4,
    WIRE_RESOURCES
};

/* Node.type: enum lock_node_type. */
enum wire_node_type { WIRE_NODE_NONE = 0, WIRE_NODE_LOCK = 1, WIRE_NODE_DIRECTORY = 2 };

#define WIRE_F_PARENTS         UINT32_C(1)         /* Command.flags: LOCK_F_PARENTS. */
#define WIRE_F_ANYWHERE        UINT32_C(2)         /* LOCK_F_ANYWHERE. */
#define WIRE_F_UNTOUCHED       UINT32_C(4)         /* LOCK_F_UNTOUCHED. */
#define WIRE_F_OWNER           UINT32_C(8)         /* LOCK_F_OWNER. */
#define WIRE_F_NO_LESS         UINT32_C(16)        /* LOCK_F_NO_LESS. */
#define WIRE_F_LEAVE           UINT32_C(32)        /* LOCK_F_LEAVE. */
#define WIRE_F_APPEND          UINT32_C(64)        /* LOCK_F_APPEND. */
#define WIRE_F_CUT             UINT32_C(128)       /* LOCK_F_CUT. */
#define WIRE_F_FILE            UINT32_C(256)       /* LOCK_F_FILE. */
#define WIRE_F_MAKE            UINT32_C(512)       /* LOCK_F_MAKE. */
#define WIRE_F_REPLACE         UINT32_C(1024)      /* LOCK_F_REPLACE. */
#define WIRE_F_OR_NAME         UINT32_C(2048)      /* LOCK_F_OR_NAME. */
#define WIRE_F_REMOVED         UINT32_C(4096)      /* LOCK_F_REMOVED. */
#define WIRE_F_CREATE          UINT32_C(8192)      /* LOCK_F_CREATE. */
#define WIRE_F_SAME_TIME       UINT32_C(16384)     /* LOCK_F_SAME_TIME. */
#define WIRE_F_ANY             UINT32_C(32768)     /* LOCK_F_ANY. */
#define WIRE_LEVEL_FAIRNESS    5u                  /* LOCK_LEVEL_FAIRNESS. */
#define WIRE_LEVEL_IDENTITY    4u                  /* LOCK_LEVEL_IDENTITY. */
#define WIRE_LEASE_DIRECTORY   (UINT64_C(1) << 59) /* LOCK_LEASE_DIRECTORY. */
#define WIRE_FILE_LINKS_MAX    256u                /* LOCK_FILE_LINKS_MAX. */
#define WIRE_LINKS_MAX         8u                  /* LOCK_LINKS_MAX. */
#define WIRE_WAIT_FOREVER      UINT64_MAX          /* Command.wait_ms: LOCK_WAIT_FOREVER. */
#define WIRE_TTL_MS_MIN        UINT64_C(10)
#define WIRE_TTL_MS_MAX        UINT64_C(2592000000)
#define WIRE_SEMAPHORE_MAX     65535u               /* Command.limit: LOCK_SEMAPHORE_MAX. */
#define WIRE_PATHS_MAX         16u                  /* Paths of one command: LOCK_PATHS_MAX. */
#define WIRE_POOL_MAX          64u                  /* With WIRE_F_ANY: LOCK_POOL_MAX. */
#define WIRE_SUBJECT_BYTES_MAX 128u                 /* LOCK_SUBJECT_BYTES_MAX. */
#define WIRE_PATH_BYTES_MAX    1023u                /* LOCK_PATH_BYTES_MAX. */
#define WIRE_OWNER_BYTES_MAX   128u                 /* LOCK_OWNER_BYTES_MAX. */
#define WIRE_NOTE_BYTES_MAX    256u                 /* LOCK_NOTE_BYTES_MAX. */
#define WIRE_FILE_BYTES_MAX    16384u               /* LOCK_FILE_BYTES_MAX. */
#define WIRE_FILES_MAX         UINT64_C(65536)      /* LOCK_FILES_MAX. */
#define WIRE_FILES_BYTES_MAX   (UINT64_C(64) << 20) /* LOCK_FILES_BYTES_MAX. */
#define WIRE_HOST_BYTES_MAX    64u                  /* LOCK_HOST_BYTES_MAX. */

/* The token to show for a Hold or an Event: a renamed hold has a newer one than `token`. */
#define WIRE_SHOWN_TOKEN(m) ((m)->fencing_token != 0 ? (m)->fencing_token : (m)->token)

/* Return an op's name ("acquire", "session-open", ...), or "?" if it is unknown. */
const char *wire_op_name(uint32_t op);

/* Return a result code's name in lower case ("conflict"), or "?" if it is unknown. */
const char *wire_code_name(uint32_t code);

/* Return "shared" or "exclusive", or "?" for an unknown mode. */
const char *wire_mode_name(uint32_t mode);
/* Return the mode to display for a hold or waiter: "semaphore" if `limit` is not 0. */
const char *wire_hold_mode_name(uint32_t mode, uint32_t limit);
const char *wire_kind_name(uint32_t kind);
/* The name of a quota in `holdfastd --quota`, status output and metrics. */
const char *wire_resource_name(uint32_t resource);

#endif
