#include "fs/detach/detach.h"

#include "fs/core/path.h"
#include "fs/detach/message.h"
#include "fs/detach/second_walk.h"
#include "fs/recovery/inflight.h"

#include <errno.h>

#define CHECK_THREAD_MS 250u /* Interval between checks that a FINISHED call's thread is alive. */

/* ---- Detaching ---- */

/* Return whether the kernel retries this thread's calls.  Kernel threads such as nfsd call the file
 * system directly, and an unknown caller may be one. */
static bool is_retried_by_kernel(struct fs *fs, uint32_t thread)
{
    return calls_may_detach(fs) && thread_is_of_program(fs->processes, thread);
}

/* Return whether a call is queued for this name.  A queued call cannot be queued again, so the name
 * must have no detached call when it returns. */
static bool has_queue(const struct fs *fs, const struct name_call *running)
{
    const struct name_call *c;
    LIST_FOREACH(c, &fs->calls.named, link)
    {
        if (c->queued_in == running->directory->number &&
            (c->name[0] == '\0' || strcmp(c->name, running->name) == 0))
            return true;
    }
    return false;
}

/* Detach an ATTACHED call, or else stop tracking it. */
static void detach(struct fs *fs, struct name_call *c)
{
    if (has_queue(fs, c) || !is_retried_by_kernel(fs, c->thread)) {
        call_remove(fs, c);
        return;
    }
    call_set_state(fs, c, CALL_DETACHED);
    call_set_returning(c, true);
    inflight_settle(fs->inflight); /* A restarted daemon must recognize the retry. */
    message_force_retry(fs, c->unique, c->directory->number);
}

void detach_consider(struct detach *d, uint64_t unique)
{
    struct fs *fs = d->fs;
    struct name_call *c = call_of_request(fs, unique);
    client_gather(fs->client, 0);
    if (c != NULL && c->state == CALL_ATTACHED && c->directory->contended_ms != 0 &&
        uv_now(fs->loop) - c->directory->contended_ms < DETACH_CONTENDED_MS)
        detach(fs, c);
}

/* ---- Timeouts ---- */

static bool is_overdue(struct fs *fs, struct name_call *c, uint64_t now)
{
    /* A late retry can repeat an acquire or a failed operation, but no other success. */
    bool is_repeatable = c->token != 0 || message_stored_error(&c->reply) != 0;
    if (now - c->since_ms >=
        (c->is_returning && is_repeatable ? DETACH_RETURN_MS : DETACH_COLLECT_MS))
        return true;
    if (now - c->checked_ms < CHECK_THREAD_MS)
        return false;
    c->checked_ms = now;
    return thread_has_exited(fs->processes, c->thread);
}

static void on_tick(uv_timer_t *timer)
{
    struct detach *d = timer->data;
    struct fs *fs = d->fs;
    uint64_t now = uv_now(fs->loop);
    struct name_call *c, *next;
    if (fs->calls.n_named == 0)
        (void)uv_timer_stop(timer); /* Never fails. */
    if (d->is_replaying)
        return;
    LIST_FOREACH_SAFE(c, &fs->calls.named, link, next)
    {
        if (c->held != 0)
            d->has_news = true;
        else if (c->state == CALL_ATTACHED && now - c->since_ms >= DETACH_SLOW_MS)
            detach(fs, c);
        else if (c->state == CALL_FINISHED && is_overdue(fs, c, now))
            second_walk_abandon(d, c);
        else if (c->state == CALL_RETRIED && now - c->since_ms >= DETACH_RETURN_MS)
            call_reset(fs, c);
    }
}

/* The timer is not restarted for each call, which would cost more than the idle ticks. */
static void start_timer(struct detach *d)
{
    if (!uv_is_active((uv_handle_t *)&d->timer))
        (void)uv_timer_start(&d->timer, on_tick, DETACH_SLOW_MS, DETACH_SLOW_MS);
}

/* ---- Requests ---- */

/* Return the inode that the thread's LOOKUP has just found for `name`, or NULL if it is unknown. */
static struct inode *
just_found(struct fs *fs, const struct inode *directory, uint32_t thread, const char *name)
{
    struct inode *inode =
        directory->found_by == thread ? inode_get(&fs->inodes, directory->found) : NULL;
    return inode != NULL && strcmp(path_name(inode->path), name) == 0 ? inode : NULL;
}

/* Queue the request's call if a detached call blocks `name` in the directory `blocked`. */
static bool queue_behind(struct detach *d,
                         const struct fuse_in_header *request,
                         struct inode *directory,
                         uint64_t blocked,
                         const char *name)
{
    struct fs *fs = d->fs;
    if (!calls_block(fs, blocked, name) || !is_retried_by_kernel(fs, request->pid))
        return false;
    struct name_call *c = call_add(fs, request->pid);
    call_set_name(fs, c, 0, directory, name);
    c->queued_in = blocked;
    call_set_state(fs, c, CALL_RETRIED);
    call_set_returning(c, true);
    message_invalidate(fs, directory->number);
    message_reply_error(fs, request->unique, ESTALE);
    start_timer(d);
    return true;
}

/* Return how long the command of a new call in `directory` may wait for other commands. */
static uint64_t gather_ms(const struct fs *fs, const struct inode *directory)
{
    const struct name_call *c;
    unsigned n = 0;
    LIST_FOREACH(c, &fs->calls.named, link)
    {
        if (c->directory == directory && ++n == DETACH_GATHER_MS_MAX * DETACH_CALLS_PER_MS)
            break;
    }
    return n >= DETACH_CROWD ? n / DETACH_CALLS_PER_MS : 0;
}

/* Queue or track the first attempt of a call that changes `name`.  Return: true if it is queued. */
static bool begin_call(struct detach *d, const struct fuse_in_header *request, const char *name)
{
    struct fs *fs = d->fs;
    struct inode *directory = inode_get(&fs->inodes, request->nodeid), *subject = NULL;
    if (directory == NULL || fs->calls.n_named >= DETACH_CALLS_MAX)
        return false;
    uint32_t opcode = request->opcode;
    uint64_t new_directory = 0;
    const char *new_name = message_new_name(request, &new_directory);
    bool has_subject = opcode == FUSE_UNLINK || opcode == FUSE_RMDIR || opcode == FUSE_LINK;
    if (opcode == FUSE_LINK)
        subject = inode_get(&fs->inodes, ((const struct fuse_link_in *)(request + 1))->oldnodeid);
    else if (has_subject)
        subject = just_found(fs, directory, request->pid, name);

    /* The kernel fails a retry in a directory that has been removed on this host. */
    if (queue_behind(d, request, directory, directory->number, name) ||
        (new_name != NULL && queue_behind(d, request, directory, new_directory, new_name)) ||
        (opcode == FUSE_RMDIR && subject != NULL &&
         queue_behind(d, request, directory, subject->number, "")))
        return true;
    if (new_name != NULL || (has_subject && subject == NULL))
        return false;
    client_gather(fs->client, gather_ms(fs, directory)); /* Until detach_consider(). */
    struct name_call *c = call_add(fs, request->pid);
    call_set_name(fs, c, request->unique, directory, name);
    c->opcode = opcode;
    c->is_exclusive = message_is_exclusive(request);
    if (subject != NULL)
        call_set_subject(c, subject, subject->n_links);
    start_timer(d);
    return false;
}

/* Handle an INTERRUPT.  Return: true if it needs no dispatch. */
static bool intercept_interrupt(struct detach *d, struct fuse_interrupt_in *interrupt)
{
    struct name_call *c;
    LIST_FOREACH(c, &d->fs->calls.named, link)
    {
        if (c->held != interrupt->unique)
            continue;
        if (c->state == CALL_DETACHED) {
            interrupt->unique = c->unique;
            return false;
        }
        if (c->state == CALL_RETRIED)
            second_walk_leave_queue(d, c);
        return true; /* A FINISHED call gets its reply before the loop blocks. */
    }
    return false;
}

bool detach_intercept(struct detach *d, struct fuse_in_header *request)
{
    struct fs *fs = d->fs;
    if (request->opcode == FUSE_INTERRUPT)
        return intercept_interrupt(d, (struct fuse_interrupt_in *)(request + 1));
    struct name_call *c = call_of_thread(fs, request->pid);
    if (c != NULL && c->unique == request->unique) {
        c->is_replayed = true;
        return false;
    }
    if (c != NULL && c->state != CALL_ATTACHED && second_walk_serve(d, c, request))
        return true;
    const char *name = message_changed_name(request);
    if (name == NULL || request->pid == 0)
        return false;
    if (c != NULL && c->state == CALL_RETRIED && c->held == 0)
        call_remove(fs, c); /* This attempt is the last, so the thread's next one is a new call. */
    else if (c == NULL && !d->is_replaying) /* A replayed request may be a last attempt too. */
        return begin_call(d, request, name);
    return false;
}

/* ---- Replies ---- */

void detach_on_reply(struct detach *d, const struct iovec *parts, int n)
{
    struct fs *fs = d->fs;
    const struct fuse_out_header *head = parts[0].iov_base;
    struct name_call *c = call_of_request(fs, head->unique);
    if (c == NULL)
        return;
    if (c->state == CALL_DETACHED) {
        for (int i = 0; i < n; i++)
            buf_add(&c->reply, parts[i].iov_base, parts[i].iov_len);
        call_set_state(fs, c, CALL_FINISHED);
        d->has_news = true;
    } else if (head->error == -ESTALE) {
        call_reset(fs, c);
    } else {
        call_remove(fs, c);
    }
}

void detach_flush(struct detach *d)
{
    struct name_call *c, *next;
    while (d->has_news) {
        d->has_news = false;
        LIST_FOREACH_SAFE(c, &d->fs->calls.named, link, next)
        {
            second_walk_resume(d, c);
        }
    }
}

/* ---- Lifecycle ---- */

void detach_init(struct detach *d, struct fs *fs)
{
    *d = (struct detach){.fs = fs};
    (void)uv_timer_init(fs->loop, &d->timer); /* Never fails. */
    d->timer.data = d;
}

void detach_replay_begin(struct detach *d)
{
    struct name_call *c;
    d->is_replaying = true;
    LIST_FOREACH(c, &d->fs->calls.named, link)
    {
        if (c->state != CALL_DETACHED)
            continue;
        /* The previous daemon may have died between saving the call and sending ESTALE. */
        call_set_returning(c, true);
        message_force_retry(d->fs, c->unique, c->directory->number);
    }
}

void detach_replay_end(struct detach *d)
{
    struct name_call *c;
    d->is_replaying = false;
    LIST_FOREACH(c, &d->fs->calls.named, link)
    {
        if (c->state != CALL_DETACHED || c->is_replayed)
            continue;
        /* The request was dropped because it repeatedly crashed the daemon. */
        struct fuse_out_header head = {.len = sizeof head, .error = -EIO, .unique = c->unique};
        detach_on_reply(d, &(struct iovec){&head, sizeof head}, 1);
    }
    start_timer(d);
}

void detach_close(struct detach *d)
{
    uv_close((uv_handle_t *)&d->timer, NULL);
}
