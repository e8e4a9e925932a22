/* Random commands of four clients: two current mounts, an older mount and an API client. */
#ifndef HOLDFAST_TESTS_MODEL_IDENTITY_CLIENTS_H
#define HOLDFAST_TESTS_MODEL_IDENTITY_CLIENTS_H

#include "raftstore/base/random.h"
#include "tests/model/identity/state.h"

#define CLIENTS     4
#define DESCRIPTORS 5 /* Per client. */
#define POOL_PATHS  4

/* An open file.  Its path and parent are those of the open call, so they become stale. */
struct descriptor {
    char path[STATE_PATH_MAX];
    char owner[16]; /* Empty while the descriptor is closed. */
    uint64_t parent_id, file_id;
    uint32_t flags;
    enum lock_kind kind;
};

struct client {
    uint64_t session_id, seq;
    struct descriptor descriptors[DESCRIPTORS];
};

struct clients {
    struct random random;
    struct client all[CLIENTS];
    uint64_t stamp_ns, n_commands, n_owners;
    uint64_t rise_at; /* The command that raises the level to LOCK_LEVEL_IDENTITY. */
    uint64_t fair_at; /* The command that raises it to LOCK_LEVEL_FAIRNESS, or 0. */
    uint64_t unit_ms; /* Scales all durations.  Waiters yield only in slow runs. */
    bool has_low_quotas;
    unsigned n_names, tree_percent;

    /* The command that is being built. */
    const struct state *state;
    struct client *client;
    bool with_ids;
    struct lock_command command;
    char paths[POOL_PATHS][STATE_PATH_MAX];
    char owner[16];
};

void clients_init(struct clients *g, uint64_t seed);

/* The command is valid until the next call. */
const struct lock_command *clients_next(struct clients *g, const struct state *s);
void clients_result(struct clients *g, const struct lock_result *result);

/* The file that this owner's descriptor locks; 0 if the owner locks a name. */
uint64_t clients_bound_file(const char *owner);

#endif
