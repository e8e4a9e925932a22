/* A lock table with a policy and clients, for the unit tests of access*.c. */
#ifndef HOLDFAST_TESTS_ACCESS_WORLD_H
#define HOLDFAST_TESTS_ACCESS_WORLD_H

#include "raftstore/listener/access.h"

extern const struct identity web1;
extern const struct identity web2;
extern const struct identity gateway;
extern const struct identity auditor;
extern const struct identity root;
extern const struct identity eve;
extern const struct identity node1;

struct world {
    struct lock_table *table;
    struct access_policy *policy;
    uint64_t index;
    uint64_t seq;
    uint64_t session_web1, session_gateway, session_auditor, session_root;
};

/* Apply a command at the current time and return its result. */
struct lock_result apply(struct world *w, struct lock_command c);
uint64_t open_session(struct world *w, const char *host);
/* Returns the token. */
uint64_t hold(struct world *w, uint64_t session, const char *path, const char *owner);

struct access_policy *load(const char *text);
void begin(struct world *w); /* Create the table, the clients' policy and four sessions. */
void end(struct world *w);

struct access access_of(struct world *w, const struct identity *identity);
struct access_state leader(const struct world *w);

/* Build a command with zero, one or two paths. */
struct lock_command command(uint64_t session, enum lock_op op, const char *a, const char *b);

#endif
