/* Internal data structures and functions of the lock table.
 *
 * Only raftstore/lock and its unit tests include this header.
 *
 *     lock_table --- root node --- AVL tree of child nodes, by name --- ...
 *         |              a node is a directory, or a lock: list of holds, by (token, start)
 *         |                                                 `- contention (busy locks only):
 *         |                                                    queues, counters, hold index
 *         |--- sessions by id --- cached results, waiters, session holds
 *         |--- waiters by queue number; each is queued on each of its paths
 *         |--- agents (deadlock detection) --- their waiters
 *         |--- heap of deadlines: leases, lock-delays, sessions, wait timeouts
 *         `--- index of holds by token
 *
 * A change marks the affected nodes with node_touch().  settle() then grants the waiters that
 * became grantable and frees unused nodes.  Node pointers stay valid until settle().
 *
 * The replicated state is what export.c writes.  Everything else (indexes, counters, tree shapes)
 * is derived and must never affect a result.  Each replicated object is subtracted from the digest
 * before a change and added back afterwards. */
#ifndef HOLDFAST_LOCK_TABLE_H
#define HOLDFAST_LOCK_TABLE_H

#include "raftstore/lock/lock.h"
#include "raftstore/lock/view.h"

#include <bsd/sys/queue.h>
#include <bsd/sys/tree.h>

#include "raftstore/base/buf.h"

#define LOCK_NS_PER_MS            UINT64_C(1000000)
#define LOCK_NODES_MAX            64    /* Cluster nodes that NODE_INFO can record. */
#define LOCK_EDGES_MAX            10000 /* Holds and waiters that one deadlock search looks at. */
#define LOCK_HOLD_INDEX_THRESHOLD 16    /* A lock with more holds and waiters gets a hold index. */
#define LOCK_PERM_MAX             07777u
#define LOCK_ROOT_ID              UINT64_C(1)

/* A session id is a counter with a client-supplied salt above it.  It is positive as an int64_t. */
#define SESSION_COUNT_BITS 40
#define SESSION_SALT_MAX   UINT64_C(0x7fffff)
static inline uint64_t session_count(uint64_t session_id)
{
    return session_id & ((UINT64_C(1) << SESSION_COUNT_BITS) - 1);
}

/* Internal flags of a waiter.  Most are decided when the request arrives. */
#define WAITER_F_FRONT  UINT32_C(0x80000000) /* Queued ahead of owners with no hold here. */
#define WAITER_F_KNOWN  UINT32_C(0x40000000) /* Its owner held or waited on one of its paths. */
#define WAITER_F_INSIDE UINT32_C(0x20000000) /* Overtakes waiters for a tree lock above. */

#define WAITER_F_IDENTITY UINT32_C(0x10000000) /* Moves with its file when that is renamed. */
#define WAITER_F_FOLLOWS  UINT32_C(0x08000000) /* Also moves when the file's name is removed. */
#define WAITER_F_REMOVED  UINT32_C(0x04000000) /* LOCK_F_REMOVED. */
#define WAITER_F_OF_FILE  (WAITER_F_IDENTITY | WAITER_F_FOLLOWS | WAITER_F_REMOVED)

#define WAITER_F_ANY    UINT32_C(0x02000000) /* Needs only one of its paths (pool.c). */
#define WAITER_F_YIELDS UINT32_C(0x01000000) /* May be overtaken; see waiter_yields(). */

#define LOCK_REMOVED_DIRECTORY_ID UINT64_C(0) /* Parent of the locks of removed files. */

struct account;
struct agent;
struct alias;
struct removed_file;
struct contention;
struct file_name;
struct small_file;
struct directory;
struct path_node;
struct session;
struct waiter;

/* A granted lock.  The allocation continues with hold_extra (if has_extra), hold_file (if
 * has_file), the owner, and the note (if has_note: a two-byte size, then the bytes).  A lease
 * expires at renewed_ns + ttl_ms. */
struct hold {
    uint64_t token;
    uint64_t since_ns;       /* Cluster time of the grant. */
    uint64_t renewed_ns;     /* Cluster time of the last renewal. */
    uint64_t session_id;     /* Session that acquired the hold. */
    struct path_node *node;  /* The lock. */
    struct hold *next;       /* Next hold of the lock; NULL = last. */
    struct hold *prev;       /* Previous hold; the first points to the last. */
    struct hold *token_next; /* Chain of the token index. */
    struct account *account; /* Quota account (quota.h), or NULL. */
    uint32_t ttl_ms;         /* 0 = session hold. */
    uint32_t heap_index;     /* 0 = no deadline of its own. */
    uint32_t pid;
    uint32_t uid;
    uint32_t gid;
    uint16_t perm;
    uint8_t exclusive : 1;
    uint8_t kind : 3;
    uint8_t has_file : 1;
    uint8_t has_extra : 1;
    uint8_t has_note : 1;
    uint8_t follows : 1; /* The hold belongs to the file and moves when the name is removed. */
    uint8_t owner_size;
    unsigned char tail[];
};

/* Optional part of a hold, omitted for a plain whole-range lease. */
struct hold_extra {
    uint64_t start;
    uint64_t end;
    struct agent *agent;     /* For deadlock detection; may be NULL. */
    struct session *session; /* Session of a session hold; NULL for a lease. */
    struct hold *session_next;
    struct hold *session_prev; /* The session's first hold points to its last. */
    uint32_t lock_delay_ms;
    uint32_t limit; /* Maximum holders of a semaphore; 0 = not a semaphore. */
};

/* A directory entry: a lock, or a directory. */
struct path_node {
    struct path_node *child[2]; /* AVL tree of the parent's entries. */
    struct path_node *parent;   /* NULL for the root. */
    union {
        struct hold *holds;        /* Lock: by (token, start). */
        struct path_node *entries; /* Directory: root of the tree of its entries. */
    };
    union {
        struct contention *contention; /* Lock: NULL unless the lock is busy or has a file. */
        struct directory *directory;   /* Directory: its attributes. */
    };
    uint8_t height; /* Height in the AVL tree. */
    uint8_t is_directory : 1;
    uint8_t touched : 1;       /* Changed since the last settle(). */
    uint8_t recheck : 1;       /* settle() must recheck this lock's waiters. */
    uint8_t recheck_below : 1; /* Tree lock: settle() must recheck all waiters below. */
    uint8_t name_size;
    char name[];
};

/* Derived counters of the locks that a directory's tree lock covers (tree_lock.h). */
struct covered {
    size_t n_holds;
    size_t n_exclusive;   /* Exclusive holds, including semaphore slots. */
    size_t n_lapsed;      /* Holds of expired but resumable sessions. */
    size_t n_provisional; /* Holds for which hold_is_provisional() is true. */
    size_t n_provisional_exclusive;
    size_t n_delays;
};

/* List entry for a lock with waiters, or for a directory that contains one.  The list belongs to
 * the nearest directory whose tree lock covers the node. */
struct awaited {
    LIST_ENTRY(awaited) entry;
    struct path_node *node; /* NULL while not in a list. */
};

LIST_HEAD(awaited_list, awaited);

struct directory {
    RB_ENTRY(directory) entry; /* By id. */
    struct path_node *node;
    uint64_t mtime_ns; /* Wall clock time set by utimes(2); 0 = use changed_ns. */
    uint64_t id;
    uint64_t changed_ns;
    size_t n_entries;
    struct path_node *tree_lock; /* The entry that is this directory's tree lock, or NULL. */
    struct covered covered;
    struct awaited awaited;
    struct awaited_list awaited_in;
    const struct lock_table *table; /* Set only in a root directory. */
    struct account *account;        /* Quota account, or NULL. */
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    bool implicit;
    bool abandoned; /* The mkdir lease ended: new files are rejected and idle ones removed. */
};

/* A waiter's place in the queue of one of its paths. */
struct link {
    TAILQ_ENTRY(link) entry;
    struct path_node *node;
    struct waiter *waiter;
};

TAILQ_HEAD(link_list, link);

/* An entry of a lock's hold index: one node of the interval tree. */
struct index_entry {
    struct index_entry *child[2]; /* AVL tree by (start, token). */
    struct hold *hold;
    struct owner *owner;
    struct index_entry *own_next; /* Holds of the same owner, unordered. */
    struct index_entry *own_prev;
    uint64_t reach;           /* Highest range end in this subtree. */
    uint64_t reach_exclusive; /* Highest end of an exclusive hold, if has_exclusive. */
    uint32_t limit_min;       /* Smallest semaphore limit; UINT32_MAX = none. */
    uint8_t height;
    bool has_exclusive;
};

/* A lock owner's holds and waiter count in a hold index. */
struct owner {
    struct index_entry *index_entries;
    size_t n_holds;
    size_t n_links;
    uint32_t hash;
    uint8_t name_size;
    char name[];
};

/* Index of a lock's holds by owner and by range.  It exists only while the lock has many holds and
 * waiters. */
struct hold_index {
    struct owner **slots; /* Open addressing. */
    size_t mask;
    size_t n_owners;
    struct index_entry *ranges;
};

/* Extra state of a lock that has several holds, waiters, a lock-delay or a small file. */
struct contention {
    size_t n_holds;
    size_t n_exclusive;      /* Exclusive holds, including semaphore slots. */
    size_t n_semaphores;     /* Holds that are semaphore slots. */
    size_t n_ranged;         /* Holds that don't cover the whole range. */
    size_t n_leases;         /* Holds that are leases. */
    size_t n_links;          /* Waiters in both queues. */
    size_t n_known;          /* Waiters in `queue` with WAITER_F_KNOWN. */
    struct link_list front;  /* Waiters with WAITER_F_FRONT, by queue number. */
    struct link_list queue;  /* All other waiters, by queue number. */
    uint64_t delay_until_ns; /* End of the lock-delay; 0 = none. */
    uint32_t delay_heap_index;
    uint64_t dirty_start; /* Range that changed since the last scan; empty if start > end. */
    uint64_t dirty_end;
    struct hold_index *index; /* NULL while there are few holds and waiters. */
    struct file_name *name;   /* The small file at this path, or NULL. */
    struct awaited awaited;
};

/* Optional part of a hold: file attributes that cannot be derived from the other fields. */
struct hold_file {
    uint64_t mtime_ns;   /* lock_command.mtime_ns. */
    uint64_t file_token; /* Token that identifies the file; 0 = the hold's own. */
    uint64_t twin;       /* Token of the next hard-linked hold in the ring; 0 = not linked. */
};

struct waiter {
    uint64_t queue_number;
    uint64_t seq;
    uint64_t since_ns;
    uint64_t deadline_ns; /* LOCK_DEADLINE_NEVER = no limit. */
    uint64_t start;
    uint64_t end;
    uint64_t convert_token; /* Token of the hold to convert; 0 for an ACQUIRE. */
    uint64_t mark;          /* Last deadlock search that visited it; unused with an agent. */
    uint64_t blocker; /* Token of the hold whose blocking time is measured (overtake.c), or 0. */
    /* When later requests may start to overtake this waiter; if they already may, the earliest time
     * at which that stops. */
    uint64_t yield_ns;
    struct account *account; /* Quota account, or NULL. */
    struct session *session;
    struct agent *agent;               /* For deadlock detection; may be NULL. */
    TAILQ_ENTRY(waiter) all_entry;     /* By queue number. */
    TAILQ_ENTRY(waiter) session_entry; /* By queue number. */
    TAILQ_ENTRY(waiter) agent_entry;   /* By queue number. */
    RB_ENTRY(waiter) seq_entry;        /* In the session, by seq. */
    RB_ENTRY(waiter) candidate_entry;  /* In the table's grant candidates. */
    uint32_t ttl_ms;
    uint32_t lock_delay_ms;
    uint32_t limit; /* Semaphore limit; 0 = not a semaphore. */
    uint32_t heap_index;
    uint32_t flags;
    uint32_t pid;
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    uint32_t n_paths;
    uint32_t n_yields; /* How often the delay before it can be overtaken has doubled. */
    uint16_t note_size;
    uint8_t owner_size;
    bool exclusive;
    bool is_grant_candidate; /* The waiter is among the table's grant candidates. */
    enum lock_kind kind;
    struct link links[]; /* n_paths; then owner and note. */
};

TAILQ_HEAD(waiter_list, waiter);
RB_HEAD(waiter_tree, waiter);
RB_HEAD(grant_candidate_tree, waiter);

/* A command's result, cached for retries until the client acknowledges it. */
struct kept {
    uint64_t seq;
    uint64_t stamp_ns;
    uint64_t token;
    uint64_t deadline_ns;
    uint64_t ttl_ms;
    enum lock_code code;
    uint64_t file_id;
};

struct session {
    RB_ENTRY(session) id_entry;
    RB_ENTRY(session) lapsed_entry; /* By (deadline, id), while lapsed. */
    uint64_t id;
    uint64_t deadline_ns;
    uint64_t ttl_ms;
    uint64_t opened_ns;
    uint64_t ack_seq;
    struct hold *holds; /* Session holds by (token, start). */
    struct waiter_list waiters;
    struct waiter_tree waiters_by_seq;
    size_t n_holds;
    size_t n_waiters;
    uint64_t n_reserved; /* Holds reserved for the session's waiters. */
    struct kept *kept;   /* By seq: kept[kept_begin .. kept_begin + n_kept - 1]. */
    uint32_t kept_begin;
    uint32_t n_kept;
    uint32_t kept_alloc;
    uint32_t heap_index;
    bool lapsed;
    uint8_t host_size;
    char host[];
};

RB_HEAD(session_tree, session);
RB_HEAD(lapsed_tree, session);

/* A thread of a client, as a vertex of the wait-for graph.  It exists while it holds or waits. */
struct agent {
    RB_ENTRY(agent) entry;
    uint64_t session_id;
    uint64_t number;
    size_t n_holds;
    size_t n_waiters;
    struct waiter_list waiters;
    uint64_t mark; /* Last deadlock search that visited the agent. */
};

RB_HEAD(account_tree, account);
RB_HEAD(agent_tree, agent);
RB_HEAD(small_file_tree, small_file);
RB_HEAD(directory_tree, directory);
RB_HEAD(alias_tree, alias);
RB_HEAD(hold_alias_tree, alias);

struct node_info {
    uint64_t node_id;
    uint8_t host_size;
    char host[LOCK_HOST_BYTES_MAX];
};

/* Linear hashing: grows bucket by bucket, so that no step rehashes everything. */
struct token_index {
    struct hold ***segments;
    size_t n_buckets;
    size_t base; /* Power of two: base <= n_buckets < 2 * base. */
    size_t n;
};

struct deadline {
    uint64_t at_ns;
    uintptr_t item; /* Tagged pointer to the object that expires. */
};

/* Arena memory that is valid until the next step and never moves. */
struct arena_chunk {
    struct arena_chunk *next;
    size_t size;
    size_t used;
    char data[];
};

struct lock_table {
    struct path_node *root;
    struct session_tree sessions;
    struct lapsed_tree lapsed;
    struct waiter_list waiters;
    struct agent_tree agents;
    struct account_tree accounts;
    struct token_index tokens;
    struct small_file_tree files;
    LIST_HEAD(, small_file) linked;    /* Files with several names, in no defined order. */
    struct directory_tree directories; /* Without the root. */
    struct alias_tree aliases;         /* Reissued tokens (fencing.c). */
    struct hold_alias_tree hold_aliases;
    struct path_node *removed; /* removed.c: the directory of the locks of removed files. */
    struct removed_file **removed_files; /* A ring; NULL until the first file is removed. */
    uint64_t n_removed_files;
    struct deadline *heap; /* Indexed from 1. */
    size_t n_heap;
    size_t heap_alloc;
    struct node_info *infos; /* By node id. */
    size_t n_infos;

    uint64_t index;
    uint64_t term;
    uint64_t stamp_ns;
    uint64_t next_token;
    uint64_t next_session_id;
    uint64_t next_directory_id;
    uint64_t next_queue_number;
    uint64_t review_ns; /* When the waiters are reviewed next; 0: not scheduled. */
    struct lock_limits limits;
    uint32_t level;
    bool mute;                /* lock_table_mute(). */
    unsigned __int128 digest; /* Sum over all objects; not kept while mute. */

    uint64_t n_locks; /* Nodes with a hold or a waiter. */
    uint64_t n_holds;
    uint64_t n_waiters;
    uint64_t n_reserved; /* Holds reserved for waiters. */
    uint64_t n_sessions;
    uint64_t n_lapsed;
    uint64_t n_directories; /* Without the root. */
    uint64_t n_delays;
    uint64_t n_file_names;
    uint64_t n_file_bytes;
    uint64_t n_tree_locks; /* Tree lock nodes in the table. */
    bool importing;
    unsigned import_type;             /* Type of the last imported row. */
    struct lock_digest import_digest; /* Expected digest, from the snapshot. */
    char *scratch;                    /* Path of the last lock_find_token(). */
    uint64_t search;                  /* Mark of the last deadlock search. */

    unsigned n_expiries; /* Deadlines processed for the log entry `index`. */

    /* State of the current step. */
    struct account *payer; /* The account of the command, or of the row that is imported. */
    SLIST_HEAD(, account) idle_accounts;
    struct lock_exceeded exceeded;
    struct lock_effect *effects;
    size_t n_effects;
    size_t effects_alloc;
    struct arena_chunk *arena;
    uint64_t n_changes;         /* Counts changes that could unblock a waiter. */
    struct path_node **touched; /* In order of the first touch. */
    size_t n_touched;
    size_t touched_alloc;
    struct path_node **recheck; /* Nodes whose waiters need a recheck for tree locks. */
    size_t n_recheck;
    size_t recheck_alloc;
    struct grant_candidate_tree grant_candidates; /* Waiters that may have become grantable. */
    uint64_t *fresh; /* New holds on locks with waiters, to check for LOCK_EFFECT_WANTED. */
    size_t n_fresh;
    size_t fresh_alloc;
    struct hold **own; /* Result of own_collect(). */
    size_t n_own;
    size_t own_alloc;
    struct waiter **found; /* Work list of the deadlock search. */
    size_t n_found;
    size_t found_alloc;
};

/* The fields of a hold or request that determine conflicts. */
struct claim {
    struct bytes owner;
    uint64_t start;
    uint64_t end;
    bool exclusive;
    uint32_t limit; /* Semaphore limit (implies exclusive); 0 = not a semaphore. */
};

/* An acquire request, either newly arrived or taken from the queue. */
struct acquisition {
    struct session *session;
    struct account *account;
    struct claim claim;
    struct bytes note;
    uint64_t agent_number; /* 0 = takes no part in deadlock detection. */
    uint64_t seq;
    uint64_t mtime_ns;
    uint32_t ttl_ms;
    uint32_t lock_delay_ms;
    uint32_t pid;
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    uint32_t flags;
    unsigned n_paths;
    bool has_file; /* Allocate the hold with a hold_file. */
    bool no_less;  /* LOCK_F_NO_LESS. */
    enum lock_kind kind;
};

static inline bool table_is_fair(const struct lock_table *t)
{
    return t->level >= LOCK_LEVEL_FAIRNESS;
}

static inline bool command_is_pool(const struct lock_command *c)
{
    return c->op == LOCK_OP_ACQUIRE && (c->flags & LOCK_F_ANY) != 0;
}

/* Make room for one more element of an array that a table owns. */
#define ARRAY_RESERVE(array, n, alloc)                                                             \
    do {                                                                                           \
        if ((n) == (alloc)) {                                                                      \
            (alloc) = (alloc) == 0 ? 16 : (alloc) + (alloc) / 2;                                   \
            (array) = xrealloc((array), (alloc) * sizeof *(array));                                \
        }                                                                                          \
    } while (0)

/* path.c */
bool path_next(struct bytes *rest, struct bytes *ret_name); /* Remove the first component. */
bool path_is_below(struct bytes path, struct bytes ancestor);
bool path_valid(const struct lock_table *t, struct bytes path); /* Also accepts tree locks. */
uint64_t time_after_ms(uint64_t from_ns, uint64_t ms); /* Saturates below LOCK_DEADLINE_NEVER. */

/* entry_tree.c: the entries of one directory. */
struct path_node *entry_tree_find(const struct path_node *directory, struct bytes name);
struct path_node *entry_tree_from(const struct path_node *directory, struct bytes name, bool after);
void entry_tree_insert(struct path_node *directory, struct path_node *node);
void entry_tree_remove(struct path_node *directory, struct path_node *node);
const char *entry_tree_check(const struct path_node *directory);

/* path_node.c: locks and directories. */
struct place {
    struct path_node *parent; /* Deepest existing directory on the path. */
    struct path_node *node;   /* The node at the path, or NULL. */
    struct bytes name;        /* Last component. */
    struct bytes rest;        /* Path below `parent`. */
    unsigned n_missing;       /* Missing parent directories. */
};
struct path_node *node_alloc(struct bytes name);
struct path_node *node_root_new(const struct lock_table *t);
struct path_node *
node_new(struct lock_table *t, struct path_node *parent, struct bytes name, bool directory);
void node_free(struct path_node *n);
enum lock_code
place_find(const struct lock_table *t, struct bytes path, bool parents, struct place *ret);
struct path_node *place_make(struct lock_table *t, const struct place *p, bool directory);
struct path_node *node_find(const struct lock_table *t, struct bytes path);
struct path_node *node_at(const struct lock_table *t, struct bytes path);
bool node_has_path(const struct path_node *n, struct bytes path);
void node_touch(struct lock_table *t, struct path_node *n, uint64_t start, uint64_t end);
void node_prune(struct lock_table *t, struct path_node *n);
void node_remove(struct lock_table *t, struct path_node *n); /* Does not prune parents. */
void directory_changed(struct lock_table *t, struct path_node *directory);
const struct lock_table *node_table(const struct path_node *n);
size_t node_path_size(const struct path_node *n);
void node_path_write(const struct path_node *n, char *to);
static inline struct bytes node_name(const struct path_node *n)
{
    return bytes_of(n->name, n->name_size);
}

/* contention.c */
struct contention *contention_need(struct path_node *n);
void contention_drop(struct path_node *n); /* Free the contention state if unused. */
void contention_add_hold(struct path_node *n, struct hold *h);
void contention_remove_hold(struct path_node *n, struct hold *h);
void contention_add_link(struct path_node *n, struct link *l);
void contention_remove_link(struct path_node *n, struct link *l);

/* ranges.c */
struct index_entry *ranges_add(struct index_entry *m, struct index_entry *made);
struct index_entry *
ranges_remove(struct index_entry *m, const struct hold *h, struct index_entry **ret_entry);
bool ranges_visit(const struct index_entry *m,
                  uint64_t start,
                  uint64_t end,
                  bool exclusive_only,
                  bool (*visit)(void *arg, struct hold *h),
                  void *arg);
const char *ranges_check(const struct index_entry *m, size_t *count);

/* hold_index.c: find a lock's holds and waiters by owner and range. */
struct owner_cursor {
    struct bytes owner;
    struct hold *at;
    struct index_entry *index_entry;
};
void hold_index_add_hold(struct contention *c, struct hold *h);
void hold_index_remove_hold(struct contention *c, const struct hold *h);
void hold_index_add_link(struct contention *c, const struct link *l);
void hold_index_remove_link(struct contention *c, const struct link *l);
void hold_index_free(struct contention *c);
void hold_index_update(struct path_node *n);
struct owner_cursor owner_holds(const struct path_node *n, struct bytes owner);
struct hold *owner_next(struct owner_cursor *c);
bool owner_waits(const struct path_node *n, struct bytes owner);
bool holds_visit(const struct path_node *n,
                 uint64_t start,
                 uint64_t end,
                 bool exclusive_only,
                 bool (*visit)(void *arg, struct hold *h),
                 void *arg);
bool own_visit(const struct path_node *n,
               struct bytes owner,
               uint64_t start,
               uint64_t end,
               bool (*visit)(void *arg, struct hold *h),
               void *arg);
bool own_add(void *arg, struct hold *h);
void own_sort(struct lock_table *t);
void own_collect(struct lock_table *t,
                 const struct path_node *n,
                 struct bytes owner,
                 uint64_t start,
                 uint64_t end);

/* hold.c */
struct hold *
hold_new(struct lock_table *t, struct path_node *n, const struct acquisition *r, uint64_t token);
struct hold *hold_dup(const struct hold *h, bool extra, bool file, struct bytes note);
void hold_link(struct lock_table *t, struct hold *h);
void hold_link_piece(struct lock_table *t, struct hold *h, struct hold *twin);
void hold_unlink(struct lock_table *t, struct hold *h);
void hold_replace(struct lock_table *t, struct hold *h, struct hold *d);
struct hold *hold_alloc(bool extra, bool file, struct bytes owner, struct bytes note);
struct bytes hold_owner(const struct hold *h);
struct bytes hold_note(const struct hold *h);
static inline struct hold_extra *hold_extra(const struct hold *h)
{
    return h->has_extra ? (struct hold_extra *)(uintptr_t)h->tail : NULL;
}
static inline struct hold_file *hold_file(const struct hold *h)
{
    size_t at = h->has_extra ? sizeof(struct hold_extra) : 0;
    return h->has_file ? (struct hold_file *)(uintptr_t)(h->tail + at) : NULL;
}
static inline uint64_t hold_mtime(const struct hold *h)
{
    return h->has_file ? hold_file(h)->mtime_ns : 0;
}
static inline uint64_t hold_twin(const struct hold *h)
{
    return h->has_file ? hold_file(h)->twin : 0;
}
static inline uint64_t hold_start(const struct hold *h)
{
    return h->has_extra ? hold_extra(h)->start : 0;
}
static inline uint64_t hold_end(const struct hold *h)
{
    return h->has_extra ? hold_extra(h)->end : LOCK_RANGE_END;
}
static inline struct session *hold_session(const struct hold *h)
{
    return h->has_extra ? hold_extra(h)->session : NULL;
}
static inline struct agent *hold_agent(const struct hold *h)
{
    return h->has_extra ? hold_extra(h)->agent : NULL;
}
static inline uint32_t hold_limit(const struct hold *h)
{
    return h->has_extra ? hold_extra(h)->limit : 0;
}
static inline bool hold_is_whole(const struct hold *h)
{
    return hold_start(h) == 0 && hold_end(h) == LOCK_RANGE_END;
}
static inline uint64_t hold_deadline(const struct hold *h)
{
    return h->ttl_ms == 0 ? 0 : time_after_ms(h->renewed_ns, h->ttl_ms);
}
static inline bool kind_is_posix(enum lock_kind kind)
{
    return kind == LOCK_KIND_POSIX || kind == LOCK_KIND_OFD;
}
/* Return true for flock(2) and fcntl(2) locks. */
static inline bool kind_is_advisory(enum lock_kind kind)
{
    return kind == LOCK_KIND_FLOCK || kind_is_posix(kind);
}

static inline bool kind_is_directory(enum lock_kind kind)
{
    return kind == LOCK_KIND_MKDIR || kind == LOCK_KIND_DIRECTORY;
}
/* Return true for the lease of an empty directory that mkdir(2) created under a name that is not a
 * lock name. Such a directory is rarely meant as a lock, so from LOCK_LEVEL_FAIRNESS on it does not
 * block tree locks. */
static inline bool hold_is_provisional(const struct hold *h)
{
    return h->kind == LOCK_KIND_DIRECTORY;
}
static inline bool node_is_leased(const struct path_node *lock)
{
    return lock->contention != NULL ? lock->contention->n_leases > 0
                                    : lock->holds != NULL && lock->holds->ttl_ms != 0;
}
/* Return the lock's only hold if it is an exclusive whole-range lease, else NULL. */
struct hold *node_only_lease(const struct path_node *lock);
int hold_order(const struct hold *a, const struct hold *b); /* By (token, start). */

/* lock_directory.c: leases created by mkdir(2).  The lock on a directory's own path is stored among
 * its entries, under the empty name. */

/* Return the lock on the directory's own path, or NULL. */
struct path_node *directory_lock(const struct path_node *directory);
/* Return the lock on the directory's own path, creating it if necessary. */
struct path_node *directory_lock_need(struct path_node *directory);
/* Return the node if it is a lock, or else the directory's own lock; NULL if there is none. */
static inline struct path_node *node_lock(struct path_node *n)
{
    return n != NULL && n->is_directory ? directory_lock(n) : n;
}
/* Does the directory have no entries other than its own lock? */
bool lock_directory_is_empty(const struct path_node *directory);
/* Is the lock a lease that is shown as an empty directory? */
bool lock_is_directory(const struct lock_table *t, const struct path_node *lock);
/* Does the lock have a lease created by mkdir(2)?  False for NULL. */
bool lock_has_mkdir_lease(const struct path_node *lock);
/* Turn a mkdir lease into a real directory so that it can get entries.  Return: the directory. */
struct path_node *lock_directory_open(struct lock_table *t, struct path_node *lock);
/* Replace an empty directory with its own lock. */
void lock_directory_close(struct lock_table *t, struct path_node *directory);
/* After a directory has moved, return its own lock to the old path, replacing `left`. */
void lock_directory_part(struct lock_table *t, struct path_node *moved, struct path_node *left);
/* Clean up a directory after a mkdir lease on its own lock has ended. */
void lock_directory_ended(struct lock_table *t, const struct path_node *lock);
/* A lock may have become idle: remove its file from abandoned directories. */
void lock_directory_sweep(struct lock_table *t, const struct path_node *lock);

static inline bool place_is_abandoned(const struct place *p)
{
    return p->parent->is_directory && p->parent->directory->abandoned;
}

/* Keep the directory of a mkdir lease that is about to end. */
void lock_directory_left_behind(struct lock_table *t, struct hold *h);
/* Does the lock's path have a file or directory that is not bound to a lease?  If so, locking by
 * creation (open(2) with O_EXCL, mkdir(2), symlink(2)) fails. */
bool node_has_persistent_entry(const struct path_node *lock);
static inline bool kind_makes(enum lock_kind kind)
{
    return kind == LOCK_KIND_EXCL || kind == LOCK_KIND_SYMLINK || kind_is_directory(kind);
}

/* directory_move.c */

/* Is the place inside the directory `node`, at any depth? */
bool place_is_inside(const struct place *p, const struct path_node *node);
struct op;

/* Check that a directory or mkdir lease can move to the command's second path.
 *
 * @ret_lapsed: on LOCK_OK, a lapsed session that the caller must end first, or NULL. */
enum lock_code directory_check_move(const struct op *o,
                                    const struct path_node *from,
                                    struct place *ret_place,
                                    struct session **ret_lapsed);
/* Move a directory with its contents.  Return: the directory's new node. */
struct path_node *
directory_move(struct lock_table *t, struct path_node *from, const struct place *to);

/* lease_links.c: rings of hard-linked leases. */
uint64_t file_token(const struct hold *h);
unsigned file_links(const struct lock_table *t, const struct hold *h);
void file_join(struct lock_table *t, struct hold *h, struct hold *made);
void file_leave(struct lock_table *t, struct hold *h);
void file_renumber(struct lock_table *t, const struct hold *h, uint64_t token);
const char *file_check(const struct lock_table *t, const struct hold *h);

/* token.c */
void tokens_init(struct token_index *x);
void tokens_deinit(struct token_index *x);
void tokens_reserve(struct token_index *x, size_t n_holds);
void tokens_add(struct token_index *x, struct hold *h);
void tokens_remove(struct token_index *x, struct hold *h);
struct hold *tokens_find(const struct token_index *x, uint64_t token);
/* Visit all holds in unspecified order.  The visitor must not add or remove holds. */
void tokens_visit(const struct token_index *x, void (*visit)(void *arg, struct hold *h), void *arg);

/* heap.c.  Equal deadlines expire in the order of these types. */
enum heap_type { HEAP_HOLD = 0, HEAP_DELAY = 1, HEAP_SESSION = 2, HEAP_WAITER = 3 };
void heap_add(struct lock_table *t, enum heap_type type, void *object);
void heap_remove(struct lock_table *t, enum heap_type type, void *object);
void heap_moved(struct lock_table *t,
                enum heap_type type,
                void *object); /* Call after the object's deadline changed. */
const char *heap_check(const struct lock_table *t);

/* check.c */

/* Check, in linear time, the invariants that a corrupt snapshot could violate, except the digest.
 */
const char *check_imported(const struct lock_table *t);

/* digest.c */
void digest_hold(struct lock_table *t, const struct hold *h, bool add);
void digest_waiter(struct lock_table *t, const struct waiter *w, bool add);
void digest_session(struct lock_table *t, const struct session *s, bool add);
void digest_ack(struct lock_table *t, const struct session *s, bool add);
void digest_kept(struct lock_table *t, const struct session *s, const struct kept *k, bool add);
void digest_directory(struct lock_table *t, const struct path_node *n, bool add);
void digest_changed(struct lock_table *t, const struct path_node *n, bool add);
void digest_delay(struct lock_table *t, const struct path_node *n, bool add);
void digest_alias(struct lock_table *t, uint64_t token, uint64_t hold_token, bool add);
void digest_info(struct lock_table *t, const struct node_info *i, bool add);
void digest_file(struct lock_table *t, const struct small_file *f, bool add);
void digest_file_name(struct lock_table *t, const struct file_name *name, bool add);
/* Recompute the digest from all objects. */
unsigned __int128 digest_sum(const struct lock_table *t);
/* The mixing step of the digest and the hash tables.  An acquire and release call it about 70
 * times, and inlining halves the cost. */
static inline uint64_t digest_fold(uint64_t a, uint64_t b)
{
    unsigned __int128 p = (unsigned __int128)a * b;
    return (a ^ (uint64_t)p) ^ (b ^ (uint64_t)(p >> 64));
}

/* conflict.c */

/* Do two claims conflict?  Two semaphore claims do, which determines their queue order;
 * node_holds_conflict() counts slots to decide whether both can be held. */
static inline bool claims_conflict(const struct claim *a, const struct claim *b)
{
    return (a->exclusive || b->exclusive) && a->start <= b->end && b->start <= a->end &&
           !bytes_equal(a->owner, b->owner);
}
struct claim hold_claim(const struct hold *h);
struct claim waiter_claim(const struct waiter *w);
bool node_holds_conflict(const struct path_node *n, const struct claim *c);
struct hold *node_first_conflict(const struct path_node *n,
                                 const struct claim *c); /* By (start, token). */
/* Is the lock held so that no other owner can be granted anything on it or on a tree above it? */
bool node_is_saturated(const struct path_node *n);
bool node_owner_blocks(const struct path_node *n, struct bytes owner, const struct claim *c);
bool node_waiters_conflict(const struct path_node *n,
                           const struct claim *c,
                           uint32_t flags,
                           const struct link *before);
bool waiter_is_ahead(const struct link *l, const struct claim *c, uint32_t flags);
bool claim_wants(const struct claim *c, const struct hold *h);

/* overtake.c */

/* May later requests overtake this waiter? */
bool waiter_yields(const struct waiter *w);
/* Stop letting later requests overtake a waiter if the hold that caused this still exists but no
 * longer blocks the waiter. */
void waiter_recheck_yield(struct lock_table *t, struct waiter *w);
void waiters_review_soon(struct lock_table *t);      /* Schedule waiters_review(). */
void waiters_review(struct lock_table *t);           /* Update which waiters may be overtaken. */
void waiters_adopt_overtaking(struct lock_table *t); /* The level rose to LOCK_LEVEL_FAIRNESS. */
bool waiter_patience_valid(const struct waiter *w);

/* owner_user.c */

/* Return true if another user holds the lock at `p`, or a tree lock above it, under the same owner
 * name as the request. */
bool owner_is_other_user(const struct lock_table *t,
                         const struct place *p,
                         const struct acquisition *r);

/* waiter.c */
struct waiter *
waiter_new(const struct acquisition *r, uint64_t convert_token, uint64_t deadline_ns);
void waiter_join_queue(struct lock_table *t, struct waiter *w, unsigned i, struct path_node *n);
void waiter_leave_queue(struct lock_table *t, struct waiter *w, unsigned i);
void waiter_enqueue(struct lock_table *t, struct waiter *w, struct path_node *const *nodes);
void waiter_dequeue(struct lock_table *t, struct waiter *w);
void waiter_refuse(struct lock_table *t, struct waiter *w, enum lock_code code);
void waiter_touch(struct lock_table *t, const struct waiter *w); /* Recheck later waiters. */
struct waiter *waiter_find(const struct session *s, uint64_t seq);
struct bytes waiter_owner(const struct waiter *w);
struct bytes waiter_note(const struct waiter *w);
uint64_t request_need(enum lock_kind kind, unsigned n_paths);
uint64_t waiter_need(const struct waiter *w);
struct acquisition waiter_request(const struct waiter *w);
void waiters_refuse_converts(struct lock_table *t,
                             struct path_node *n,
                             uint64_t token,
                             uint64_t start);
void waiters_follow_convert(struct lock_table *t, const struct hold *h, uint64_t token);

/* deadlock.c */
struct agent *agent_need(struct lock_table *t, uint64_t session_id, uint64_t number);
void agent_drop(struct lock_table *t, struct agent *a);
bool deadlock_closes(struct lock_table *t, const struct waiter *w, const struct place *places);
bool deadlock_on_upgrade(const struct waiter *w);

/* grant.c */
void grant(struct lock_table *t,
           const struct acquisition *r,
           struct path_node *const *nodes,
           bool waited,
           struct lock_result *ret);
void grant_convert(struct lock_table *t,
                   const struct acquisition *r,
                   struct hold *h,
                   struct lock_result *ret);
bool own_all_exact(const struct acquisition *r, struct path_node *const *nodes);
/* How an owner's existing lease relates to its new lease request for the same lock. */
enum own_lease {
    OWN_LEASE_NONE,    /* The owner has no matching lease. */
    OWN_LEASE_COVERS,  /* The lease already satisfies the request. */
    OWN_LEASE_UPGRADE, /* The lease is shared and the request is exclusive. */
    OWN_LEASE_OTHER,   /* The semaphore limits are incompatible. */
};
enum own_lease
own_lease(const struct path_node *n, const struct acquisition *r, struct hold **ret_hold);
struct hold *own_exact(const struct path_node *n, const struct acquisition *r, bool any_mode);
void hold_finish(struct lock_table *t, struct hold *h, enum lock_code code);
void hold_end_now(struct lock_table *t, struct hold *h, enum lock_code code);
struct file_name *hold_leave(struct lock_table *t, struct hold *h);
struct file_name *lease_leave(struct lock_table *t, struct hold *h);
void hold_cut(struct lock_table *t, struct hold *h, uint64_t start, uint64_t end);
struct hold *hold_renew(struct lock_table *t,
                        struct hold *h,
                        uint64_t ttl_ms,
                        uint64_t mtime_ns,
                        uint64_t session_id,
                        bool no_less);
struct hold *hold_set_mode(struct lock_table *t, struct hold *h, bool exclusive);
void hold_made(struct lock_table *t, const struct hold *h);
void result_of_hold(const struct hold *h, struct lock_result *ret);

/* grant_waiting.c */
void settle(struct lock_table *t);
void settle_waiter(struct lock_table *t, struct waiter *w); /* The waiter must be grantable. */
bool link_grantable(const struct lock_table *t, const struct link *l);
bool waiter_grantable(const struct lock_table *t, const struct waiter *w);
bool hold_is_wanted(const struct hold *h, const struct waiter *except);

/* session.c */
struct session *session_find(const struct lock_table *t, uint64_t id);
struct session *session_after(const struct lock_table *t, uint64_t id);
struct session *session_add(struct lock_table *t, const struct session *like, struct bytes host);
void session_end(struct lock_table *t, struct session *s);
bool hold_is_awaited(const struct hold *h);
void session_expire(struct lock_table *t, struct session *s);
void session_free(struct session *s);
bool evict_lapsed(struct lock_table *t, struct path_node *n, const struct claim *c);
RB_PROTOTYPE(account_tree, account, entry, account_order)
RB_PROTOTYPE(directory_tree, directory, entry, directories_order)
RB_PROTOTYPE(session_tree, session, id_entry, id_order)
RB_PROTOTYPE(lapsed_tree, session, lapsed_entry, lapsed_order)
RB_PROTOTYPE(waiter_tree, waiter, seq_entry, seq_order)
RB_PROTOTYPE(agent_tree, agent, entry, agents_order)

/* results.c */
struct kept *result_find(const struct session *s, uint64_t seq);
void result_keep(struct lock_table *t,
                 struct session *s,
                 uint64_t seq,
                 const struct lock_result *r);
void result_update(struct lock_table *t,
                   struct session *s,
                   uint64_t seq,
                   const struct lock_result *r);
void results_ack(struct lock_table *t, struct session *s, uint64_t ack_seq);

/* effect.c */
void effects_begin(struct lock_table *t);
void *effects_alloc(struct lock_table *t, size_t size);
struct bytes effects_keep(struct lock_table *t, struct bytes b);
struct bytes effects_path(struct lock_table *t, const struct path_node *n);
struct lock_effect *effect_add(struct lock_table *t, enum lock_effect_type type);
struct lock_effect *
effect_hold(struct lock_table *t, enum lock_effect_type type, const struct hold *h);
struct lock_effect *effect_waiter(struct lock_table *t,
                                  enum lock_effect_type type,
                                  const struct waiter *w,
                                  const struct path_node *n);

/* Context of a command handler.  Each op_*() handler returns the result code and fills the other
 * fields of `r`. */
struct op {
    struct lock_table *t;
    const struct lock_command *c;
    struct session *s; /* The command's session, or NULL. */
    struct lock_result *r;
    const struct lock_command *unresolved; /* The command as the client sent it. */
};
enum lock_code op_session_open(struct op *o);
enum lock_code op_session_keepalive(struct op *o);
enum lock_code op_session_close(struct op *o);
enum lock_code op_acquire(struct op *o);
enum lock_code op_acquire_any(struct op *o);
enum lock_code op_cancel(struct op *o);
enum lock_code op_renew(struct op *o);
enum lock_code op_release(struct op *o);
enum lock_code op_convert(struct op *o);
enum lock_code op_note(struct op *o);
enum lock_code op_break(struct op *o);
enum lock_code op_mkdir(struct op *o);
enum lock_code op_rmdir(struct op *o);
enum lock_code op_setattr(struct op *o);
enum lock_code op_link(struct op *o);
enum lock_code op_rename(struct op *o);
enum lock_code op_term_start(struct op *o);
enum lock_code op_node_info(struct op *o);
enum lock_code op_epoch(struct op *o);
enum lock_code op_level(struct op *o);
enum lock_code op_write(struct op *o);
enum lock_code op_remove(struct op *o);
enum lock_code link_file(struct op *o);
enum lock_code rename_file(struct op *o);
bool file_names_valid(const struct lock_command *c);       /* For LINK and RENAME. */
uint32_t request_file_flags(const struct lock_command *c); /* WAITER_F_OF_FILE */
bool owner_valid(struct bytes owner);
bool mode_valid(enum lock_mode mode);
bool limit_valid(
    uint32_t limit, enum lock_mode mode, enum lock_kind kind, uint64_t start, uint64_t end);
bool ttl_valid(uint64_t ttl_ms);
enum lock_code find_own(struct op *o, struct hold **ret_hold);
enum lock_code convert_hold(struct op *o, struct hold *h, bool exclusive);
enum lock_code
queue_up(struct op *o, struct acquisition *r, uint64_t convert_token, const struct place *places);
/* Queue an ACQUIRE whose paths are known to be valid and busy. */
enum lock_code acquire_enqueue(struct op *o, uint32_t waiter_flags);
bool path_excludes(struct bytes path, struct bytes other);
void conflict_show(struct op *o);
bool conflict_show_path(struct op *o, struct bytes path);
enum lock_code place_free(struct op *o, struct bytes path, unsigned n_more, struct place *ret);
size_t info_position(const struct lock_table *t, uint64_t node_id);

/* pool.c */

/* Report the holder whose lock expires first. */
void pool_show_conflict(struct op *o);
/* Return: false if the hold with this token is not on one of the command's paths. */
bool pool_find_grant(const struct op *o, uint64_t token, uint32_t *ret_index);
/* Choose the path to grant to a grantable waiter.  Return: LOCK_OK, or a refusal code. */
enum lock_code pool_choose(const struct lock_table *t, const struct waiter *w, unsigned *ret_index);

/* view.c */
struct lock_file_view view_file(const struct file_name *name);
struct lock_node_view view_node(const struct path_node *n, struct bytes path);

/* expire.c */

/* Process the deadlines up to the table's stamp.  Return: true if there were any. */
bool expire_due(struct lock_table *t, const struct lock_command *c);

#endif
