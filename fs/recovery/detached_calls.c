#include "fs/recovery/detached_calls.h"

#include "fs/attr/attr.h"
#include "fs/fuse/fuse_encode.h"
#include "fs/recovery/inflight.h"
#include "fs/recovery/reply_replay.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

/* A request that arrives this long after the call's timeout belongs to a new call. */
#define RETRY_MS 1000u

struct detached_call {
    uint32_t thread; /* The hash key. */
    uint64_t place;  /* Position of the call's record. */
    uint64_t unique; /* ID of the first request. */
    uint32_t opcode;
    uint64_t directory;    /* Node number. */
    char *name;            /* Owned. */
    struct inode *removed; /* UNLINK, RMDIR: the entry, with a reference.  Otherwise NULL. */
    nlink_t n_links;       /* The link count of `removed` before the call. */
    bool is_replayed;
    struct buf reply;  /* The reply to the first request, with its header; empty until then. */
    uint64_t retry;    /* ID of the repeated request while it waits for `reply`; otherwise 0. */
    uint64_t until_ms; /* Loop time at which the call is forgotten. */
    UT_hash_handle hh;
};

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__Call *m = (const Saved__Call *)message;
    if (m->unique == 0) {
        records_remove(fs->saved.records, &place);
        return true;
    }
    struct detached_call *c = xmalloc(sizeof *c);
    *c = (struct detached_call){.thread = m->thread,
                                .place = place,
                                .unique = m->unique,
                                .opcode = m->opcode,
                                .directory = m->directory,
                                .name = pack_text(m->name),
                                .n_links = m->subject_links,
                                .until_ms = uv_now(fs->loop) + fs->options->timeout_ms + RETRY_MS};
    if (m->opcode != FUSE_LINK && (c->removed = inode_get(&fs->inodes, m->subject)) != NULL)
        inode_ref(c->removed);
    buf_add(&c->reply, m->reply.data, m->reply.len);
    HASH_ADD(hh, fs->detached_calls, thread, sizeof c->thread, c);
    return true;
}

int detached_calls_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_CALL, &saved__call__descriptor, take, fs);
    return 0;
}

static void forget(struct fs *fs, struct detached_call *c)
{
    HASH_DEL(fs->detached_calls, c);
    if (c->removed != NULL)
        inode_unref(&fs->inodes, c->removed);
    buf_deinit(&c->reply);
    free(c->name);
    free(c);
}

void detached_calls_free(struct fs *fs)
{
    while (fs->detached_calls != NULL)
        forget(fs, fs->detached_calls);
}

static struct detached_call *find_running(const struct fs *fs, uint64_t unique)
{
    struct detached_call *c = fs->detached_calls;
    while (c != NULL && (c->unique != unique || c->reply.size > 0))
        c = c->hh.next;
    return c;
}

bool detached_call_needs(const struct fs *fs, uint64_t unique)
{
    return find_running(fs, unique) != NULL;
}

static void reply(struct fs *fs, uint64_t unique, int error, void *body, size_t size)
{
    struct fuse_out_header head = {(uint32_t)(sizeof head + size), -error, unique};
    struct iovec parts[] = {{&head, sizeof head}, {body, size}};
    (void)inflight_reply(fs->inflight, parts, size > 0 ? 2 : 1); /* Fails only after unmount. */
}

/* Give the kept reply to the repeated request, unless it grants a lease that has ended. */
static void complete(struct fs *fs, struct detached_call *c)
{
    struct {
        struct fuse_out_header head;
        struct fuse_entry_out entry;
    } kept = {.head.error = -ETIMEDOUT};
    if (c->reply.size > 0)
        memcpy(&kept, c->reply.data, c->reply.size < sizeof kept ? c->reply.size : sizeof kept);
    uint64_t node = kept.entry.nodeid;
    struct reply_grant grant = {.lease = (node & INODE_HOLD_BIT) != 0 ? node ^ INODE_HOLD_BIT : 0};
    int error = kept.head.error != 0 ? -kept.head.error : reply_replay_error(fs, &grant);
    if (error != 0) {
        reply_replay_undo(fs, &grant);
        reply(fs, c->retry, error, NULL, 0);
    } else {
        reply(fs, c->retry, 0, c->reply.data + sizeof kept.head, c->reply.size - sizeof kept.head);
        fs->set_reply_grant(fs->inflight, c->retry, grant);
    }
    records_remove(fs->saved.records, &c->place);
    forget(fs, c);
}

/* Show the retry what the first lookup of the name found. */
static void reply_lookup(struct fs *fs, const struct detached_call *c, uint64_t unique)
{
    if (c->removed == NULL) {
        reply(fs, unique, ENOENT, NULL, 0);
        return;
    }
    struct fuse_entry_param entry = {.ino = c->removed->number,
                                     .attr_timeout = ATTR_LOCK_TIMEOUT_S};
    attr_inode(c->removed, &entry.attr);
    entry.attr.st_nlink = c->n_links;
    struct fuse_entry_out out = fuse_encode_entry(&entry);
    inode_looked_up(c->removed);
    reply(fs, unique, 0, &out, sizeof out);
}

static bool is_at_name(const struct detached_call *c, const struct fuse_in_header *request)
{
    size_t offset = request->opcode == FUSE_CREATE  ? sizeof(struct fuse_create_in)
                    : request->opcode == FUSE_MKDIR ? sizeof(struct fuse_mkdir_in)
                    : request->opcode == FUSE_LINK  ? sizeof(struct fuse_link_in)
                                                    : 0;
    return request->nodeid == c->directory &&
           strcmp((const char *)(request + 1) + offset, c->name) == 0;
}

bool detached_call_on_request(struct fs *fs, const struct fuse_in_header *request)
{
    struct detached_call *c;
    HASH_FIND(hh, fs->detached_calls, &request->pid, sizeof request->pid, c);
    if (c == NULL)
        return false;
    if (request->unique == c->unique) {
        /* The previous daemon may have died before it sent this reply. */
        struct fuse_out_header head = {sizeof head, -ESTALE, c->unique};
        ssize_t n = write(fs->fuse_fd, &head, sizeof head);
        (void)n; /* Fails if the kernel already has the reply. */
        c->is_replayed = true;
        return false;
    }
    bool is_lookup = request->opcode == FUSE_LOOKUP;
    if (!is_lookup && request->opcode != c->opcode)
        return false;
    if (uv_now(fs->loop) > c->until_ms || (!is_lookup && !is_at_name(c, request))) {
        records_remove(fs->saved.records, &c->place);
        forget(fs, c);
        return false;
    }
    if (is_lookup && !is_at_name(c, request))
        return false;
    if (is_lookup) {
        reply_lookup(fs, c, request->unique);
        return true;
    }
    c->retry = request->unique;
    if (c->reply.size > 0 || !c->is_replayed)
        complete(fs, c);
    return true;
}

void detached_call_on_reply(struct fs *fs, const struct iovec *parts, int n)
{
    const struct fuse_out_header *head = parts[0].iov_base;
    struct detached_call *c = find_running(fs, head->unique);
    if (c == NULL)
        return;
    for (int i = 0; i < n; i++)
        buf_add(&c->reply, parts[i].iov_base, parts[i].iov_len);
    if (c->retry != 0)
        complete(fs, c);
}
