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

/* The result of a command that comes now. */
struct lock_result apply(struct world *w, struct lock_command c);
uint64_t open_session(struct world *w, const char *host);
uint64_t
hold(struct world *w, uint64_t session, const char *path, const char *owner); /* Its token. */

struct access_policy *load(const char *text);
void begin(struct world *w); /* With a policy for all of them, and a session of four. */
void end(struct world *w);

struct access access_of(struct world *w, const struct identity *identity);
struct access_state leader(const struct world *w);

/* Ops that name one path, two paths, none. */
struct lock_command command(uint64_t session, enum lock_op op, const char *a, const char *b);

#endif
