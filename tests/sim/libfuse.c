/* Replaces libfuse and fs/state/fuse/reply.c on the daemon's side of the simulated /dev/fuse. */
#include "tests/sim/kernel.h"

#include "fs/program/recovery/inflight.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "fs/state/inode/kernel_cache.h"
#include "raftstore/base/buf.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* A request that the daemon has not answered; libfuse's type is opaque, so this is ours. */
struct fuse_req {
    LIST_ENTRY(fuse_req) link;
    struct kernel *kernel;
    uint64_t unique;
    bool wants_none;
    struct fuse_ctx ctx;
    bool interrupted;
    fuse_interrupt_func_t on_interrupt;
    void *interrupt_arg;
};

/* ---- Messages ---------------------------------------------------------------------------- */

static void process_interrupt(struct kernel *k, uint64_t unique)
{
    struct fuse_req *r;
    LIST_FOREACH(r, &k->requests, link) {
        if (r->unique == unique)
            break;
    }
    if (r == NULL)
        return;
    r->interrupted = true;
    if (r->on_interrupt != NULL)
        r->on_interrupt(r, r->interrupt_arg);
}

void libfuse_process(struct kernel *k, const struct message *m)
{
    struct message copy = *m; /* Operations may modify the message. */
    if (m->head.opcode == FUSE_INTERRUPT) {
        process_interrupt(k, m->other);
        return;
    }
    struct fuse_req *r = xcalloc(1, sizeof *r);
    r->kernel = k;
    r->unique = m->head.unique;
    r->ctx = (struct fuse_ctx){.pid = (pid_t)m->head.pid};
    LIST_INSERT_HEAD(&k->requests, r, link);
    k->fs->fuse.current.unique = k->fs->fuse.current.unclaimed = r->unique;
    message_process(&k->ops, r, &copy);
}

static void request_free(fuse_req_t r)
{
    LIST_REMOVE(r, link);
    free(r);
}

void libfuse_free(struct kernel *k)
{
    while (!LIST_EMPTY(&k->requests))
        request_free(LIST_FIRST(&k->requests));
}

/* ---- Replies ----------------------------------------------------------------------------- */

static int answer(fuse_req_t r, int error, const struct answer *a)
{
    uint64_t unique = request_id_take(r);
    assert(unique == r->unique); /* A wrong ID would complete another request. */
    struct fuse_out_header head = {.len = sizeof head, .error = -error, .unique = unique};
    struct answer flat = *a;
    struct iovec parts[3] = {{&head, sizeof head}, {&flat, sizeof flat}, {a->data, a->size}};
    int n_parts = error != 0 ? 1 : a->data == NULL ? 2 : 3;
    flat.data = NULL;
    for (int i = 1; i < n_parts; i++)
        head.len += (uint32_t)parts[i].iov_len;
    int status = outbox_add(r->kernel->fs, parts, n_parts);
    request_free(r);
    return status;
}

int fs_reply_err(fuse_req_t r, int error)
{
    struct reply_redirect redirect = request_id_take_redirect(r);
    if (redirect.reply == NULL)
        return answer(r, error, &(struct answer){0});
    kernel_note_cause(r->kernel, r->unique, error);
    return redirect.reply(r, error, redirect.arg);
}

void fuse_reply_none(fuse_req_t r)
{
    request_free(r);
}

int fs_reply_entry(fuse_req_t r, const struct fuse_entry_param *e)
{
    return answer(r, 0, &(struct answer){.entry = *e});
}

int fs_reply_create(fuse_req_t r, const struct fuse_entry_param *e, const struct fuse_file_info *fi)
{
    return answer(r, 0, &(struct answer){.entry = *e, .fi = *fi});
}

int fs_reply_open(fuse_req_t r, const struct fuse_file_info *fi)
{
    return answer(r, 0, &(struct answer){.fi = *fi});
}

int fs_reply_write(fuse_req_t r, size_t size)
{
    return answer(r, 0, &(struct answer){.size = size});
}

int fs_reply_buf(fuse_req_t r, const char *data, size_t size)
{
    return answer(r, 0, &(struct answer){.size = size, .data = (void *)(uintptr_t)data});
}

int fs_reply_attr(fuse_req_t r, const struct stat *attr, double timeout_s)
{
    (void)attr;
    (void)timeout_s;
    return answer(r, 0, &(struct answer){0});
}

int fs_reply_lock(fuse_req_t r, const struct flock *lock)
{
    return answer(r, 0, &(struct answer){.lock = *lock});
}

int fs_reply_readlink(fuse_req_t r, const char *text)
{
    (void)text;
    return answer(r, 0, &(struct answer){0});
}

int fs_reply_statfs(fuse_req_t r, const struct statvfs *s)
{
    (void)s;
    return answer(r, 0, &(struct answer){0});
}

int fs_reply_xattr(fuse_req_t r, size_t size)
{
    return answer(r, 0, &(struct answer){.size = size});
}

int fs_reply_poll(fuse_req_t r, unsigned events)
{
    (void)events;
    return answer(r, 0, &(struct answer){0});
}

/* ---- Request context --------------------------------------------------------------------- */

void *fuse_req_userdata(fuse_req_t r)
{
    return r->kernel->fs;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t r)
{
    return &r->ctx;
}

int fuse_req_getgroups(fuse_req_t r, int size, gid_t list[])
{
    (void)r;
    (void)size;
    (void)list;
    return 0;
}

void fuse_req_interrupt_func(fuse_req_t r, fuse_interrupt_func_t func, void *data)
{
    r->on_interrupt = func;
    r->interrupt_arg = data;
    if (r->interrupted && func != NULL)
        func(r, data);
}

/* ---- Stubs: simulated processes do not list directories, poll or watch ---------------------- */

size_t fuse_add_direntry(
    fuse_req_t r, char *out, size_t size, const char *name, const struct stat *st, off_t off)
{
    (void)r;
    (void)out;
    (void)size;
    (void)name;
    (void)st;
    (void)off;
    abort();
}

void fs_notify_poll(const struct fs *fs, uint64_t poll_number)
{
    (void)fs;
    if (poll_number != 0)
        abort();
}

void fuse_pollhandle_destroy(struct fuse_pollhandle *h)
{
    (void)h;
}

/* The simulated kernel has no page cache. */
void kernel_cache_raise_size(struct fs *fs,
                             uint64_t node,
                             uint64_t size,
                             uint8_t last_byte,
                             void (*done)(void *arg),
                             void *arg)
{
    (void)fs;
    (void)node;
    (void)size;
    (void)last_byte;
    if (done != NULL)
        done(arg);
}

void fs_notify_attr_changed(const struct fs *fs, fuse_ino_t ino)
{
    (void)fs;
    (void)ino;
}

/* The simulated kernel chooses the names to evict itself, like a kernel before Linux 6.18. */
int fs_notify_prune(const struct fs *, fuse_ino_t)
{
    return -EINVAL;
}

/* The simulated kernel caches no names of wait directories. */
void kernel_cache_drop_entry(struct fs *fs, uint64_t parent, const char *name)
{
    (void)fs;
    (void)parent;
    (void)name;
}
