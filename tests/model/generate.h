/* Generates random commands that provoke conflicts: few paths and owners, short TTLs, jumps in
 * time, and retries. */
#ifndef HOLDFAST_TESTS_MODEL_GENERATE_H
#define HOLDFAST_TESTS_MODEL_GENERATE_H

#include "raftstore/base/random.h"
#include "tests/model/model.h"

#define G_SENT_MAX 32   /* Commands per session that are kept for retries. */
#define G_SEEN_MAX 1024 /* Paths created by directory renames. */

struct g_session {
    uint64_t id;
    uint64_t seq; /* Last one used. */
    struct lock_command sent[G_SENT_MAX];
    unsigned n_sent;
};

struct generator {
    struct random random;
    struct g_session sessions[12]; /* Live and ended ones. */
    unsigned n_sessions;
    unsigned profile; /* The workload that the seed selects. */
    bool with_files;  /* Raise the feature level to that of small files. */
    bool with_trees;  /* Raise it to that of tree locks. */
    bool from_start;  /* Raise it at the start instead of later. */
    const char *const *pool;
    unsigned n_paths; /* The number of paths in `pool`. */
    unsigned n_owners;
    uint64_t stamp;
    char *seen[G_SEEN_MAX]; /* Owned: sent commands point to them. */
    unsigned n_seen;
};

void generator_init(struct generator *g, uint64_t seed);
void generator_deinit(struct generator *g);

/* The next command; its bytes are static or live in `g`. */
void generator_next(struct generator *g, struct model *m, struct lock_command *ret);

/* Report a command's result, so that the generator learns of new sessions. */
void generator_result(struct generator *g,
                      const struct lock_command *c,
                      const struct lock_result *r);

#endif
