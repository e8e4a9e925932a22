/* The history of the cluster's names, holds and waiters, as a sequence of numbered states.
 *
 * The checks use it to decide whether a condition was true at some instant of a call. */
#ifndef HOLDFAST_SIM_TIMELINE_H
#define HOLDFAST_SIM_TIMELINE_H

#include "tests/sim/mount/mount.h"

/* A set of names has one bit for each path, each subdirectory and each client's claim file. */
#define NAME_OF_PATH(path)        (UINT64_C(1) << (path))
#define NAME_OF_DIRECTORY(number) NAME_OF_PATH(ALL_PATHS + (number))
#define NAME_OF_CLAIM(client)     NAME_OF_DIRECTORY(SUBDIRECTORIES + (client))

enum fact_type {
    FACT_FILE = 1 << 0,
    FACT_DIRECTORY = 1 << 1,
    FACT_LEASE = 1 << 2,
    FACT_LOCK = 1 << 3,   /* A hold of a session. */
    FACT_WAITER = 1 << 4, /* Or a lock-delay. */
    FACT_RENAME =
        1 << 5, /* The name has just been renamed, perhaps without a file; `id` is the new name. */
};
#define FACT_HOLD  (FACT_LEASE | FACT_LOCK)
#define FACT_ENTRY (FACT_FILE | FACT_DIRECTORY | FACT_HOLD) /* What makes a name exist. */

/* One object in a state.  From feature level 8 on, the hold of a lapsed session is not a fact. */
struct fact {
    enum fact_type type;
    uint64_t name;    /* 0 for the lock of a removed file. */
    uint64_t id;      /* The ID of a file or directory, or the token of a hold. */
    uint64_t file_id; /* The file that has the name, or 0. */
    bool has_links;   /* That file has several names. */

    /* Holds and waiters. */
    const struct mount *mount; /* NULL for another kind of client. */
    uint32_t pid;
    enum lock_kind kind;
    bool is_shared;
    bool follows; /* It is known to lock the file instead of the name. */
    uint64_t start, end;
    uint64_t file_token; /* For a link to a lease, the token of that lease; otherwise 0. */
};

struct facts {
    const struct fact *begin, *end;
};

struct timeline *timeline_new(void);
void timeline_free(struct timeline *l);
/* Append the state of the lock table after a command.  @c: NULL if the command has failed. */
void timeline_add(struct world *w, const struct lock_table *t, const struct lock_command *c);

/* Return the number of the newest state. */
size_t timeline_now(const struct world *w);
/* The result is valid until the next timeline_add(). */
struct facts timeline_at(const struct world *w, size_t state);
/* Return the set that contains only this path; it is empty if no mount uses the path. */
uint64_t timeline_name(struct bytes path);

/* Set `follows` of a mount's waiter from the calls of its process
 * (mount/referent.c). */
void mount_describe_waiter(struct fact *waiter);

#endif
