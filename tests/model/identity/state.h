/* A flat copy of a lock table, built from its exported rows.  The generator and the oracle read
 * only this copy, so neither depends on the code that resolves names and ids. */
#ifndef HOLDFAST_TESTS_MODEL_IDENTITY_STATE_H
#define HOLDFAST_TESTS_MODEL_IDENTITY_STATE_H

#include "raftstore/lock/lock.h"

#define STATE_ROWS_MAX 256
#define STATE_PATH_MAX 256

/* A name of a file, or a directory. */
struct entry {
    char path[STATE_PATH_MAX];
    uint64_t id;
    uint64_t hold_token; /* The lease with which the name ends, or 0. */
    uint64_t changed_ns;
    bool is_implicit, is_abandoned; /* For a directory. */
};

/* A hold or a waiter. */
struct request {
    char path[STATE_PATH_MAX];
    char owner[32];
    uint64_t token;       /* 0 for a waiter. */
    uint64_t shown_token; /* The newest fencing token. */
    uint64_t session_id;
    uint64_t seq; /* 0 for a hold. */
    uint64_t start, end;
    enum lock_kind kind;
    bool exclusive, follows, is_lease;
};

struct state {
    uint64_t level, next_token;
    size_t n_files, n_directories, n_holds, n_waiters;
    struct entry files[STATE_ROWS_MAX], directories[STATE_ROWS_MAX];
    struct request holds[STATE_ROWS_MAX], waiters[STATE_ROWS_MAX];
};

void state_read(struct state *s, const struct lock_table *t);
void state_print(const struct state *s);

/* The file with this name, or the removed file whose lock has this path; 0 if there is none. */
uint64_t state_file_id(const struct state *s, const char *path);

/* The directory or mkdir lease at this path; 0 if there is none. */
uint64_t state_directory_id(const struct state *s, const char *path);

static inline bool request_is_advisory(const struct request *r)
{
    return r->kind == LOCK_KIND_FLOCK || r->kind == LOCK_KIND_POSIX || r->kind == LOCK_KIND_OFD;
}

static inline bool request_is_directory(const struct request *r)
{
    return r->kind == LOCK_KIND_MKDIR || r->kind == LOCK_KIND_DIRECTORY;
}

#endif
