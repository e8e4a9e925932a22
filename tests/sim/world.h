/* The services that the simulation offers its parts: virtual time, seeded randomness, tracing and
 * scheduled calls.
 *
 * This header is separate from sim.h, whose names for nodes, clients and requests collide with
 * those in the headers of the client library and the listener. */
#ifndef HOLDFAST_SIM_WORLD_H
#define HOLDFAST_SIM_WORLD_H

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"

#include <stdint.h>

struct lock_table;
struct mount;
struct world;

/* Paths are numbered.  All clients use those in the root; only mounts use the subdirectories. */
#define PATHS              5u
#define TREE               PATHS /* The tree lock of the root. */
#define SUBDIRECTORY_PATH  (TREE + 1)
#define SUBDIRECTORIES     2u
#define SUBDIRECTORY_NAMES 2u
#define ALL_PATHS          (SUBDIRECTORY_PATH + SUBDIRECTORIES * SUBDIRECTORY_NAMES)

/* Return a path, its last component, and the name of a subdirectory. */
const char *world_path(unsigned path);
const char *world_name(unsigned path);
const char *world_directory(unsigned number);
/* Return true if a lease at this path is a lock file, and mkdir(2) and symlink(2) acquire one. */
bool world_is_lock_name(unsigned path);

/* A function to be called at a later instant. */
struct call {
    void (*fn)(struct call *c); /* `c` is freed after the return. */
    void *arg;
    uint64_t a;
    uint64_t order; /* Unique in a run: tells calls apart. */
};

uint64_t world_now_ns(const struct world *w);
bool world_has_gates(const struct world *w);    /* The option --gates. */
bool world_caches_names(const struct world *w); /* The option --cached-names. */
bool world_locks_first(const struct world *w);  /* The option --lock-first. */
bool world_has_jobs(const struct world *w);     /* The option --jobs. */
bool world_has_waits(const struct world *w);    /* The option --waits. */
bool world_is_healed(const struct world *w);
unsigned world_n_nodes(const struct world *w);
/* Return the most up-to-date lock table, or NULL if the nodes that have it are down. */
const struct lock_table *world_table(struct world *w);
/* Return true in the final phase of a run, when clients start nothing new and release their
 * locks. */
bool world_is_quiet(const struct world *w);
/* Return true if an application is to follow a completed read with another one at once. */
bool world_reads_again(struct world *w);
struct call *world_call(struct world *w, uint64_t delay_ns, void (*fn)(struct call *c), void *arg);

[[gnu::format(printf, 2, 3)]] void world_trace(const struct world *w, const char *format, ...);
[[gnu::format(printf, 2, 3)]] void world_fail(struct world *w, const char *format, ...);
uint64_t world_below(struct world *w, uint64_t bound);
bool world_chance(struct world *w, unsigned permille);
uint64_t world_between(struct world *w, uint64_t low, uint64_t high);
/* Return a random duration for a lease, wait, pause or timeout. Some runs multiply all of these
 * to model a mostly idle cluster. */
uint64_t world_lasting(struct world *w, uint64_t low, uint64_t high);

/* The newest log index whose effect was acknowledged to any client. */
void world_acknowledged(struct world *w, uint64_t index);
uint64_t world_acked_index(const struct world *w);

/* Check that the path had this text at some time since the log index. */
void world_was_read(struct world *w, const char *path, struct bytes text, uint64_t since_index);
/* Return true if the file exists under any name. ID 0 never does. */
bool world_has_file_number(const struct world *w, uint64_t id);
/* Check that no other process relies on a conflicting lock of the same file as this client. */
void world_believed_of_file(struct world *w, unsigned number);
/* Did the file have this text at some time since the index?  A removed file keeps its last text. */
bool world_file_had_text(const struct world *w,
                         uint64_t id,
                         struct bytes text,
                         uint64_t since_index);
/* Return true if the file had this text, and belonged to no lease, at some time since the index. */
bool world_file_was_stored(const struct world *w,
                           uint64_t id,
                           struct bytes text,
                           uint64_t since_index);
/* Return true if the file exists, and has been neither empty nor a lease's since the index. */
bool world_file_always_had_contents(const struct world *w, uint64_t id, uint64_t since_index);
/* The id of the file that has this name now; 0 if there is none. */
uint64_t world_file_at(const struct world *w, const char *path);
/* Return the ID of the file that has had this name since the log index, without being a lease's;
 * 0 if there is none. */
uint64_t world_file_since(const struct world *w, const char *path, uint64_t since_index);
/* Return true if a file or lease has left the name, or moved to it, after the log index. */
bool world_name_changed(const struct world *w, const char *path, uint64_t since_index);
/* Return true if a subdirectory has been renamed or removed after the log index. */
bool world_directories_changed(const struct world *w, uint64_t since_index);
/* Return the ID of the file that a hold at this path locks, also after its removal; 0 if none. */
uint64_t world_file_of_lock(const struct lock_table *t, struct bytes path);
/* Return true if a file that has just lost the name `path` has a holder. */
bool world_is_file_held(const struct lock_table *t, struct bytes path, uint64_t file_id);
/* Check that the path had no file at some time since the log index. */
void world_was_missing(struct world *w, const char *path, uint64_t since_index);

uint64_t world_last_token(const struct world *w);
/* Return true if a lease has ended, or if its holder cannot rely on it for `span_ns` from the newest
 * log entry. */
bool world_lease_ends_within(const struct world *w, uint64_t token, uint64_t span_ns);
/* Return the log index at which a token was granted; 0 if it was not. */
uint64_t world_granted_index(const struct world *w, uint64_t token);
/* Return the log index at which a session last expired; 0 if it never has. */
uint64_t world_lapsed_index(const struct world *w, uint64_t session_id);

/* Record that close(2) has returned and ended all flock and fcntl locks of a process. */
void world_closed(struct world *w, const struct mount *m, uint32_t pid);
/* Tell a process on another mount that has this path open to try its lock. */
void world_hand_over(struct world *w, unsigned mount, unsigned path);
/* Check that a non-blocking request was not refused because of a closed lock.
 * Return: false if faults may explain the refusal. */
bool world_refused(struct world *w, const struct mount *m, uint32_t pid, uint64_t began_ns);

/* A host's clock, with drift and an arbitrary offset. */
struct sim_clock {
    struct clock clock; /* For the product; all three of its clocks are this one. */
    const struct world *world;
    int64_t drift_ppm;
    uint64_t offset_ns;
};
void sim_clock_init(struct sim_clock *c, const struct world *w, int64_t ppm, uint64_t offset_ns);
/* Return the world time that the clock needs to advance by at least `local_ns`. */
uint64_t sim_clock_delay_ns(const struct sim_clock *c, uint64_t local_ns);

uint64_t clock_local_ns(uint64_t now_ns, int64_t ppm, uint64_t offset_ns);
uint64_t clock_world_ns(uint64_t local_ns, int64_t ppm, uint64_t offset_ns);

#endif
