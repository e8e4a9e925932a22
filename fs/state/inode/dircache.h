/* Decides how long a directory's attributes are cached.
 *
 * Attributes are valid from when they were requested, so a period below the cluster's latency caches
 * nothing.  Without `dircache=`, the period therefore follows the fastest of the recent reads. */
#ifndef HOLDFAST_FS_STATE_INODE_DIRCACHE_H
#define HOLDFAST_FS_STATE_INODE_DIRCACHE_H

#include "fs/host/config/options.h"
#include "raftstore/base/clock.h"

#define DIRCACHE_SAMPLES 4u
#define DIRCACHE_READS   10u /* The period lasts for this many reads: a few path walks. */
#define DIRCACHE_MAX_MS  1000u

/* All zeros is the initial state, which has the shortest period. */
struct dircache {
    uint64_t took_ns[DIRCACHE_SAMPLES];
    unsigned n_samples;
    uint64_t sampled_mono_ns;
};

static inline void
dircache_on_read(struct dircache *d, uint64_t asked_mono_ns, uint64_t now_mono_ns)
{
    /* Concurrent reads count once, because one stall delays them all. */
    if (asked_mono_ns < d->sampled_mono_ns)
        return;
    d->sampled_mono_ns = now_mono_ns;
    d->took_ns[d->n_samples++ % DIRCACHE_SAMPLES] = now_mono_ns - asked_mono_ns;
}

static inline uint64_t dircache_period_ns(const struct dircache *d, const struct options *o)
{
    uint64_t ns = DIRCACHE_MAX_MS * NS_PER_MS;
    if (o->dircache_ms != OPTIONS_DIRCACHE_ADAPTS)
        return o->dircache_ms * NS_PER_MS;
    for (unsigned i = 0; i < DIRCACHE_SAMPLES; i++)
        ns = DIRCACHE_READS * d->took_ns[i] < ns ? DIRCACHE_READS * d->took_ns[i] : ns;
    return ns > OPTIONS_DIRCACHE_MS * NS_PER_MS ? ns : OPTIONS_DIRCACHE_MS * NS_PER_MS;
}

#endif
