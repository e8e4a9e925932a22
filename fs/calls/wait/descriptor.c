/* Reads, writes and the explicit release of a descriptor from a wait directory.
 *
 * sendfile(2), splice(2) and asynchronous reads end at the size that the kernel has cached, without a
 * request.  That size must therefore lie beyond the token.  As in sysfs, a name shows the size of a
 * page, and the mount raises it again after O_TRUNC, or when writes have moved the token past it. */
#include "fs/calls/wait/internal.h"

#include "fs/calls/command/write_lines.h"
#include "fs/calls/ops/ops.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/request.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>

#define TOKEN_BYTES    24u
#define NAME_BYTES     4096u
#define NAME_BYTES_MAX (256u << 20) /* Runtimes allocate a buffer of the file's size. */

/* A write or an unlock.  It changes the handle only with its reply, so that a restarted daemon can
 * replay it. */
struct wait_call {
    fuse_req_t req;
    struct handle *handle; /* Holds a reference. */
    fuse_ino_t ino;
    struct open_line line; /* The handle's line after the call. */
    size_t size;           /* 0 for flock(2). */
    uint64_t end;          /* The offset after the write. */
};

/* ---- The size ---- */

/* The size is even, because the kernel would serve a page from its cache whose only byte is stored. */
static uint64_t size_for(uint64_t token_start)
{
    return MIN(MAX(roundup(token_start + TOKEN_BYTES, 2), NAME_BYTES), NAME_BYTES_MAX);
}

uint64_t wait_name_size(const struct fs *fs, fuse_ino_t ino)
{
    const struct wait_node *node = wait_node_find(fs, ino);
    const struct handle *h = node != NULL ? handle_find(fs, node->farthest_handle) : NULL;
    return size_for(h != NULL ? h->report_start : 0);
}

static void move_token(struct handle *h, fuse_ino_t ino, uint64_t start)
{
    struct wait_node *node = wait_node_use(h->fs, ino);
    if (node != NULL && size_for(start) > wait_name_size(h->fs, ino))
        node->farthest_handle = h->number;
    h->report_start = start;
    handle_changed(h);
}

/* The kernel applies O_TRUNC after the reply to OPEN, so only a later request can undo it. */
static void undo_truncation(struct handle *h, fuse_ino_t ino, void (*done)(void *arg), void *arg)
{
    if (!h->wait.keeps_size)
        kernel_cache_raise_size(h->fs, ino, wait_name_size(h->fs, ino), 0, done, arg);
    else if (done != NULL)
        done(arg);
    h->wait.keeps_size = true;
}

/* ---- Reading ---- */

/* Return the descriptor's lock, or NULL if it is lost or the cluster may have released it. */
static const struct lock_owner *lock_of(const struct handle *h)
{
    const struct lock_owner *l = handle_lost(h) ? NULL : lock_owner_of_handle(h);
    return l != NULL && !flock_is_unlocking(l) ? l : NULL;
}

void wait_descriptor_read(
    fuse_req_t req, fuse_ino_t ino, struct handle *h, size_t size, uint64_t off)
{
    const struct lock_owner *l = lock_of(h);
    char text[TOKEN_BYTES];
    if (l == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    if (h->report_start == 0 && off >= NAME_BYTES) /* The mode "a+" starts at the end. */
        move_token(h, ino, off);
    size_t n = (size_t)snprintf(text, sizeof text, "%" PRIu64 "\n", l->token);
    size_t start = (size_t)MIN(off >= h->report_start ? off - h->report_start : off, n);
    if (size >= n - start && h->reading != POLL_READING_DONE) {
        h->reading = POLL_READING_DONE;
        handle_changed(h);
    }
    (void)fs_reply_buf(req, text + start, MIN(size, n - start));
}

bool wait_descriptor_holds(const struct handle *h)
{
    return lock_of(h) != NULL;
}

/* ---- Writing and releasing ---- */

static struct wait_call *call_new(fuse_req_t req, fuse_ino_t ino, struct handle *h)
{
    struct wait_call *c = xmalloc(sizeof *c);
    *c = (struct wait_call){.req = req, .handle = h, .ino = ino};
    (void)request_id_keep(req);
    handle_ref(h);
    return c;
}

static int call_finish(struct wait_call *c, int error)
{
    struct handle *h = c->handle;
    bool has_written = error == 0 && c->size > 0;
    open_line_deinit(&h->line);
    h->line = has_written ? c->line : (struct open_line){0};
    handle_changed(h);
    if (has_written)
        move_token(h, c->ino, c->end);
    else
        open_line_deinit(&c->line);
    int r = has_written ? fs_reply_write(c->req, c->size) : fs_reply_err(c->req, error);
    handle_unref(h->fs, h);
    free(c);
    return r;
}

static int on_unlocked(fuse_req_t req, int error, void *arg)
{
    struct wait_call *c = arg;
    (void)req;
    return call_finish(c, error);
}

static void unlock(struct wait_call *c)
{
    struct handle *h = c->handle;
    undo_truncation(h, c->ino, NULL, NULL);
    request_id_redirect(c->req, (struct reply_redirect){on_unlocked, c});
    ops_flock(c->req, h->inode->number, &(struct fuse_file_info){.fh = h->number}, LOCK_UN);
    poll_wake(h);
}

void wait_descriptor_unlock(fuse_req_t req, fuse_ino_t ino, struct handle *h)
{
    unlock(call_new(req, ino, h));
}

static void on_size_raised(void *arg)
{
    struct wait_call *c = arg;
    (void)call_finish(c, wait_descriptor_holds(c->handle) ? 0 : ESTALE);
}

static bool may_become(const struct open_line *line, const char *command)
{
    return line->state != LINE_WAITING || line->text.size == 0 ||
           strncasecmp((const char *)line->text.data, command, line->text.size) == 0;
}

/* Return true if a write has only the lines `renew` and then `release`.  The last may be incomplete. */
static bool is_valid(const struct write_plan *plan)
{
    for (size_t i = 0; i < plan->n_steps; i++) {
        const struct written_command *c = &plan->steps[i];
        bool is_last_release = c->verb == COMMAND_RELEASE && i + 1 == plan->n_steps;
        if ((c->verb != COMMAND_RENEW && !is_last_release) || c->ttl_ms != 0 || c->token != 0)
            return false;
    }
    if (plan->error != 0 || plan->ends_in_note)
        return false;
    return may_become(&plan->next, "renew\r") || may_become(&plan->next, "release\r");
}

void wait_descriptor_write(
    fuse_req_t req, fuse_ino_t ino, struct handle *h, struct bytes data, uint64_t off)
{
    struct wait_call *c = call_new(req, ino, h);
    struct write_plan plan;
    write_plan_of_write(&h->line, data, (struct write_context){.is_for_lease = true}, &plan);
    bool is_accepted = is_valid(&plan), holds = wait_descriptor_holds(h);
    bool needs_lock = !is_accepted || plan.renews || !may_become(&plan.next, "release\r");
    c->line = plan.next;
    c->size = data.size;
    c->end = off + data.size;
    plan.next = (struct open_line){0};
    if (needs_lock && !holds) {
        (void)call_finish(c, ESTALE);
    } else if (!is_accepted) {
        LOG_WARN_LIMITED("write refused: a descriptor from a wait directory accepts only `renew` "
                         "and `release`; write data to another file",
                         "path=%s pid=%d", log_quote(bytes_str(h->inode->path)),
                         fuse_req_ctx(req)->pid);
        (void)call_finish(c, EINVAL);
    } else if (plan.n_steps > 0 && plan.steps[plan.n_steps - 1].verb == COMMAND_RELEASE) {
        unlock(c);
    } else if (holds && (size_for(c->end) > NAME_BYTES || !h->wait.keeps_size)) {
        h->wait.keeps_size = true;
        kernel_cache_raise_size(h->fs, ino, size_for(c->end), 0, on_size_raised, c);
    } else {
        (void)call_finish(c, handle_lost(h) ? ESTALE : 0);
    }
    write_plan_deinit(&plan);
}

static void on_flushed(void *arg)
{
    (void)fs_reply_err(arg, 0);
}

/* To the kernel this is another file than DIR/NAME, so the caller keeps its fcntl locks on that. */
void wait_descriptor_flush(fuse_req_t req, fuse_ino_t ino, struct handle *h)
{
    (void)job_signal_on_flush(h, (uint32_t)fuse_req_ctx(req)->pid);
    (void)request_id_keep(req);
    undo_truncation(h, ino, on_flushed, req);
}
