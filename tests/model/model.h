/* A reference implementation of the rules of raftstore/lock, using linear lists.
 *
 * The model is written for clarity and shares no code with the real table.  Names are limited to
 * 159 bytes, which the generator respects. */
#ifndef HOLDFAST_TESTS_MODEL_MODEL_H
#define HOLDFAST_TESTS_MODEL_MODEL_H

#include "raftstore/lock/lock.h"

#define M_TEXT_MAX    160
#define M_HOLDS_MAX   4096
#define M_WAITERS_MAX 1024
#define M_NODES_MAX   512
#define M_SESSION_MAX 64
#define M_FILES_MAX   512
#define M_KEPT_MAX    LOCK_RESULTS_MAX
#define M_EFFECTS_MAX 8192

struct text {
    size_t size;
    char data[M_TEXT_MAX];
};

struct m_claim {
    struct text owner;
    uint64_t start;
    uint64_t end;
    bool exclusive;
    uint32_t limit; /* Semaphore; 0 = none. */
};

struct m_hold {
    struct m_claim c;
    struct text path;
    struct text note;
    uint64_t token, session_id, since, renewed, ttl, delay, agent;
    uint64_t mtime; /* 0 = renewed. */
    uint64_t file;  /* Token that names its file; 0 = its own. */
    uint64_t twin;  /* Ring of the names of one file: the next one's token; 0 = alone. */
    bool bound;     /* Bound to its session. */
    int kind;
    uint32_t pid, uid, gid, perm;
};

struct m_waiter {
    struct m_claim c;
    struct text paths[LOCK_PATHS_MAX];
    unsigned n_paths;
    struct text note;
    uint64_t number, session_id, seq, since, deadline, ttl, delay, agent, convert, mtime;
    uint64_t beside; /* Token of another hold that the requester claims to have. */
    bool front;      /* Has priority over the ordinary queue. */
    bool known;      /* Its owner already held or awaited this lock on arrival. */
    bool inside;     /* Has priority over waiters for an enclosing tree lock. */
    bool no_less;    /* Must not reduce an existing lease of its owner. */
    int kind;
    uint32_t pid, uid, gid, perm;
};

/* A lock, or a directory that may also be locked. Unused nodes are removed at the end of each
 * step. */
struct m_node {
    struct text path;
    bool directory;
    bool implicit;
    uint64_t id, changed;
    uint32_t uid, gid, perm;
    uint64_t delay_until; /* 0 = none. */
};

/* A small file, and one of its names. */
struct m_file {
    uint64_t id, mtime, written, changed;
    uint32_t uid, gid, perm;
    size_t size;
    unsigned char text[LOCK_FILE_BYTES_MAX]; /* Zero from its size on. */
};

struct m_name {
    struct text path;
    uint64_t file;
    uint64_t hold; /* The lease that it ends with; 0: none. */
};

struct m_kept {
    uint64_t seq;
    struct lock_result r;
};

struct m_session {
    uint64_t id, deadline, ttl, opened, ack;
    bool lapsed;
    struct text host;
    struct m_kept kept[M_KEPT_MAX];
    unsigned n_kept;
};

struct m_touched {
    struct text path;
    bool done;
    uint64_t start; /* Range that covers all changes; empty if start > end. */
    uint64_t end;
};

struct model {
    struct m_hold *holds[M_HOLDS_MAX];
    unsigned n_holds;
    struct m_waiter *waiters[M_WAITERS_MAX]; /* By number. */
    unsigned n_waiters;
    struct m_session *sessions[M_SESSION_MAX]; /* By id. */
    unsigned n_sessions;
    struct m_node nodes[M_NODES_MAX];
    unsigned n_nodes;
    struct m_file *files[M_FILES_MAX];
    unsigned n_files;
    struct m_name names[M_FILES_MAX];
    unsigned n_names;
    uint32_t level;
    uint64_t index, term, stamp;
    uint64_t next_token, next_session, next_directory, next_number;
    struct lock_limits limits;
    uint64_t info_ids[64];
    struct text info_hosts[64];
    unsigned n_infos;

    struct m_touched touched[M_NODES_MAX];
    unsigned n_touched;
    uint64_t fresh[M_HOLDS_MAX];
    unsigned n_fresh;
    struct lock_effect effects[M_EFFECTS_MAX];
    struct text effect_texts[M_EFFECTS_MAX][3];
    unsigned n_effects;
    struct text holder, holder_path;
};

struct model *model_new(void);
void model_free(struct model *m);
void model_step(struct model *m,
                uint64_t index,
                const struct lock_command *c,
                struct lock_result *r);

/* model_acquire.c and model_ops.c */
int m_acquire(struct model *m,
              struct m_session *s,
              const struct lock_command *c,
              struct lock_result *r);
int m_raise_or_lower(struct model *m,
                     struct m_session *s,
                     const struct lock_command *c,
                     struct m_hold *h,
                     bool exclusive,
                     struct lock_result *r);
bool m_show_holder(struct model *m,
                   const struct text *path,
                   const struct m_claim *claim,
                   struct lock_result *r);
bool m_room(struct model *m, uint64_t session_id, uint64_t need, bool bound);
uint64_t m_directories(struct model *m);
bool m_ttl_ok(uint64_t ttl);
bool m_path_ok(struct bytes path);
int m_resolve(struct model *m, const struct text *path, bool parents, unsigned *missing);
void m_make_parents(struct model *m, const struct text *path);
void m_make_lock(struct model *m, const struct text *path);
int m_place_free(struct model *m,
                 const struct lock_command *c,
                 const struct text *path,
                 unsigned more,
                 unsigned *ret_missing);
void m_answer(struct lock_result *r, const struct m_hold *h);
void m_carry(struct model *m, struct m_hold *h, const struct text *to, struct lock_result *r);

/* model_files.c: the state of small files. */
struct m_file *m_file(struct model *m, uint64_t id);
struct m_name *m_name(struct model *m, const struct text *path);
const struct m_name *m_first_name(struct model *m, uint64_t id);
void m_tell_file(struct model *m, int type, const struct text *path);
struct m_file *m_file_make(struct model *m, uint64_t id, uint32_t uid, uint32_t gid, uint32_t perm);
void m_name_add(struct model *m, const struct text *path, uint64_t file, uint64_t hold);
void m_name_drop(struct model *m, const struct text *path);
void m_write(struct model *m, struct m_file *f, uint64_t at, struct bytes text, bool cut);
void m_lease_file(struct model *m, struct m_hold *h, struct bytes text);
void m_file_of_hold_ended(struct model *m, const struct m_hold *was);
bool m_leave(struct model *m, struct m_hold *h);
void m_leave_all(struct model *m, uint64_t token);

/* model_file_ops.c: commands on small files. */
int m_op_write(struct model *m, const struct lock_command *c, struct lock_result *r);
int m_op_remove(struct model *m, const struct lock_command *c);
int m_link_file(struct model *m,
                struct m_session *s,
                const struct lock_command *c,
                struct lock_result *r);
int m_rename_file(struct model *m, const struct lock_command *c);

/* model_directories.c */
bool m_makes_directory(int kind);
bool m_is_below(const struct text *path, const struct text *top);
bool m_is_locked(struct model *m, const struct text *path);
bool m_has_lock(struct model *m, const struct text *path);
bool m_is_made_by(struct model *m, const struct text *path, uint64_t token);
bool m_is_made_by_lease(struct model *m, const struct text *path);
struct m_hold *m_only_lease(struct model *m, const struct text *path);
bool m_looks_like_directory(struct model *m, const struct text *path);
void m_open(struct model *m, const struct text *path);
void m_close(struct model *m, const struct text *path);
void m_directory_of_hold_ended(struct model *m, const struct m_hold *was);
void m_leave_directory(struct model *m, struct m_hold *h);
bool m_in_the_way(struct model *m, int kind, const struct text *path);
int m_may_move(struct model *m,
               const struct lock_command *c,
               const struct text *from,
               struct m_session **ret_lapsed);
void m_move(struct model *m, const struct text *from, const struct text *to);
bool m_told_before(const struct m_hold *a, const struct m_hold *b); /* By path and token. */

/* model_trees.c: a tree lock covers everything below its directory. */
bool m_is_tree(const struct text *path);
bool m_lock_path_ok(const struct model *m, struct bytes path); /* Also accepts tree locks. */
bool m_covers(const struct text *tree, const struct text *path);
bool m_free_of_trees(struct model *m, const struct text *path, const struct m_claim *c);
bool m_trees_are_kept(const struct model *m); /* True if no hold conflicts with a tree lock. */
bool m_tree_keeps_out(const struct m_hold *h, const struct m_waiter *w, const struct text *path);
bool m_delayed_by_tree(struct model *m, const struct text *path);
bool m_waits_for(struct model *m,
                 const struct m_waiter *v,
                 const struct text *path,
                 const struct text *owner);
bool m_is_passed(struct model *m,
                 const struct m_waiter *v,
                 const struct text *path,
                 const struct m_waiter *by);
bool m_tree_ahead(struct model *m,
                  const struct m_waiter *v,
                  const struct m_waiter *w,
                  const struct text *path);
void m_place_in_trees(struct model *m, struct m_waiter *w, const struct text *path);
bool m_tree_is_awaited(struct model *m, const struct text *path);
const struct m_hold *
m_tree_holder(struct model *m, const struct text *path, const struct m_claim *c);
bool m_tree_wants(struct model *m, const struct m_hold *h);
bool m_evict_trees(struct model *m, const struct text *path, const struct m_claim *c);
int m_admits(struct model *m,
             const struct text *to,
             const struct text *from,
             const struct m_claim *c,
             struct m_session **ret_lapsed);

/* model.c, model_wait.c and model_end.c */
struct text text_of(struct bytes b);
bool text_equal(const struct text *a, const struct text *b);
struct bytes text_bytes(const struct text *t);
bool m_overlap(const struct m_claim *a, const struct m_claim *b);
bool m_conflict(const struct m_claim *a, const struct m_claim *b);
bool m_posix(int kind);
unsigned m_holds_at(struct model *m, const struct text *path, struct m_hold **ret); /* Sorted. */
unsigned
m_owned(struct model *m, const struct text *path, const struct text *owner, struct m_hold **ret);
struct m_node *m_node(struct model *m, const struct text *path);
struct m_session *m_session(struct model *m, uint64_t id);
uint64_t m_after(uint64_t from, uint64_t ms);
uint64_t m_deadline(const struct m_hold *h);
struct lock_effect *m_effect(struct model *m, int type);
struct lock_effect *m_effect_hold(struct model *m, int type, const struct m_hold *h);
struct lock_effect *
m_effect_waiter(struct model *m, int type, const struct m_waiter *w, unsigned i);
void m_effect_path(struct model *m, const struct text *path, int which);
void m_touch(struct model *m, const struct text *path, uint64_t start, uint64_t end);
bool m_stands_at(const struct m_waiter *w, const struct text *path);
void m_end_hold(struct model *m, struct m_hold *h, int code); /* Does not end the session. */
/* End a hold, and also its session if that has lapsed and has no other hold. */
void m_end(struct model *m, struct m_hold *h, int code);
/* Return the oldest hold that is bound to the session, or NULL. */
struct m_hold *m_first_bound(struct model *m, const struct m_session *s);
void m_cut(struct model *m, struct m_hold *h, uint64_t start, uint64_t end);
struct m_hold *m_hold_add(struct model *m, const struct m_hold *like);
void m_hold_made(struct model *m, const struct m_hold *h);
void m_renewed(
    const struct model *m, struct m_hold *h, uint64_t ttl, uint64_t session_id, bool no_less);
void m_set_mode(struct model *m, struct m_hold *h, bool exclusive);
void m_refuse(struct model *m, struct m_waiter *w, int code);
void m_forget(struct model *m, struct m_waiter *w);
void m_refuse_converts(struct model *m, const struct text *path, uint64_t token, uint64_t start);
bool m_is_ahead(struct model *m,
                const struct m_waiter *v,
                const struct m_waiter *w,
                const struct text *path);
bool m_free_of_holds(struct model *m, const struct text *path, const struct m_claim *c);
bool m_grantable(struct model *m, const struct m_waiter *w);
bool m_wanted(struct model *m, const struct m_hold *h, const struct m_waiter *except);
void m_grant(struct model *m, const struct m_waiter *w, bool waited, struct lock_result *r);
bool m_has_all(struct model *m, const struct m_waiter *w);
/* Return a lease of the owner that satisfies the request, possibly in another mode. */
struct m_hold *m_covered(struct model *m, const struct m_waiter *w);
/* Return true if the owner has a lease with a different limit that does not satisfy the request. */
bool m_at_odds(struct model *m, const struct m_waiter *w);
struct m_hold *
m_exact(struct model *m, const struct text *path, const struct m_waiter *w, bool any);
void m_settle(struct model *m);
void model_expire(struct model *m);
void m_session_end(struct model *m, struct m_session *s);
bool m_evict(struct model *m, const struct text *path, const struct m_claim *c);
void m_node_add(struct model *m, const struct text *path, bool directory);
void m_node_remove(struct model *m, const struct text *path);
struct text m_parent(const struct text *path);
unsigned m_entries(struct model *m, const struct text *path);
uint64_t m_need(const struct m_waiter *w);

#endif
