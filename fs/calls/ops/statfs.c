/* FUSE handler for STATFS. `df -i` shows the cluster's limit on held locks and their number; `df`
 * shows the space for file contents and its use.  Disk checks call statfs(2) on every mount, so an
 * outage gives them the last known counts instead of a delay and an error. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/ops/state.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/file/name_access.h"
#include "fs/report/cache/state.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#define QUERY_MS 500u /* The wait for new counts, in addition to the cluster's usual latency. */

static struct statvfs statvfs_of(const Hf__Counts *counts)
{
    struct statvfs st = {.f_bsize = 4096, .f_frsize = 4096, .f_namemax = 255};
    st.f_files = counts->are_hidden ? 0 : counts->holds_max; /* For 0, df(1) shows no usage. */
    st.f_ffree = st.f_favail = counts->holds < st.f_files ? st.f_files - counts->holds : 0;
    uint64_t used = (counts->file_bytes + st.f_bsize - 1) / st.f_bsize;
    uint64_t total = counts->limits != NULL ? counts->limits->file_bytes_max : 0;
    /* Until a node has reported its limit on file contents, assume the default. */
    st.f_blocks = (total != 0 ? total : LOCK_FILES_BYTES_MAX) / st.f_bsize;
    st.f_bfree = st.f_bavail = used < st.f_blocks ? st.f_blocks - used : 0;
    return st;
}

/* A user who may not list every directory gets no totals, so root has its own copy. */
static struct statvfs *last_counts(const struct fuse_request *r)
{
    return &r->fs->ops->counts[name_access_for_totals(r->caller.uid).len == 0];
}

static void finish(struct fuse_request *r, int error)
{
    static const Hf__Counts unknown = HF__COUNTS__INIT;
    struct statvfs st = last_counts(r)->f_bsize != 0 ? *last_counts(r) : statvfs_of(&unknown);
    fuse_req_t request = fuse_request_take(r);
    if (request != NULL && error != 0 && error != ETIMEDOUT)
        (void)fs_reply_err(request, error);
    else if (request != NULL)
        (void)fs_reply_statfs(request, &st);
    free(r);
}

static void on_counts(void *arg, const struct client_reply *reply)
{
    struct fuse_request *r = arg;
    int error = errno_of_status(reply->status);
    if (error == 0 && reply->query->counts == NULL)
        error = EIO;
    if (error == 0)
        *last_counts(r) = statvfs_of(reply->query->counts);
    finish(r, error);
}

void ops_statfs(fuse_req_t req, fuse_ino_t ino)
{
    struct fuse_request *r = xcalloc(1, sizeof *r);
    Hf__Query query = HF__QUERY__INIT;
    (void)ino;
    fuse_request_init(r, req, NULL);
    const struct fs *fs = r->fs;
    query.what = HF__QUERY__WHAT__COUNTS;
    query.credentials = name_access_for_totals(r->caller.uid);
    int error = fs->failed ? EIO : ETIMEDOUT;
    if (!fs->failed && client_in_touch(fs->client))
        error = errno_of_status(client_query(
            fs->client, &query, QUERY_MS + fs->cache->root_timeout_ms, false, on_counts, r));
    if (error != 0)
        finish(r, error);
}
