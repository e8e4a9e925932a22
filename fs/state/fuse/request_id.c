#include "fs/state/fuse/request_id.h"

#include "raftstore/base/memory.h"

#include <assert.h>
#include <stdlib.h>

struct request_id {
    fuse_req_t req; /* The hash key. */
    uint64_t unique;
    struct reply_redirect redirect;
    UT_hash_handle hh;
};

static struct request_id *find(const struct fs *fs, fuse_req_t req)
{
    struct request_id *id;
    HASH_FIND_PTR(fs->fuse.request_ids, &req, id);
    return id;
}

static uint64_t claim_current(struct fs *fs)
{
    uint64_t unique = fs->fuse.current.unclaimed;
    assert(unique != 0); /* Otherwise a handler has returned without request_id_keep(). */
    fs->fuse.current.unclaimed = 0;
    return unique;
}

uint64_t request_id_keep(fuse_req_t req)
{
    struct fs *fs = fuse_req_userdata(req);
    struct request_id *id = find(fs, req);
    if (id == NULL) {
        id = xmalloc(sizeof *id);
        *id = (struct request_id){.req = req, .unique = claim_current(fs)};
        HASH_ADD_PTR(fs->fuse.request_ids, req, id);
    }
    return id->unique;
}

uint64_t request_id_take(fuse_req_t req)
{
    struct fs *fs = fuse_req_userdata(req);
    struct request_id *id = find(fs, req);
    if (id == NULL)
        return claim_current(fs);
    uint64_t unique = id->unique;
    assert(fs->fuse.request_ids != NULL);
    HASH_DEL(fs->fuse.request_ids, id);
    free(id);
    return unique;
}

void request_id_redirect(fuse_req_t req, struct reply_redirect redirect)
{
    (void)request_id_keep(req);
    find(fuse_req_userdata(req), req)->redirect = redirect;
}

struct reply_redirect request_id_take_redirect(fuse_req_t req)
{
    struct request_id *id = find(fuse_req_userdata(req), req);
    struct reply_redirect redirect = {0};
    if (id != NULL) {
        redirect = id->redirect;
        id->redirect.reply = NULL;
    }
    return redirect;
}

void request_ids_free(struct fs *fs)
{
    struct request_id *id = fs->fuse.request_ids;
    HASH_CLEAR(hh, fs->fuse.request_ids);
    while (id != NULL) {
        struct request_id *next = id->hh.next;
        free(id);
        id = next;
    }
}
