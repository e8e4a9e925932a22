/* FUSE handler for STATFS. `df -i` shows the cluster's limit on held locks and their number; `df`
 * shows the space for file contents and its use. */
#include "fs/ops/ops.h"

#include "fs/core/errno_table.h"
#include "fs/core/fuse_request.h"
#include "fs/core/reply.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>

static void on_counts(void *arg, const struct client_reply *reply)
{
    struct fuse_request *r = arg;
    int error = errno_of_status(reply->status);
    const Hf__Counts *counts = error == 0 ? reply->query->counts : NULL;
    fuse_req_t request = fuse_request_take(r);
    if (request != NULL && counts == NULL) {
        (void)fs_reply_err(request, error != 0 ? error : EIO);
    } else if (request != NULL) {
        struct statvfs st = {.f_bsize = 4096, .f_frsize = 4096, .f_namemax = 255};
        st.f_files = counts->holds_max;
        st.f_ffree = counts->holds_max -
                     (counts->holds < counts->holds_max ? counts->holds : counts->holds_max);
        st.f_favail = st.f_ffree;
        uint64_t used = (counts->file_bytes + st.f_bsize - 1) / st.f_bsize;
        uint64_t total = counts->limits != NULL ? counts->limits->file_bytes_max : 0;
        /* Older nodes do not report their limit on file contents, so assume the default. */
        st.f_blocks = (total != 0 ? total : LOCK_FILES_BYTES_MAX) / st.f_bsize;
        st.f_bfree = st.f_bavail = used < st.f_blocks ? st.f_blocks - used : 0;
        (void)fs_reply_statfs(request, &st);
    }
    free(r);
}

void ops_statfs(fuse_req_t req, fuse_ino_t ino)
{
    struct fuse_request *request = xcalloc(1, sizeof *request);
    Hf__Query query = HF__QUERY__INIT;
    (void)ino;
    fuse_request_init(request, req, NULL);
    query.what = HF__QUERY__WHAT__COUNTS;
    int error = request->fs->failed ? EIO
                                    : errno_of_status(client_query(request->fs->client, &query,
                                                                   fuse_request_timeout_ms(request),
                                                                   false, on_counts, request));
    if (error != 0) {
        fuse_request_reply_errno(request, error);
        free(request);
    }
}
