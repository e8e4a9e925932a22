#include "fs/calls/ops/write.h"

#include "fs/calls/command/lease_reinstate.h"
#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/command/small_file_ops.h"
#include "fs/calls/command/write_draft.h"
#include "fs/calls/command/write_lines.h"
#include "fs/calls/ops/ops.h"
#include "fs/host/sys/open_files.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/report/control/control.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

/* The saved progress of a write of file contents whose data is already in the descriptor's line. */
#define LINE_TAKEN (WRITE_STEPS_MAX + 1)

/* A WRITE, FSYNC or FLUSH that runs the steps of a plan in order.  The descriptor's line changes only
 * with the reply, so a restarted daemon arrives at the same plan. */
struct write_call {
    struct fuse_request request; /* Must be first.  Each step takes it over. */
    struct handle *handle;       /* Holds a reference. */
    struct write_plan plan;
    size_t n_done;
    size_t size;          /* Of a WRITE; otherwise 0. */
    uint64_t offset;      /* Of a WRITE. */
    bool skips_notes;     /* The lease is gone, which the error of a command reports better. */
    struct buf data;      /* Of a WRITE. */
    bool may_be_contents; /* The data is a note only because a lease has the descriptor's name. */
    bool is_append;
};

static struct write_call *call_new(fuse_req_t req, struct handle *h)
{
    struct write_call *w = xcalloc(1, sizeof *w);
    w->handle = h;
    handle_ref(h);
    w->n_done = request_progress(h->fs);
    fuse_request_init(&w->request, req, NULL);
    return w;
}

static void call_free(struct write_call *w)
{
    write_plan_deinit(&w->plan);
    buf_deinit(&w->data);
    handle_unref(w->request.fs, w->handle);
    free(w);
}

static void take_line(struct handle *h, struct write_plan *plan)
{
    open_line_deinit(&h->line);
    h->line = plan->next;
    plan->next = (struct open_line){0};
    handle_changed(h);
}

static struct lease *lease_of(const struct handle *h)
{
    struct target target = target_of_inode(h->inode);
    return handle_lease(h) != NULL ? h->lease : target_lease(h->fs, &target);
}

/* An errno cannot give the correct form.  The text itself is not logged, because a note may be private. */
static void log_refusal(const struct handle *h, const struct fuse_request *r, int error)
{
#define LOG_REFUSAL(why)                                                                           \
    LOG_WARN_LIMITED("write refused: " why, "path=%s pid=%d",                                      \
                     log_quote(bytes_str(h->inode->path)), r->caller.pid)
    if (error == EINVAL)
        LOG_REFUSAL(
            "invalid command; write `renew`, `renew 90s` (10ms to 30d), `keep` or `release` in "
            "UTF-8, optionally with the token, and start a note with another word");
    else if (error == EPERM || error == EACCES)
        LOG_REFUSAL("the caller does not own the lease, or the token is wrong; a bare number is a "
                    "token, so give a duration its unit, as in `renew 90s`");
    else if (error == EFBIG)
        LOG_REFUSAL(
            "the text is too long; keep a note within 256 bytes, and a write within 1024 lines; "
            "a file can have 16 KiB");
    else if (error == ESTALE || error == ENOENT)
        LOG_REFUSAL("the lock is no longer held; stop the work, and acquire the lock again");
#undef LOG_REFUSAL
}

/* A holder that writes to its expired lease has not planned the expiry. */
static void count_missed_lease(const struct handle *h, const struct fuse_request *r)
{
    struct target target = target_of_inode(h->inode);
    const struct lease *former = h->lease != NULL ? h->lease : lease_change_find_former(r, &target);
    if (former != NULL && former->is_presumed_planned)
        control_real_loss(r->fs, former->uid, LOSS_EXPIRED);
}

/* Reply to `r`, which has the call's FUSE request, and free the call. */
static void finish(struct write_call *w, struct fuse_request *r, int error)
{
    struct handle *h = w->handle;
    if (!fuse_request_waiting(r))
        error = EINTR;
    log_refusal(h, r, error);
    if (error == ESTALE)
        count_missed_lease(h, r);
    /* The caller may repeat a write after these errors.  A shell ignores those of close(2). */
    bool keeps_line = error == EINTR || error == ETIMEDOUT || error == EBUSY || w->size == 0;
    if (error == 0)
        take_line(h, &w->plan);
    else if (!keeps_line)
        handle_discard_line(h);
    if (error == 0 && w->size > 0) {
        struct lease *lease = lease_of(h);
        if (draft_is_kept(lease) && (lease == h->lease || fuse_request_owns(r, lease)))
            draft_write(lease, bytes_of(w->data.data, w->size), w->offset, w->is_append);
        h->report_start = w->offset + w->size;
        (void)fs_reply_write(fuse_request_take(r), w->size);
    }
    fuse_request_reply_errno(r, error);
    call_free(w);
}

/* Return true if the descriptor must not reach the lease that is at its name now. */
static bool is_stale(const struct handle *h, const struct written_command *command)
{
    const struct lease *lease = lease_of(h);
    /* A descriptor of one lease reaches a later one only with that lease's token, or by locking it. */
    bool is_replaced = lease != NULL && inode_is_lease(h->inode) && lease->token != h->inode->id &&
                       !handle_owns(h, lease->token, bytes_str(""));
    bool has_lost_lock = h->lease == NULL && lease_lock_is_lost(h);
    if (h->lost || (command->token == 0 && (is_replaced || has_lost_lock)))
        return true;
    return command->verb == COMMAND_NOTE && handle_lost(h);
}

static const struct lease *former_lease(const struct write_call *w)
{
    const struct handle *h = w->handle;
    struct target target = target_of_inode(h->inode);
    if (lease_of(h) != NULL)
        return NULL;
    return h->lease != NULL ? h->lease : lease_change_find_former(&w->request, &target);
}

/* Return true if the caller's ended lease, which may be NULL, has no file in its place. */
static bool is_at_free_name(const struct handle *h, const struct lease *former)
{
    return former != NULL && !former->left && h->inode->file_id == 0;
}

/* Return true if text is meant for `former`, and not for a later lease or lock at its name. */
static bool
is_late_note(const struct handle *h, const struct fuse_request *r, const struct lease *former)
{
    struct target target = target_of_inode(h->inode);
    struct lineage caller;
    if (!former->lost || former->use != LEASE_PINNED || lock_owner_of_handle(h) != NULL ||
        (inode_is_lease(h->inode) ? h->inode->id != former->token : !h->is_creator))
        return false;
    fuse_request_lineage(r, &caller);
    return lock_owner_find_authorized(h->fs, &target, r->caller.uid, &caller) == NULL;
}

/* Store the data of a write that has no command in a small file. */
static void write_contents(struct write_call *w, struct fuse_request *r, const struct lease *former)
{
    struct handle *h = w->handle;
    struct bytes data = bytes_of(w->data.data, w->size);
    /* Neither a late note nor the first bytes of a renewal may leave a file, which would block O_EXCL. */
    bool may_be_command = w->plan.n_steps == 0 && w->plan.next.state == LINE_WAITING;
    bool is_late = is_at_free_name(h, former) && (may_be_command || is_late_note(h, r, former));
    if (is_late)
        referent_apply(h, ON_USE);
    h->report_start = 0;
    h->has_contents = true; /* A report from before the write must not be read after it. */
    handle_changed(h);
    /* For a descriptor of the name, only the cluster knows whether that name is still free. */
    if ((is_late && (may_be_command || inode_is_lease(h->inode))) || handle_lost(h)) {
        finish(w, r, file_change_lost_errno(h->fs));
        return;
    }
    /* A former holder's line may yet turn out to be a command.  In a line of text, the next word
     * must not be taken for one. */
    bool keeps_line = former != NULL ? w->plan.error == 0 : w->plan.ends_in_note;
    if (w->n_done != LINE_TAKEN && keeps_line) {
        take_line(h, &w->plan);
        request_progress_set(h->fs, r->unique, LINE_TAKEN);
    } else if (w->n_done != LINE_TAKEN) {
        handle_discard_line(h);
    }
    small_file_ops_write(fuse_request_hand_over(r), h, data, (off_t)w->offset, w->is_append,
                         is_late);
    call_free(w);
}

static void run_next(struct write_call *w, struct fuse_request *r);

static void on_step_done(struct lease_change *a, int error)
{
    struct write_call *w = (struct write_call *)(uintptr_t)a->context;
    struct handle *h = w->handle;
    bool found_no_lease = error == ENOENT && w->n_done == 0 && a->token == 0;
    /* The lease has left the name before any command was sent, so the data belongs in a file. */
    bool is_free = found_no_lease && lease_of(h) == NULL && referent_is(h, REFERENT_NAME) &&
                   fuse_request_waiting(&a->request);
    w->n_done++;
    if (is_free && w->may_be_contents)
        write_contents(w, &a->request, former_lease(w));
    else if (error != 0)
        finish(w, &a->request, error);
    else
        run_next(w, &a->request);
}

static void run_next(struct write_call *w, struct fuse_request *r)
{
    struct handle *h = w->handle;
    while (w->skips_notes && w->n_done < w->plan.n_steps &&
           w->plan.steps[w->n_done].verb == COMMAND_NOTE)
        w->n_done++;
    if (w->n_done >= w->plan.n_steps || !fuse_request_waiting(r)) {
        finish(w, r, 0);
        return;
    }
    struct written_command command = w->plan.steps[w->n_done];
    const struct lease *lease = lease_of(h);
    /* The program may have read its token before its lease was reinstated. */
    if (lease != NULL && lease->lock_token != 0 &&
        (command.token == lease->lock_token || command.token == lease->file_id))
        command.token = lease->token;
    if (is_stale(h, &command)) {
        finish(w, r, file_change_lost_errno(h->fs));
        return;
    }
    if (w->n_done > 0)
        request_progress_set(h->fs, r->unique, w->n_done);
    struct target target = target_of_inode(h->inode);
    lease_change_start(fuse_request_hand_over(r), &target, h, &command, (uintptr_t)w, on_step_done);
}

static void on_reinstated(struct fuse_request *r, int error)
{
    if (error != 0)
        finish((struct write_call *)r, r, error);
    else
        run_next((struct write_call *)r, r);
}

/* Run a plan of commands and notes.  @former: the caller's ended lease if it has no live one. */
static void run(struct write_call *w, const struct lease *former)
{
    struct handle *h = w->handle;
    const struct write_plan *plan = &w->plan;
    int error = plan->n_steps > WRITE_STEPS_MAX ? EFBIG : plan->error;
    struct lock_owner *l =
        former != NULL && plan->renews ? lease_reinstate_find(&w->request, h) : NULL;
    bool has_no_step = error != 0 || (plan->n_steps == 0 && plan->next.state == LINE_WAITING);
    referent_apply(h, ON_USE); /* `echo renew >LOCK` must not store an empty file on close. */
    handle_changed(h);
    w->skips_notes = former != NULL && l == NULL && plan->renews;
    if (has_no_step && (error != 0 ? is_stale(h, &(struct written_command){0}) : handle_lost(h)))
        finish(w, &w->request, file_change_lost_errno(h->fs));
    else if (error != 0)
        finish(w, &w->request, error);
    else if (l != NULL)
        lease_reinstate(&w->request, l, h->line.state != LINE_NONE ? &h->line.note : NULL,
                        on_reinstated);
    else
        run_next(w, &w->request);
}

/* Return true if the descriptor refers to a lease that the caller does not own. */
static bool is_others_lease(const struct write_call *w)
{
    const struct handle *h = w->handle;
    const struct lease *lease = lease_of(h);
    if (!referent_is(h, REFERENT_OTHER_LEASE) ||
        (lease != NULL && fuse_request_owns(&w->request, lease)))
        return false;
    struct target target = target_of_inode(h->inode);
    return (lease != NULL || !h->inode->is_local) &&
           lease_change_find_former(&w->request, &target) == NULL;
}

enum write_meaning {
    WRITE_FOR_LEASE, /* Commands and notes. */
    WRITE_CONTENTS,
    WRITE_CONTENTS_IF_FILE, /* The name had no file, but another mount may have stored one. */
};

static enum write_meaning meaning_of(const struct write_call *w, const struct lease *former)
{
    const struct handle *h = w->handle;
    const struct write_plan *plan = &w->plan;
    if (w->n_done == LINE_TAKEN)
        return WRITE_CONTENTS;
    if (lease_of(h) != NULL || tree_lock_is_at(h->inode->path))
        return WRITE_FOR_LEASE;
    if (!plan->starts_with_command && !plan->renews)
        return WRITE_CONTENTS;
    /* The mount may not remember the lease, and a late renewal must not succeed as text. */
    bool has_token =
        plan->starts_with_command && plan->n_steps > 0 && plan->steps[0].token >= COMMAND_TOKEN_MIN;
    if (former != NULL || has_token)
        return WRITE_FOR_LEASE;
    /* A holder checks its lock with `renew`, and that must not leave a file. */
    if (h->inode->file_id == 0 && handle_caller_holds(h, &w->request)) {
        bool is_check = plan->starts_with_command && plan->renews && plan->error == 0;
        return is_check ? WRITE_FOR_LEASE : WRITE_CONTENTS;
    }
    if (inode_is_lease(h->inode))
        return WRITE_FOR_LEASE;
    if (h->inode->file_id != 0 || !plan->starts_with_command ||
        client_claimable_of_call(h->fs->client, w->request.unique, LOCK_OP_WRITE) != 0)
        return WRITE_CONTENTS;
    /* A replayed command must claim its result before the first response. */
    return h->fs->pending_commands != NULL ? WRITE_FOR_LEASE : WRITE_CONTENTS_IF_FILE;
}

static void on_name_shown(void *arg, const struct client_reply *reply)
{
    struct write_call *w = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL || !fuse_request_waiting(&w->request)) {
        referent_apply(w->handle, ON_USE); /* A failed `echo renew` must leave no file either. */
        finish(w, &w->request, error);
    } else if (node->file != NULL && node->file->hold_token == 0) {
        write_contents(w, &w->request, NULL);
    } else {
        run(w, former_lease(w));
    }
}

/* Return true if the data belongs in the file of the caller's lease (fs/calls/command/lease_text.h). */
static bool is_text_of_lease(const struct write_call *w, const struct lease *lease)
{
    const struct handle *h = w->handle;
    const struct write_plan *plan = &w->plan;
    if (!lease_text_is_possible(lease) || h->inode->kind != INODE_HOLD ||
        h->inode->id != lease->token || plan->renews)
        return false;
    bool is_too_long = plan->error == EFBIG;
    bool has_command = plan->starts_with_command;
    for (size_t i = 0; i < plan->n_steps; i++)
        has_command |= plan->steps[i].verb != COMMAND_NOTE;
    if (!is_too_long && (has_command || plan->error != 0 || !lease->stores_text))
        return false;
    return lease == h->lease || fuse_request_owns(&w->request, lease);
}

static void on_text_written(struct fuse_request *r, int error, void *arg)
{
    finish(arg, r, error);
}

static void write_text_of_lease(struct write_call *w, struct lease *lease)
{
    /* A line may yet turn out to be a command, unless it is too long. */
    if (w->plan.error != 0) {
        w->plan.next.text.size = 0;
        w->plan.next.state = LINE_ENDED;
    }
    handle_changed(w->handle);
    lease_text_write(fuse_request_hand_over(&w->request), w->handle, lease, buf_bytes(&w->data),
                     w->is_append ? -1 : (int64_t)w->offset, on_text_written, w);
}

void ops_write(fuse_req_t req,
               fuse_ino_t ino,
               const char *data,
               size_t size,
               off_t off,
               struct fuse_file_info *fi)
{
    struct handle *h = handle_of(req, fi);
    struct fs *fs = fuse_request_fs(req);
    bool is_append = (fi->flags & O_APPEND) != 0;
    (void)ino;
    if (h == NULL)
        return;
    /* A note that the previous daemon has sent must not be repeated as the contents of a file. */
    bool was_note =
        client_claimable_of_call(fs->client, fs->fuse.current.unique, LOCK_OP_NOTE) != 0;
    if (referent_is_removed(h) || (was_note && lease_of(h) == NULL)) {
        (void)fs_reply_err(req, file_change_lost_errno(fs));
        return;
    }
    if (handle_is_plain(h) && !was_note) {
        small_file_ops_write(req, h, bytes_of(data, size), off, is_append, false);
        return;
    }
    struct write_call *w = call_new(req, h);
    const struct lease *former = former_lease(w);
    struct write_context context = {.is_for_lease = lease_of(h) != NULL ||
                                                    inode_is_lease(h->inode) ||
                                                    is_at_free_name(h, former),
                                    .follows_seek = (uint64_t)off != h->line.end && !is_append,
                                    .is_acquirer = handle_lease(h) != NULL,
                                    .needs_token = h->line.text.size > 0 && is_others_lease(w)};
    w->size = size;
    w->offset = (uint64_t)off;
    h->line_writer = fi->lock_owner;
    write_plan_of_write(&h->line, bytes_of(data, size), context, &w->plan);
    w->plan.next.end = w->offset + size;
    if (w->plan.next.state == LINE_WAITING) /* Caches the caller for write_on_flush(). */
        fuse_request_lineage(&w->request, &(struct lineage){0});
    w->is_append = is_append;
    buf_add(&w->data, data, size);
    bool is_plain_text =
        !w->plan.starts_with_command && !w->plan.renews && h->line.state == LINE_NONE;
    w->may_be_contents = lease_of(h) != NULL && !inode_is_lease(h->inode) && is_plain_text &&
                         !tree_lock_is_at(h->inode->path);
    if (!was_note && w->n_done == 0 && is_text_of_lease(w, lease_of(h))) {
        write_text_of_lease(w, lease_of(h));
        return;
    }
    switch (meaning_of(w, former)) {
    case WRITE_FOR_LEASE:
        run(w, former);
        break;
    case WRITE_CONTENTS:
        write_contents(w, &w->request, former);
        break;
    case WRITE_CONTENTS_IF_FILE:
        handle_changed(h);
        cluster_show(&w->request, target_of_inode(h->inode), SHOW_BRIEF, on_name_shown);
        break;
    }
}

static bool is_in_exit_or_exec(const struct fs *fs, uint32_t thread)
{
    return thread != 0 && !process_is_cached(fs->processes, thread) &&
           !open_files_has_program(thread);
}

static bool end_line(fuse_req_t req, struct handle *h, bool is_flush)
{
    struct write_plan plan;
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    if (h->line.text.size == 0)
        return false;
    write_plan_of_flush(&h->line, &plan);
    bool has_effect = plan.n_steps > 0 || plan.error != 0;
    /* Each part of a note has had its own result, so its end does not report a lost lease. */
    const struct lease *lease = lease_of(h);
    bool is_stored = lease_text_is_possible(lease) && lease->stores_text;
    bool runs = has_effect &&
                (plan.starts_with_command || (lease != NULL && !is_stored && !handle_lost(h)));
    /* A process in exec(2) cannot be identified (fs/host/sys/process.h), and ignores the result. */
    if (runs && is_flush && is_in_exit_or_exec(h->fs, thread)) {
        LOG_WARN_LIMITED(
            "ignoring an incomplete line: its writer has exited or executed a program; "
            "end commands and notes with a newline",
            "path=%s pid=%u", log_quote(bytes_str(h->inode->path)), thread);
        runs = false;
    }
    if (!runs) {
        take_line(h, &plan);
        write_plan_deinit(&plan);
        return false;
    }
    struct write_call *w = call_new(req, h);
    w->plan = plan;
    run(w, former_lease(w));
    return true;
}

bool write_on_fsync(fuse_req_t req, struct handle *h)
{
    return end_line(req, h, false);
}

bool write_on_flush(fuse_req_t req, struct handle *h, uint64_t closer)
{
    /* A child that closes its copy of the descriptor does not end its parent's line. */
    return closer == h->line_writer && end_line(req, h, true);
}
