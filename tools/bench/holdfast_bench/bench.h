/* Options and results shared by the parts of holdfast-bench, the load generator.
 *
 * Each mode warms up and then measures for `seconds`. Only operations that start and finish within
 * that window count. All waits have timeouts. */
#ifndef HOLDFAST_BENCH_BENCH_H
#define HOLDFAST_BENCH_BENCH_H

#include "raftstore/base/clock.h"
#include "raftstore/tls/tls.h"
#include "tools/bench/holdfast_bench/histogram.h"
#include "tools/bench/holdfast_bench/processes.h"

#include <stdint.h>
#include <sys/types.h>

#define BENCH_MODES_MAX   8
#define BENCH_CLIENTS_MAX 4096u
#define BENCH_WARMUP_MS   500u

enum bench_mode {
    BENCH_CYCLE,    /* Each client acquires and releases its own locks. */
    BENCH_READ,     /* Query the holder of a held lock. */
    BENCH_MIX,      /* 70 % reads, 30 % acquires and releases. */
    BENCH_CONTEND,  /* All clients acquire one lock and release it immediately. */
    BENCH_RENEW,    /* Renew a held lock. */
    BENCH_FILL,     /* Acquire `locks` leases without releasing them. */
    BENCH_BASELINE, /* Measure plain libraft, without Holdfast. */
};

enum bench_op {
    BENCH_OP_ACQUIRE, /* Time from request to grant. */
    BENCH_OP_RELEASE, /* Time from request to release. */
    BENCH_OP_READ,
    BENCH_OP_RENEW,
    BENCH_OP_HANDOFF, /* Time from the holder's release request to the next waiter's grant. */
    BENCH_OP_COMMIT,  /* Time for plain libraft to commit one 64-byte entry. */
    BENCH_OP_REFUSED, /* Native: time until an overload rejection (BUSY); not an error. */
    BENCH_OP_N,
};

struct bench_options {
    const char *cluster;        /* Node list for the native protocol, or NULL. */
    const char *mounts;         /* Comma list of mount points, or NULL. */
    const char *baseline_dir;   /* Directory for the baseline's logs. */
    unsigned seconds;           /* Length of one measured window. */
    unsigned clients;           /* Sessions, or processes on mounts. */
    unsigned inflight;          /* Requests in flight per client; 0 = the mode's default. */
    unsigned directories;       /* Number of directories to spread locks over. */
    unsigned nodes;             /* Baseline cluster size; 0 = the number of voters. */
    uint64_t locks;             /* Number of leases for BENCH_FILL. */
    uint64_t ttl_ms;            /* Native: lease TTL; 0 = locks are bound to the session. */
    uint64_t timeout_ms;        /* Native: timeout per operation. */
    bool sessions_one;          /* One session for all clients. */
    bool json;                  /* JSON lines instead of a table. */
    bool baseline;              /* Measure bare libraft as well. */
    pid_t pids[BENCH_PIDS_MAX]; /* Servers whose CPU time is counted. */
    unsigned n_pids;
    struct tls_context *tls;                /* From --tls; NULL = plaintext. */
    enum bench_mode modes[BENCH_MODES_MAX]; /* What to run, in order. */
    unsigned n_modes;
};

/* Results of one mode. Owns no heap memory, so processes can share it. */
struct bench_results {
    struct histogram ops[BENCH_OP_N]; /* By kind of operation. */
    uint64_t errors[BENCH_OP_N];      /* Operations that failed. */
    uint64_t busy;                    /* Polled attempts that found the lock held. */
    uint64_t overlaps;                /* Times a lock had two holders; must be 0. */
    uint64_t elapsed_ns;              /* Length of the window. */
    uint64_t cpu_ns;                  /* CPU time of options.pids during the window. */
    const char *how;                  /* A remark for the report, static; or NULL. */
};

/* Run one mode over the native protocol. Return: 0, or a negative errno after printing an error to
 * stderr. */
int bench_native_run(const struct bench_options *o, enum bench_mode mode, struct bench_results *f);

/* Return the number of voters, or 0 if the cluster does not respond. */
unsigned bench_native_voters(const struct bench_options *o);

/* Run one mode through mounts, with one process per client. */
int bench_mount_run(const struct bench_options *o, enum bench_mode mode, struct bench_results *f);

#endif
