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
#include "raftstore/lock/registry.h"
#include "raftstore/lock/view.h"

#include <bsd/sys/queue.h>
#include <bsd/sys/tree.h>

#include "raftstore/base/buf.h"

#define LOCK_NS_PER_MS UINT64_C(1000000)
#define LOCK_NODES_MAX 64    /* Most cluster nodes whose host names the table can record. */
#define LOCK_EDGES_MAX 10000 /* Most holds and waiters that one deadlock search examines. */
/* A lock with more holds and waiters than this gets an index by owner and byte range. */
#define LOCK_HOLD_INDEX_THRESHOLD 16
#define LOCK_PERM_MAX             07777u
#define LOCK_ROOT_ID              UINT64_C(1)

/* A session id is a counter with a client-supplied salt above it.  It is positive as an int64_t. */
#define SESSION_COUNT_BITS 40
#define SESSION_SALT_MAX   UINT64_C(0x7fffff)
static inline uint64_t session_count(uint64_t session_id)
{
    return session_id & ((UINT64_C(1) << SESSION_COUNT_BITS) - 1);
}

/* Internal flags of a waiter (a queued lock request). Most are set when the request arrives. */
/* The owner already has a hold on this lock, so the request is queued ahead of those of other
 * owners. */
#define WAITER_F_FRONT UINT32_C(0x80000000)
/* When the request arrived, its owner already held or awaited the lock or a related one. The
 * request may therefore skip waiters that its owner blocks. */
#define WAITER_F_KNOWN UINT32_C(0x40000000)
/* The requester holds another lock below a directory whose tree lock has waiters. The request
 * overtakes those waiters to avoid a deadlock. */
#define WAITER_F_INSIDE UINT32_C(0x20000000)

/* The waiter moves with its file when the file is renamed. */
#define WAITER_F_IDENTITY UINT32_C(0x10000000)
/* The waiter locks the file instead of the path, so it moves with the file when this path is
 * unlinked. */
#define WAITER_F_FOLLOWS UINT32_C(0x08000000)
/* The waiter accepts the lock even if the file has been unlinked (LOCK_F_REMOVED). */
#define WAITER_F_REMOVED UINT32_C(0x04000000)
#define WAITER_F_OF_FILE (WAITER_F_IDENTITY | WAITER_F_FOLLOWS | WAITER_F_REMOVED)

#define WAITER_F_ANY UINT32_C(0x02000000) /* The waiter needs only one of its paths (pool.c). */
/* One hold has blocked the waiter for so long that later requests may overtake it; see
 * waiter_yields(). */
#define WAITER_F_YIELDS UINT32_C(0x01000000)
/* The request is a lease set (lease_set.c). */
#define WAITER_F_LEASE_SET UINT32_C(0x00800000)

/* Id of the hidden directory that stores the locks of unlinked files. */
#define LOCK_REMOVED_DIRECTORY_ID UINT64_C(0)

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
 * has_file), the owner, the note (if has_note: a two-byte size, then the bytes), and the holder's
 * optional fields (if has_optional: see holder_pack()).
 * A lease expires at renewed_ns + ttl_ms. */
struct hold {
    uint64_t token;
    uint64_t since_ns;       /* Cluster time of the grant. */
    uint64_t renewed_ns;     /* Cluster time of the last renewal. */
    uint64_t session_id;     /* Session that acquired the hold. */
    struct path_node *node;  /* The lock that is held. */
    struct hold *next;       /* Next hold of the lock; NULL = last. */
    struct hold *prev;       /* Previous hold; the first points to the last. */
    struct hold *token_next; /* Next hold in the same bucket of the hash table by token. */
    struct account *account; /* Quota account (quota.h), or NULL. */
    uint32_t ttl_ms;         /* TTL of a lease; 0 for a hold that lasts as long as its session. */
    /* Position in the heap of deadlines; 0 for a hold that has no deadline of its own. */
    uint32_t heap_index;
    uint32_t pid;
    uint32_t uid;
    uint32_t gid;
    uint16_t perm : 12;
    uint16_t has_optional : 1;
    uint8_t exclusive : 1;
    uint8_t kind : 3;
    uint8_t has_file : 1;
    uint8_t has_extra : 1;
    uint8_t has_note : 1;
    /* The hold locks the file instead of the path, so it moves with the file when this path is
     * unlinked. */
    uint8_t follows : 1;
    uint8_t owner_size;
    unsigned char tail[];
};

/* Optional fields of a hold. To save memory, a lease on a whole file omits them unless it needs
 * one. */
struct hold_extra {
    uint64_t start;
    uint64_t end;
    struct agent *agent;     /* Client thread, for deadlock detection; may be NULL. */
    struct session *session; /* Session of a session hold; NULL for a lease. */
    struct hold *session_next;
    struct hold *session_prev; /* Previous hold of the session; the first points to the last. */
    uint32_t lock_delay_ms;
    uint32_t limit; /* Maximum holders of a semaphore; 0 = not a semaphore. */
};

/* Summary of a subtree of a directory's AVL tree, including the contents of its subdirectories. */
struct entry_summary {
    uint16_t marks;      /* Union of the locks' marks (marks.h). */
    uint16_t bytes : 11; /* Length of the longest relative path, with a leading slash. */
    uint16_t depth : 5;  /* Components of the deepest relative path. */
};

/* A directory entry: a lock, or a directory. */
struct path_node {
    struct path_node *child[2]; /* AVL tree of the parent's entries. */
    struct path_node *parent;   /* NULL for the root. */
    union {
        /* If the node is a lock: its list of holds, sorted by token and range start. */
        struct hold *holds;
        struct path_node *entries; /* Directory: root of the tree of its entries. */
    };
    union {
        /* If the node is a lock: its queues and counters. NULL unless it has several holds, a
         * waiter, a lock-delay or a file. */
        struct contention *contention;
        struct directory *directory; /* Directory: its attributes. */
    };
    struct entry_summary summary; /* Covers this node and its children in the AVL tree. */
    uint16_t marks : 12;          /* The state of a lock (marks.h); 0 for a directory. */
    uint16_t is_directory : 1;
    /* The lock has changed, and settle() has not yet checked which waiters to grant. */
    uint16_t touched : 1;
    uint16_t recheck : 1;       /* settle() must recheck this lock's waiters. */
    uint16_t recheck_below : 1; /* Tree lock: settle() must recheck all waiters below. */
    uint8_t height;             /* Height in the AVL tree. */
    uint8_t name_size;
    /* A directory has room for the longest name, so that a rename need not reallocate the node to
     * which all its entries point. */
    char name[];
};

/* Counters of the holds and lock-delays below a directory. They let a request for the directory's
 * tree lock check for conflicts without a search (tree_lock.h). */
struct covered {
    size_t n_holds;
    size_t n_exclusive; /* Exclusive holds, including semaphore slots. */
    /* Holds that mkdir(2) created for plain empty directories (hold_is_provisional()). */
    size_t n_provisional;
    size_t n_provisional_exclusive;
    size_t n_delays;
};

/* List entry for a lock with waiters, or for a directory that contains one.  The list belongs to
 * the nearest directory whose tree lock covers the node. */
struct awaited {
    LIST_ENTRY(awaited) entry;
    struct path_node *node; /* The listed lock or directory; NULL while the entry is in no list. */
};

LIST_HEAD(awaited_list, awaited);

struct directory {
    RB_ENTRY(directory) entry; /* Link in the table's tree of directories, ordered by id. */
    struct path_node *node;
    uint64_t mtime_ns; /* Wall clock time set by utimes(2); 0 = use changed_ns. */
    uint64_t id;
    uint64_t changed_ns;
    size_t n_entries;
    struct path_node *tree_lock; /* The entry that is this directory's tree lock, or NULL. */
    struct covered covered;
    struct awaited awaited;
    struct awaited_list awaited_in;
    /* The table that owns the tree; set only in a root directory. */
    const struct lock_table *table;
    struct account *account; /* Quota account, or NULL. */
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    bool implicit;
    /* The directory was a lock created by mkdir(2), and that lease is over. New files in it are
     * rejected, and unlocked files are removed. */
    bool abandoned;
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
    uint64_t reach; /* Highest range end in this subtree. */
    /* Highest range end of an exclusive hold in this subtree; valid if has_exclusive is set. */
    uint64_t reach_exclusive;
    uint32_t limit_min; /* Smallest semaphore limit; UINT32_MAX = none. */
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
    struct owner **slots; /* Hash table of lock owners, with open addressing. */
    size_t mask;
    size_t n_owners;
    struct index_entry *ranges;
};

/* Extra state of a lock that has several holds, waiters, a lock-delay or a small file. */
struct contention {
    size_t n_holds;
    size_t n_exclusive;  /* Exclusive holds, including semaphore slots. */
    size_t n_semaphores; /* Holds that are semaphore slots. */
    size_t n_ranged;     /* Holds that lock only a byte range, not the whole file. */
    size_t n_leases;     /* Holds that are leases. */
    size_t n_lapsed;     /* Holds of expired but resumable sessions. */
    size_t n_links;      /* Number of waiters in `front` and `queue` together. */
    /* Waiters in `queue` whose owner already held or awaited this lock or a related one
     * (WAITER_F_KNOWN). */
    size_t n_known;
    /* Priority queue, oldest first: waiters whose owner already has a hold on this lock
     * (WAITER_F_FRONT). */
    struct link_list front;
    /* Ordinary queue, oldest first: waiters without priority (no WAITER_F_FRONT). */
    struct link_list queue;
    /* End of the lock-delay, during which the lock is not granted after a lease expired; 0 =
     * none. */
    uint64_t delay_until_ns;
    uint32_t delay_heap_index;
    /* Byte range that changed since the waiters were last checked; empty if dirty_start >
     * dirty_end. */
    uint64_t dirty_start;
    uint64_t dirty_end;
    /* Index by owner and byte range; NULL while there are few holds and waiters. */
    struct hold_index *index;
    struct file_name *name; /* The small file at this path, or NULL. */
    struct awaited awaited;
};

/* Optional part of a hold: file attributes that cannot be derived from the other fields. */
struct hold_file {
    uint64_t mtime_ns;   /* Modification time for stat(2), set by the client; 0 = use renewed_ns. */
    uint64_t file_token; /* Token that identifies the file; 0 = the hold's own. */
    uint64_t twin;       /* Token of the next hard-linked hold in the ring; 0 = not linked. */
};

struct waiter {
    uint64_t queue_number;
    uint64_t seq;
    uint64_t since_ns;
    uint64_t deadline_ns; /* When the wait times out; LOCK_DEADLINE_NEVER = no timeout. */
    uint64_t start;
    uint64_t end;
    uint64_t convert_token; /* Token of the hold to convert; 0 for an ACQUIRE. */
    /* Number of the last deadlock search that visited this waiter. If the waiter has an agent
     * (client thread), the agent's mark is used instead. */
    uint64_t mark;
    /* Token of a hold that blocks this waiter, or 0. If that hold persists for too long, later
     * requests may overtake the waiter (overtake.c). */
    uint64_t blocker;
    /* When later requests may start to overtake this waiter; if they already may, the earliest time
     * at which that stops. From LOCK_LEVEL_PRECONDITIONS on, the blocker's grant time replaces
     * the latter once it has passed. */
    uint64_t yield_ns;
    struct account *account; /* Quota account, or NULL. */
    struct session *session;
    struct agent *agent;               /* Client thread, for deadlock detection; may be NULL. */
    TAILQ_ENTRY(waiter) all_entry;     /* Link in the list of all waiters, oldest first. */
    TAILQ_ENTRY(waiter) session_entry; /* Link in the session's list of waiters, oldest first. */
    /* Link in the client thread's list of waiters, oldest first. */
    TAILQ_ENTRY(waiter) agent_entry;
    RB_ENTRY(waiter) seq_entry; /* Link in the session's tree of waiters, by sequence number. */
    /* Link in the table's tree of waiters that may have become grantable. */
    RB_ENTRY(waiter) candidate_entry;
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
    /* How often the waiter's patience has doubled: at least once for each yield (overtake.c). */
    uint32_t n_yields;
    uint16_t note_size;
    uint8_t owner_size;
    bool exclusive;
    /* The waiter is in the table's tree of waiters that may have become grantable. */
    bool is_grant_candidate;
    enum lock_kind kind;
    /* One queue entry per path (n_paths). The owner name, the note and the holder's optional
     * fields (holder_pack()) follow in the same allocation. */
    struct link links[];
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
    /* Link in the tree of expired but resumable sessions, ordered by (deadline, id). */
    RB_ENTRY(session) lapsed_entry;
    uint64_t id;
    uint64_t deadline_ns;
    uint64_t ttl_ms;
    uint64_t opened_ns;
    uint64_t ack_seq;
    /* Log index at which another client last ended one of the session's holds, or 0. */
    uint64_t broken_index;
    struct account *account; /* NULL for a session from below LOCK_LEVEL_SESSION_QUOTA. */
    /* The holds that last as long as this session, sorted by token and range start. */
    struct hold *holds;
    struct waiter_list waiters;
    struct waiter_tree waiters_by_seq;
    size_t n_holds;
    size_t n_waiters;
    /* Hold quota that is reserved so that the session's waiters can be granted. */
    uint64_t n_reserved;
    /* Results cached for retries, sorted by sequence number: kept[kept_begin .. kept_begin + n_kept
     * - 1]. */
    struct kept *kept;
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
RB_HEAD(registry_tree, registry_entry);

struct node_info {
    uint64_t node_id;
    uint8_t host_size;
    char host[LOCK_HOST_BYTES_MAX];
};

/* Hash table of holds by token. It uses linear hashing, which grows one bucket at a time, so that
 * no command has to rehash the whole table. */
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
    struct directory_tree directories; /* All directories except the root, by id. */
    struct alias_tree aliases;         /* Fencing tokens reissued for renamed holds (fencing.c). */
    struct hold_alias_tree hold_aliases;
    struct registry_tree registry; /* Records of identities, by name and key (registry.c). */
    unsigned n_records;
    /* Hidden directory that stores the locks of unlinked files (removed.c). */
    struct path_node *removed;
    /* Ring buffer with the contents of recently unlinked files; NULL until the first file is
     * unlinked. */
    struct removed_file **removed_files;
    uint64_t n_removed_files;
    struct deadline *heap; /* Min-heap of all deadlines; its first element is heap[1]. */
    size_t n_heap;
    size_t heap_alloc;
    struct node_info *infos; /* Host names of the cluster nodes, sorted by node id. */
    size_t n_infos;

    uint64_t index;
    uint64_t term;
    uint64_t stamp_ns;
    uint64_t next_token;
    uint64_t next_session_id;
    uint64_t next_directory_id;
    uint64_t next_queue_number;
    /* Time of the next check of which waiters may be overtaken (overtake.c); 0 = not scheduled. */
    uint64_t review_ns;
    struct lock_limits limits;
    uint32_t level;
    bool mute; /* Produce no events and do not update the digest (lock_table_mute()). */
    /* Checksum of the state: the sum of the hashes of all objects. Not updated while `mute` is
     * set. */
    unsigned __int128 digest;

    uint64_t n_locks; /* Nodes with a hold or a waiter. */
    uint64_t n_holds;
    uint64_t n_waiters;
    uint64_t n_reserved; /* Hold quota that is reserved so that waiters can be granted. */
    uint64_t n_sessions;
    uint64_t n_lapsed;
    uint64_t n_directories; /* Number of directories, not counting the root. */
    uint64_t n_delays;
    uint64_t n_file_names;
    uint64_t n_file_bytes;
    uint64_t n_tree_locks; /* Tree lock nodes in the table. */
    bool importing;
    unsigned import_type;             /* Type of the last imported row. */
    struct lock_digest import_digest; /* Expected digest, from the snapshot. */
    char *scratch; /* Buffer for the path that lock_find_token() or lock_find_file() returns. */
    /* Number of the last deadlock search, which marks the objects that it visited. */
    uint64_t search;
    uint64_t link_search; /* The same for searches of hard-linked files (linked_trees.c). */

    unsigned n_expiries; /* Expired deadlines processed so far for the current log entry. */

    /* The remaining fields are temporary state of the command that lock_step() is applying. */
    /* Quota account to charge for the objects that the current command or imported row creates. */
    struct account *payer;
    SLIST_HEAD(, account) idle_accounts;
    struct lock_exceeded exceeded;
    uint64_t set_tokens[LOCK_PATHS_MAX]; /* Storage for lock_result.tokens. */
    /* Storage for lock_effect.text of a break. */
    char broken_by[LOCK_OWNER_BYTES_MAX + sizeof " via " + LOCK_HOST_BYTES_MAX];
    struct lock_effect *effects;
    size_t n_effects;
    size_t effects_alloc;
    struct arena_chunk *arena;
    uint64_t n_changes; /* Counts changes that could unblock a waiter. */
    /* Locks that the current command changed, in the order of their first change. */
    struct path_node **touched;
    size_t n_touched;
    size_t touched_alloc;
    /* Locks whose waiters must be rechecked because a lock above or below them changed. */
    struct path_node **recheck;
    size_t n_recheck;
    size_t recheck_alloc;
    struct grant_candidate_tree grant_candidates; /* Waiters that may have become grantable. */
    /* Tokens of new holds on locks that have waiters. Their holders get LOCK_EFFECT_WANTED if they
     * block a waiter. */
    uint64_t *fresh;
    size_t n_fresh;
    size_t fresh_alloc;
    struct hold **own; /* Scratch array of the holds that own_collect() found for one owner. */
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
    struct lock_holder holder;
    uint64_t agent_number; /* Client thread that made the request; 0 = no deadlock detection. */
    uint64_t seq;
    uint64_t mtime_ns;
    uint32_t ttl_ms;
    uint32_t lock_delay_ms;
    uint32_t flags;
    unsigned n_paths;
    bool has_file; /* Allocate the hold with the optional file attributes (struct hold_file). */
    bool no_less;  /* Never shorten or weaken the owner's existing lease (LOCK_F_NO_LESS). */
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
/* Move the first component of *rest to *ret_name. Return: false if *rest is empty. */
bool path_next(struct bytes *rest, struct bytes *ret_name);
bool path_is_below(struct bytes path, struct bytes ancestor);
/* Like lock_path_valid(), but also accept the paths of tree locks and of unlinked files' locks if
 * the table's feature level supports them. */
bool path_valid(const struct lock_table *t, struct bytes path);
/* Return from_ns plus `ms` milliseconds, capped just below LOCK_DEADLINE_NEVER. */
uint64_t time_after_ms(uint64_t from_ns, uint64_t ms);

/* entry_tree.c: the entries of one directory. */
struct path_node *entry_tree_find(const struct path_node *directory, struct bytes name);
struct path_node *entry_tree_from(const struct path_node *directory, struct bytes name, bool after);
void entry_tree_insert(struct path_node *directory, struct path_node *node);
void entry_tree_remove(struct path_node *directory, struct path_node *node);
/* Update the summaries up to the root after the marks or the entries of `node` have changed. */
void entry_tree_update(struct path_node *node);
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
/* Remove a node from its directory and free it. Parent directories stay even if they become
 * empty. */
void node_remove(struct lock_table *t, struct path_node *n);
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
/* Free a lock's queues and counters if the lock no longer needs them. */
void contention_drop(struct path_node *n);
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
struct hold *hold_alloc(
    bool extra, bool file, struct bytes owner, struct bytes note, const struct lock_holder *holder);
struct bytes hold_owner(const struct hold *h);
struct bytes hold_note(const struct hold *h);
struct lock_holder hold_holder(const struct hold *h);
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
static inline bool hold_is_lapsed(const struct hold *h)
{
    return hold_session(h) != NULL && hold_session(h)->lapsed;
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
/* Return true for the lease that mkdir(2) creates for an empty directory with an ordinary name,
 * unlike NAME.lock. Such a directory is rarely meant as a lock, so from feature level
 * LOCK_LEVEL_FAIRNESS on it does not block tree locks. */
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
/* Compare two holds by token and then by range start, as for qsort(3). */
int hold_order(const struct hold *a, const struct hold *b);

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
/* Remove an empty directory, and put the lock on the directory's path back in its place in the
 * tree. */
void lock_directory_close(struct lock_table *t, struct path_node *directory);
/* After a directory was renamed to `moved`, move the lock on the directory's path back to the old
 * path, because that lock belongs to the name.
 * @left: the empty placeholder directory at the old path, which the lock replaces. */
void lock_directory_part(struct lock_table *t, struct path_node *moved, struct path_node *left);
/* After the lease that mkdir(2) created is released or expires, remove the unlocked files in its
 * directory, and mark the directory for removal once it is empty. */
void lock_directory_ended(struct lock_table *t, const struct path_node *lock);
/* If the file at `lock` is no longer held or awaited, unlink its names in directories whose
 * mkdir(2) lease is over. */
void lock_directory_sweep(struct lock_table *t, const struct path_node *lock);

static inline bool place_is_abandoned(const struct place *p)
{
    return p->parent->is_directory && p->parent->directory->abandoned;
}

/* Turn the directory of a mkdir(2) lease that is about to be released into an ordinary directory,
 * so that it outlives the lease. */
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

/* Check that a directory, or a lease created by mkdir(2), can be renamed to the command's second
 * path.
 *
 * @ret_lapsed: on LOCK_OK, an expired session that the caller must end first, or NULL. */
enum lock_code directory_check_move(const struct op *o,
                                    const struct path_node *from,
                                    struct place *ret_place,
                                    struct session **ret_lapsed);
/* Move a directory with its contents.  Return: `from`, which now has the new path. */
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

/* heap.c: the types of object that have a deadline. Objects with equal deadlines expire in the
 * order of these values. */
enum heap_type { HEAP_HOLD = 0, HEAP_DELAY = 1, HEAP_SESSION = 2, HEAP_WAITER = 3 };
void heap_add(struct lock_table *t, enum heap_type type, void *object);
void heap_remove(struct lock_table *t, enum heap_type type, void *object);
void heap_moved(struct lock_table *t,
                enum heap_type type,
                /* Restore the heap order. Call this after the object's deadline has changed. */
                void *object);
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
void digest_record(struct lock_table *t, const struct registry_record *r, bool add);
void digest_alias(struct lock_table *t, uint64_t token, uint64_t hold_token, bool add);
void digest_info(struct lock_table *t, const struct node_info *i, bool add);
void digest_file(struct lock_table *t, const struct small_file *f, bool add);
void digest_file_name(struct lock_table *t, const struct file_name *name, bool add);
/* Recompute the digest from all objects. */
unsigned __int128 digest_sum(const struct lock_table *t);
/* The mixing step of the digest and the hash tables.  It is inline because acquiring and releasing
 * one lock calls it about 70 times; inlining halves the cost. */
static inline uint64_t digest_fold(uint64_t a, uint64_t b)
{
    unsigned __int128 p = (unsigned __int128)a * b;
    return (a ^ (uint64_t)p) ^ (b ^ (uint64_t)(p >> 64));
}

/* conflict.c */

/* Return true if two claims (holds or requests) conflict. Two semaphore claims count as
 * conflicting, which keeps them in queue order; node_holds_conflict() counts the slots to decide
 * whether both can be held. */
static inline bool claims_conflict(const struct claim *a, const struct claim *b)
{
    return (a->exclusive || b->exclusive) && a->start <= b->end && b->start <= a->end &&
           !bytes_equal(a->owner, b->owner);
}
struct claim hold_claim(const struct hold *h);
struct claim waiter_claim(const struct waiter *w);
bool node_holds_conflict(const struct path_node *n, const struct claim *c);
struct hold *node_first_conflict(const struct path_node *n,
                                 /* The conflict with the lowest range start. */
                                 const struct claim *c);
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
/* Later requests may overtake a waiter that one hold has blocked for too long. Stop that overtaking
 * if the hold still exists but no longer blocks the waiter. */
void waiter_recheck_yield(struct lock_table *t, struct waiter *w);
/* Schedule the next check of which waiters may be overtaken, waiters_review(). */
void waiters_review_soon(struct lock_table *t);
void waiters_review(struct lock_table *t); /* Update which waiters may be overtaken. */
/* Switch the existing waiters to the time-based overtaking rule. Call this when the cluster's
 * feature level rises to LOCK_LEVEL_FAIRNESS. */
void waiters_adopt_overtaking(struct lock_table *t);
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
/* Schedule a recheck of the waiters that are queued behind `w`. */
void waiter_touch(struct lock_table *t, const struct waiter *w);
struct waiter *waiter_find(const struct session *s, uint64_t seq);
struct bytes waiter_owner(const struct waiter *w);
struct bytes waiter_note(const struct waiter *w);
struct lock_holder waiter_holder(const struct waiter *w);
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
bool deadlock_on_upgrade(const struct lock_table *t, const struct waiter *w);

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
    OWN_LEASE_OTHER,   /* The lease and the request have incompatible semaphore limits. */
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
struct hold *hold_update_note(struct lock_table *t, struct hold *h, struct bytes note);
struct hold *hold_set_mode(struct lock_table *t, struct hold *h, bool exclusive);
void hold_made(struct lock_table *t, const struct hold *h);
void result_of_hold(const struct hold *h, struct lock_result *ret);
uint64_t take_tokens(struct lock_table *t, uint64_t n);
struct hold *
grant_path(struct lock_table *t, const struct acquisition *r, struct path_node *n, uint64_t token);
struct hold *
grant_one_again(struct lock_table *t, const struct acquisition *r, struct hold *h, bool waited);
struct lock_effect *
emit_granted(struct lock_table *t, const struct acquisition *r, const struct hold *h, bool waited);

/* lease_set.c */
bool command_is_lease_set(const struct lock_table *t, const struct lock_command *c);
/* Return OWN_LEASE_OTHER if a hold of the owner is incompatible with the request, OWN_LEASE_COVERS
 * if the owner's leases satisfy it on every path, and otherwise OWN_LEASE_NONE. */
enum own_lease lease_set_own(const struct acquisition *r, struct path_node *const *nodes);
/* Implement grant() for a lease set. */
void lease_set_grant(struct lock_table *t,
                     const struct acquisition *r,
                     struct path_node *const *nodes,
                     bool waited,
                     struct lock_result *ret);
/* Store the tokens of a cached grant in set_tokens.  Return: false if one of its leases has since
 * ended or been weakened. */
bool lease_set_find_grant(const struct op *o, const struct kept *k);

/* grant_waiting.c */
void settle(struct lock_table *t);
/* Grant a waiter that nothing blocks any more, or refuse it if one of its preconditions now
 * fails. */
void settle_waiter(struct lock_table *t, struct waiter *w);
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
/* Check the command's preconditions other than `after_seq` (precondition.c). */
enum lock_code preconditions_check(const struct op *o);
/* Record that another client ends `h`, so that the changes in progress in its session fail. */
void preconditions_note_break(struct lock_table *t, const struct hold *h);
enum lock_code op_session_open(struct op *o);
enum lock_code op_session_keepalive(struct op *o);
enum lock_code op_session_close(struct op *o);
enum lock_code op_session_break(struct op *o);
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
/* Validate the source path, destination path and permission bits of a LINK or RENAME of a file. */
bool file_names_valid(const struct lock_command *c);
/* Return the waiter flags (a subset of WAITER_F_OF_FILE) that say how a request follows its file
 * through a rename or unlink. */
uint32_t request_file_flags(const struct lock_command *c);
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

/* For a refused request for any one of several locks, put the conflicting holder that expires first
 * into the result. */
void pool_show_conflict(struct op *o);
/* Find the index, among the command's paths, of the path that is held with `token`.
 * Return: false if that hold is on none of the paths. */
bool pool_find_grant(const struct op *o, uint64_t token, uint32_t *ret_index);
/* Choose the path to grant to a waiter that needs any one of its paths and can now be granted.
 * Return: LOCK_OK, or LOCK_EXISTS if its owner already has a weaker hold on one of them. */
enum lock_code pool_choose(const struct lock_table *t, const struct waiter *w, unsigned *ret_index);

/* view.c */
struct lock_file_view view_file(const struct file_name *name);
struct lock_node_view view_node(const struct path_node *n, struct bytes path);

/* expire.c */

/* Expire the leases, sessions, lock-delays and waits whose deadlines have passed by the table's
 * current time. Return: true if there were any. */
bool expire_due(struct lock_table *t, const struct lock_command *c);

#endif
