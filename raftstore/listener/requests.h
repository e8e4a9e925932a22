/* A slab allocator for client requests in flight, which avoids one malloc() per request.
 *
 * A request id combines the slot number with the slot's generation, so stale ids are detected. */
#ifndef HOLDFAST_LISTENER_REQUESTS_H
#define HOLDFAST_LISTENER_REQUESTS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

struct span;
struct trace_context;

enum request_kind { REQUEST_COMMAND = 1, REQUEST_QUERY, REQUEST_ADMIN, REQUEST_KINDS };

struct request {
    LIST_ENTRY(request) link;             /* In the connection's request list. */
    STAILQ_ENTRY(request) confirmed_link; /* In conn.confirmed, while a read waits there. */
    void *owner;                          /* The connection; NULL after it has closed. */
    uint64_t frame_id;                    /* The id that the client chose for the request. */
    uint64_t begin_ns;
    /* For a RELEASE: a hash of its owner, for holder probes.  Otherwise 0. */
    uint64_t released_owner;
    /* Owned data that depends on the request kind: a copy of the query, the audit fields of an
     * admin request, or, for a command whose connection has closed, the client's identity. */
    void *body;
    uint32_t size;               /* Size of `body`. */
    struct trace_context *trace; /* Owned; NULL if absent or not needed. */
    struct span *span;           /* Owned; NULL if not sampled. */
    uint32_t slot;
    uint32_t generation; /* Incremented on allocation and on free, so odd while in use. */
    uint32_t next_free;  /* Number of the next free slot + 1; 0 = none. */
    enum request_kind kind;
    unsigned what; /* Request kind, see request_stats.h. */
    /* The request's share of the scheduler's limit on requests in flight, from scheduler_start(); 0
     * until the replica has the request. */
    unsigned cost;
    unsigned work;    /* For a command: lock_estimate_work(). */
    bool with_voters; /* For a query: the response gets NodeFrame.quorum. */
};

LIST_HEAD(request_list, request);

struct requests {
    struct request **blocks; /* Owned blocks of 256 slots, which never move. */
    uint32_t n_blocks, n_blocks_alloc;
    uint32_t first_free; /* Number of the first free slot + 1; 0 = none. */
    uint32_t n_used;
};

/* Allocate a request. */
struct request *request_new(struct requests *rs, enum request_kind kind);

/* Return the id by which the replica refers to the request. */
uint64_t request_id(const struct request *r);

/* Return the request with this id, or NULL if it has been freed. */
struct request *request_find(const struct requests *rs, uint64_t id);

/* Free a request with its body and trace, and end its span. The caller must first remove it from
 * its connection's list. */
void request_free(struct requests *rs, struct request *r);

/* Free all memory. */
void requests_deinit(struct requests *rs);

#endif
