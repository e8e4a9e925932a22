#include "fs/locks/file/listing_read.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

struct readdir {
    struct fuse_request request;
    struct listing_source source;
    size_t size;
    uint64_t off;        /* Of the next entry. */
    uint64_t page_first; /* The offset for which the page in flight was requested. */
    char *out;           /* Reply buffer of `size` bytes. Owned. */
    size_t used;
};

static void readdir_done(struct readdir *r, int error)
{
    fuse_req_t request = fuse_request_take(&r->request);
    /* Return the entries collected before an error; the next call runs into the error again. */
    if (request != nullptr && error != 0 && r->used == 0)
        (void)fs_reply_err(request, error);
    else if (request != nullptr)
        (void)fs_reply_buf(request, r->out, r->used);
    r->source.unref(r->request.fs, r->source.handle);
    free(r->out);
    free(r);
}

/* Append an entry to the reply, unless it is hidden. Return: false if the buffer is full. */
static bool add_entry(struct readdir *r, const char *name, struct listing_entry e)
{
    const struct stat st = {.st_ino = e.number, .st_mode = e.type};
    size_t n = e.number == 0 ? 0
                             : fuse_add_direntry(r->request.req, r->out + r->used,
                                                 r->size - r->used, name, &st, (off_t)e.offset + 1);
    if (n > r->size - r->used)
        return false;
    r->used += n;
    r->off = e.offset + 1;
    return true;
}

static void take_page(const struct readdir *r, const Hf__QueryReply *reply)
{
    struct listing_entry *entries = xcalloc(reply->n_nodes + 1, sizeof entries[0]);
    for (size_t i = 0; i < reply->n_nodes; i++) {
        char *path = pack_text(reply->nodes[i]->path);
        entries[i] = r->source.describe(r->request.fs, path, reply->nodes[i]);
        entries[i].name = xstrdup(path_name(path));
        free(path);
    }
    listing_take_page(r->source.listing, r->page_first, entries, reply->n_nodes, !reply->more);
}

static void readdir_continue(struct readdir *r);

static void on_page(void *arg, const struct client_reply *reply)
{
    struct readdir *r = arg;
    int error = errno_of_status(reply->status);
    bool is_lock = r->source.may_be_lock && error == 0 && reply->query->code == LOCK_NOT_DIR;
    if (error == 0 && !is_lock)
        error = errno_of_code(ERRNO_DIRECTORY, reply->query->code);
    if (error != 0 || is_lock || !fuse_request_waiting(&r->request)) {
        readdir_done(r, error);
        return;
    }
    take_page(r, reply->query);
    readdir_continue(r);
}

static void fetch_page(struct readdir *r)
{
    struct listing_mark start = listing_page_start(r->source.listing, r->off);
    struct target target = r->source.target(r->source.handle);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__LIST;
    target_query(&target, &query);
    query.after = pack_binary(bytes_str(start.after));
    query.limit = LISTING_PAGE_NAMES;
    query.brief = true;
    r->page_first = start.offset;
    cluster_query(&r->request, &query, on_page);
}

/* Fill the reply buffer from the cached page. Called again after each page is fetched. */
static void readdir_continue(struct readdir *r)
{
    struct listing *l = r->source.listing;
    const struct listing_page *p = &l->page;
    size_t used = r->used, i = 0;
    bool is_cached = listing_find(l, r->off, &i);
    while (is_cached && i < p->n && add_entry(r, p->entries[i].name, p->entries[i]))
        i++;
    if (!listing_advance(l, r->off)) {
        r->used = used;
        readdir_done(r, ENOMEM);
    } else if (is_cached && (i < p->n || p->is_last)) {
        readdir_done(r, 0);
    } else {
        fetch_page(r);
    }
}

/* Append "." or ".." if it is the next entry. Return: false if the buffer is full. */
static bool add_dots(struct readdir *r, uint64_t offset, const char *name, ino_t number)
{
    return r->off != offset ||
           add_entry(r, name,
                     (struct listing_entry){.number = number, .type = S_IFDIR, .offset = offset});
}

void listing_read(fuse_req_t req, const struct listing_source *source, size_t size, off_t off)
{
    struct readdir *r = xcalloc(1, sizeof *r);
    r->source = *source;
    r->size = size;
    r->off = off > 0 ? (uint64_t)off : 0;
    r->out = xmalloc(size + 1);
    fuse_request_init(&r->request, req, nullptr);
    if (r->off == 0 || source->listing->n_marks == 0) /* The first read may follow a seekdir(3). */
        listing_rewind(source->listing);
    if (add_dots(r, 0, ".", source->number) && add_dots(r, 1, "..", source->parent_number))
        readdir_continue(r);
    else
        readdir_done(r, 0);
}
