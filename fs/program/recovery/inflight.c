#include "fs/program/recovery/inflight.h"

#include "fs/program/recovery/inflight_slots.h"
#include "fs/program/recovery/reply_replay.h"
#include "fs/program/recovery/restore.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <unistd.h>
#include <uthash.h>

#define PAGE_BYTES 4096u
#define MESSAGE_BYTES                                                                              \
    (RECORDS_LANDING_BYTES - INFLIGHT_SLOTS_BYTES) /* Exceeds libfuse's maximum request size. */
/* The age up to which ISOLATE_RECENT applies.  Includes the time to detect two stalls. */
#define RECENT_NS     (10 * NS_PER_S)
#define INTERRUPT_BIT UINT64_C(1) /* FUSE_INT_REQ_BIT, which the kernel does not export. */

/* Precedes the FUSE message in a SAVED_REQUEST record.  A daemon of another version may read it, so
 * the layout must never change. */
struct request_head {
    uint32_t n_tries;       /* Daemon crashes while this request was being processed. */
    uint32_t n_kills;       /* Consecutive SIGKILLs while this request was being processed. */
    uint64_t since_boot_ns; /* When the request was read. */
};

/* A FUSE request that is saved for a restarted daemon and has no reply yet. */
struct waiting {
    uint64_t unique;
    uint64_t place;
    struct request_head head;
    uint8_t *message; /* Owned copy of a restored request, until it is replayed. */
    size_t size;
    bool suspect; /* The previous daemon died while processing it. */
    UT_hash_handle hh;
};

struct inflight {
    struct fs *fs;
    struct records *records; /* Storage that survives a daemon restart, or NULL. */
    int fd;                  /* -1 after inflight_close(). */
    /* Receives requests from /dev/fuse.  Points into `records`, or equals `own`. */
    uint8_t *read_buffer;
    uint8_t *own; /* Private read buffer, used without `records`. */
    /* Cheap storage for requests without a reply, located after the read buffer. */
    struct inflight_slots slots;
    /* Position of the record that holds the ID of the last FORGET applied (SAVED_FORGOTTEN), or 0.
     */
    uint64_t forgotten;
    /* Position of the record that names the request being replayed in isolation (SAVED_TRIAL), or
     * 0. */
    uint64_t trial;
    /* ID of the request being replayed in isolation, to find which request crashes the daemon. */
    uint64_t tried;
    struct waiting *waiting;
    struct buf packed;    /* Scratch buffer for one record. */
    struct waiting **old; /* Restored requests, sorted by ID.  Only the array is owned. */
    size_t n_old;
    size_t next_old;
    bool forget_first; /* The read buffer holds a FORGET that was not applied. */
};

static struct fuse_in_header *current_request(const struct inflight *in)
{
    return (struct fuse_in_header *)in->read_buffer;
}

/* Fault in the read buffer's pages.  The kernel may be writing a request there when the daemon is
 * killed, and a page fault would then lose the request. */
static void touch(uint8_t *memory)
{
    for (size_t i = 0; i < RECORDS_LANDING_BYTES; i += PAGE_BYTES) {
        volatile uint8_t *byte = memory + i;
        *byte = *byte;
    }
}

struct inflight *inflight_new(struct fs *fs, int fd)
{
    struct inflight *in = xcalloc(1, sizeof *in);
    in->fs = fs;
    in->fd = fd;
    fs->fuse.outbox.is_open = true;
    in->records = fs->saved.records;
    if (in->records != NULL) {
        in->read_buffer = records_landing(in->records);
        touch(in->read_buffer);
        inflight_slots_init(&in->slots, in->read_buffer + MESSAGE_BYTES);
    } else {
        in->read_buffer = in->own = xmalloc(MESSAGE_BYTES);
    }
    return in;
}

void inflight_free(struct inflight *in)
{
    struct waiting *w, *next;
    if (in == NULL)
        return;
    HASH_ITER(hh, in->waiting, w, next)
    {
        HASH_DEL(in->waiting, w);
        free(w->message);
        free(w);
    }
    free(in->own);
    buf_deinit(&in->packed);
    buf_deinit(&in->fs->fuse.outbox.bytes);
    free(in->fs->fuse.outbox.replies);
    in->fs->fuse.outbox = (struct outbox){};
    free(in->old);
    free(in);
}

int inflight_read(struct inflight *in, struct bytes *ret)
{
    ssize_t n;
    current_request(in)->len = 0; /* The previous request has been processed. */
    do
        n = read(in->fd, in->read_buffer, MESSAGE_BYTES);
    /* ENOENT: the request was interrupted before it was read. */
    while (n < 0 && (errno == EINTR || errno == ENOENT));
    if (n <= 0)
        return n < 0 ? -errno : -ENODEV;
    in->fs->fuse.outbox.unanswered = current_request(in)->unique;
    *ret = bytes_of(in->read_buffer, (size_t)n);
    return 0;
}

/* ---- Records of requests ---- */

static bool is_forget(const struct fuse_in_header *head)
{
    return head->opcode == FUSE_FORGET || head->opcode == FUSE_BATCH_FORGET;
}

static bool needs_reply(const struct fuse_in_header *head)
{
    return !is_forget(head) && head->opcode != FUSE_INTERRUPT && head->opcode != FUSE_NOTIFY_REPLY;
}

static struct waiting *find(const struct inflight *in, uint64_t unique)
{
    struct waiting *w;
    HASH_FIND(hh, in->waiting, &unique, sizeof unique, w);
    return w;
}

static struct waiting *add(struct inflight *in, uint64_t unique)
{
    struct waiting *w = xcalloc(1, sizeof *w);
    w->unique = unique;
    w->head.since_boot_ns = clock_boot_ns(clock_system());
    HASH_ADD(hh, in->waiting, unique, sizeof w->unique, w);
    return w;
}

static void forget(struct inflight *in, struct waiting *w)
{
    assert(in->waiting != NULL);
    HASH_DEL(in->waiting, w);
    free(w->message);
    free(w);
}

static void put_request(struct inflight *in, struct waiting *w, struct bytes message)
{
    in->packed.size = 0;
    buf_add(&in->packed, &w->head, sizeof w->head);
    buf_add(&in->packed, message.data, message.size);
    records_put(in->records, &w->place, SAVED_REQUEST, buf_bytes(&in->packed));
}

void inflight_done(struct inflight *in)
{
    struct fuse_in_header *head = current_request(in);
    (void)loss_queue_finish(in->fs);
    if (in->records != NULL && is_forget(head))
        records_put(in->records, &in->forgotten, SAVED_FORGOTTEN,
                    bytes_of(&head->unique, sizeof head->unique));
    else if (in->records != NULL && inflight_waits(in) && find(in, head->unique) == NULL &&
             !inflight_slots_put(&in->slots, head, clock_boot_ns(clock_system())))
        put_request(in, add(in, head->unique), bytes_of(head, head->len));
    inflight_settle(in);
    head->len = 0;
}

bool inflight_waits(const struct inflight *in)
{
    return in->fs->fuse.outbox.unanswered != 0 && needs_reply(current_request(in));
}

/* ---- Replies ---- */

/* Save a reply, in place of its request's record if there is one. */
static void put_reply(struct inflight *in, struct queued_reply *a)
{
    struct waiting *w = find(in, a->unique);
    if (w != NULL) {
        a->place = w->place;
        forget(in, w);
    }
    in->packed.size = 0;
    buf_add(&in->packed, &a->grant, sizeof a->grant);
    buf_add(&in->packed, in->fs->fuse.outbox.bytes.data + a->offset, a->size);
    records_put(in->records, &a->place, SAVED_REPLY, buf_bytes(&in->packed));
}

static void end_request(struct inflight *in, uint64_t unique)
{
    struct waiting *w = find(in, unique);
    inflight_slots_remove(&in->slots, unique);
    if (w == NULL)
        return;
    records_remove(in->records, &w->place);
    forget(in, w);
}

static void write_reply(struct inflight *in, struct queued_reply *a)
{
    ssize_t n;
    do
        n = write(in->fd, in->fs->fuse.outbox.bytes.data + a->offset, a->size);
    while (n < 0 && errno == EINTR);
    /* ENOENT, ENODEV: the caller no longer waits. */
    if (n < 0 && errno != ENOENT && errno != ENODEV)
        LOG_ERROR("the kernel rejected a FUSE reply", "error=%d size=%zu", errno, a->size);
    if (in->records == NULL)
        return;
    /* The record's removal takes effect with the next commit.  That is early enough, because the
     * kernel rejects a reply that a restarted daemon writes again. */
    records_remove(in->records, &a->place);
    end_request(in, a->unique);
}

void inflight_settle(struct inflight *in)
{
    struct outbox *o = &in->fs->fuse.outbox;
    loss_queue_drain(in->fs);
    if (!o->is_open)
        return;
    /* If no state has changed, a restarted daemon can recompute the same replies. */
    bool needed = !saved_is_written(&in->fs->saved);
    for (size_t i = 0; i < o->n_replies && needed; i++)
        put_reply(in, &o->replies[i]);
    fs_save(in->fs);
    for (size_t i = 0; i < o->n_replies; i++)
        write_reply(in, &o->replies[i]);
    o->n_replies = 0;
    o->bytes.size = 0;
}

void inflight_close(struct inflight *in)
{
    inflight_settle(in);
    in->fs->fuse.outbox.is_open = false;
    in->records = NULL;
    in->fd = -1; /* libfuse closes the descriptor, and its number may be reused. */
}

/* ---- Recovery after a daemon restart ---- */

/* Return whether the kernel still waits for a reply to a request.  The probe is a reply to the
 * request's INTERRUPT, which works even if none was sent.  With `error` -EAGAIN, the kernel resends
 * a pending INTERRUPT. */
static bool is_awaited(const struct inflight *in, uint64_t unique, int error)
{
    struct fuse_out_header head = {
        .len = sizeof head, .error = error, .unique = unique | INTERRUPT_BIT};
    return write(in->fd, &head, sizeof head) >= 0 || errno != ENOENT;
}

static bool is_message(const struct fuse_in_header *head, size_t size)
{
    return size >= sizeof *head && size <= MESSAGE_BYTES && head->len == size;
}

/* Release the lock that a saved reply grants, and replace the reply with an error.  Both changes
 * are committed together, because a later daemon cannot learn from the kernel which reply was sent.
 */
static void refuse(struct inflight *in,
                   uint64_t *place,
                   const struct reply_grant *grant,
                   uint64_t unique,
                   int error)
{
    const struct reply_grant nothing = {0};
    struct fuse_out_header head = {.len = sizeof head, .error = -error, .unique = unique};
    reply_replay_undo(in->fs, grant);
    in->packed.size = 0;
    buf_add(&in->packed, &nothing, sizeof nothing);
    buf_add(&in->packed, &head, sizeof head);
    records_put(in->records, place, SAVED_REPLY, buf_bytes(&in->packed));
    fs_save(in->fs);
    ssize_t n = write(in->fd, &head, sizeof head);
    (void)n; /* Fails only if the caller no longer waits. */
}

static int write_again(struct inflight *in, struct record r)
{
    struct reply_grant grant;
    struct fuse_out_header head;
    const uint8_t *p = r.content.data;
    if (r.content.size < sizeof grant + sizeof head)
        return -EBADMSG;
    memcpy(&grant, p, sizeof grant);
    memcpy(&head, p + sizeof grant, sizeof head);
    int error = reply_replay_error(in->fs, &grant);
    if (error != 0) {
        if (is_awaited(in, head.unique, 0)) /* Otherwise the kernel already has the reply. */
            refuse(in, &r.place, &grant, head.unique, error);
    } else {
        ssize_t n = write(in->fd, p + sizeof grant, r.content.size - sizeof grant);
        (void)n; /* Fails if the kernel already has the reply. */
    }
    records_remove(in->records, &r.place);
    return 0;
}

static int find_request(struct inflight *in, struct record r)
{
    const uint8_t *p = r.content.data;
    const struct fuse_in_header *message = (const void *)(p + sizeof(struct request_head));
    if (r.content.size < sizeof(struct request_head) ||
        !is_message(message, r.content.size - sizeof(struct request_head)) ||
        find(in, message->unique) != NULL)
        return -EBADMSG;
    struct waiting *w = add(in, message->unique);
    memcpy(&w->head, p, sizeof w->head);
    w->place = r.place;
    w->size = message->len;
    w->message = xmalloc(w->size);
    memcpy(w->message, message, w->size);
    return 0;
}

static int find_in_slots(struct inflight *in)
{
    const struct fuse_in_header *message;
    uint64_t since_boot_ns;
    for (unsigned i = 0; i < INFLIGHT_SLOTS_COUNT; i++) {
        int r = inflight_slots_at(&in->slots, i, &message, &since_boot_ns);
        if (r < 0)
            return r;
        if (message == NULL || find(in, message->unique) != NULL)
            continue;
        struct waiting *w = add(in, message->unique);
        w->head.since_boot_ns = since_boot_ns;
        w->size = message->len;
        w->message = xmemdup(message, w->size);
        put_request(in, w, bytes_of(w->message, w->size));
    }
    return 0;
}

static uint64_t number_in(struct record r)
{
    uint64_t number = 0;
    if (r.content.size == sizeof number)
        memcpy(&number, r.content.data, sizeof number);
    return number;
}

static int find_all(struct inflight *in, uint64_t *ret_forgotten)
{
    struct record r = {0};
    int error = 0;
    while (error == 0 && records_next(in->records, r.place, &r)) {
        if (r.kind == SAVED_REPLY) {
            error = write_again(in, r);
        } else if (r.kind == SAVED_REQUEST) {
            error = find_request(in, r);
        } else if (r.kind == SAVED_FORGOTTEN) {
            *ret_forgotten = number_in(r);
            in->forgotten = r.place;
        } else if (r.kind == SAVED_TRIAL) {
            in->tried = number_in(r);
            in->trial = r.place;
        }
    }
    return error;
}

static void suspect(struct inflight *in, struct waiting *w, bool killed)
{
    w->suspect = true;
    w->head.n_tries += !killed;
    w->head.n_kills += killed;
    put_request(in, w, bytes_of(w->message, w->size));
}

/* Reset the SIGKILL count of the requests that were not being processed when the last daemon died.
 */
static void reset_kill_counts(struct inflight *in)
{
    struct waiting *w, *next;
    HASH_ITER(hh, in->waiting, w, next)
    {
        if (w->suspect || w->head.n_kills == 0)
            continue;
        w->head.n_kills = 0;
        put_request(in, w, bytes_of(w->message, w->size));
    }
}

/* Recover the request that was in the read buffer when the previous daemon died. */
static void find_current(struct inflight *in, uint64_t forgotten, bool killed)
{
    const struct fuse_in_header *head = current_request(in);
    if (!is_message(head, head->len))
        return;
    in->forget_first = is_forget(head) && head->unique != forgotten;
    /* The kernel resends an interrupt for as long as its request waits. */
    struct waiting *w = find(in, head->opcode == FUSE_INTERRUPT
                                     ? ((const struct fuse_interrupt_in *)(head + 1))->unique
                                     : head->unique);
    if (head->opcode == FUSE_INTERRUPT && w != NULL && !w->suspect && !killed)
        suspect(in, w, false);
    if (!needs_reply(head) || !is_awaited(in, head->unique, 0))
        return;
    if (w == NULL) {
        w = add(in, head->unique);
        w->size = head->len;
        w->message = xmalloc(w->size);
        memcpy(w->message, head, w->size);
    }
    suspect(in, w, killed);
}

/* Count a crash against the request that the previous daemon was replaying in isolation when it
 * died. */
static void find_tried(struct inflight *in, bool killed)
{
    struct waiting *w = in->trial != 0 ? find(in, in->tried) : NULL;
    records_remove(in->records, &in->trial);
    if (w == NULL || (current_request(in)->len != 0 && current_request(in)->unique == in->tried))
        return; /* If it is in the read buffer, find_current() counts the crash. */
    suspect(in, w, killed);
}

/* Let a loss before the replay apply to the restored requests, whose calls are in progress. */
static void note_in_progress(const struct inflight *in)
{
    for (const struct waiting *w = in->waiting; w != NULL; w = w->hh.next) {
        if (w->unique > in->fs->fuse.newest_unique)
            in->fs->fuse.newest_unique = w->unique;
    }
    mount_state_note_lost_commands(in->fs);
}

static int by_unique(const void *a, const void *b)
{
    const struct waiting *const *x = a, *const *y = b;
    return ((*x)->unique > (*y)->unique) - ((*x)->unique < (*y)->unique);
}

int inflight_restore(struct inflight *in, bool killed)
{
    uint64_t forgotten = 0;
    struct waiting *w, *next;
    int r = find_all(in, &forgotten);
    if (r == 0)
        r = find_in_slots(in);
    if (r < 0)
        return r;
    find_tried(in, killed);
    find_current(in, forgotten, killed);
    reset_kill_counts(in);
    note_in_progress(in);
    fs_save(in->fs);
    inflight_slots_clear(&in->slots); /* The requests in the slots now have records. */
    if (!in->forget_first)
        current_request(in)->len = 0;
    in->old = xcalloc(HASH_COUNT(in->waiting) + 1, sizeof(struct waiting *));
    HASH_ITER(hh, in->waiting, w, next)
    {
        in->old[in->n_old++] = w;
    }
    qsort(in->old, in->n_old, sizeof in->old[0], by_unique);
    return 0;
}

static bool only_reads(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_ACCESS:
    case FUSE_GETATTR:
    case FUSE_GETLK:
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_LOOKUP:
    case FUSE_OPENDIR:
    case FUSE_POLL:
    case FUSE_READ:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_READLINK:
    case FUSE_STATFS:
        return true;
    default:
        return false;
    }
}

static int crash_error(const struct fuse_in_header *message)
{
    const struct fuse_lk_in *lock = (const struct fuse_lk_in *)(message + 1);
    if (only_reads(message->opcode))
        return EIO;
    if (message->opcode != FUSE_SETLK) /* See fs/calls/ops/try_flock.h. */
        return ETIMEDOUT;
    return (lock->lk_flags & FUSE_LK_FLOCK) != 0 && lock->lk.type != F_UNLCK ? EWOULDBLOCK
                                                                             : ETIMEDOUT;
}

static void fail(struct inflight *in, const struct waiting *w)
{
    const struct fuse_in_header *message = (const struct fuse_in_header *)w->message;
    int error = crash_error(message);
    struct fuse_out_header head = {.len = sizeof head, .error = -error, .unique = w->unique};
    LOG_ERROR("a request fails because it repeatedly crashed or stalled the daemon; report a bug",
              "times=%" PRIu32 " opcode=%" PRIu32 " operation=%s pid=%" PRIu32 " uid=%" PRIu32
              " errno=%s",
              w->head.n_tries + w->head.n_kills, message->opcode, fuse_stats_name(message->opcode),
              message->pid, message->uid, strerrorname_np(error));
    ssize_t n = write(in->fd, &head, sizeof head);
    (void)n; /* Fails only if the caller no longer waits. */
}

/* Drop a restored request if its caller no longer waits, or fail it if it has crashed the daemon too
 * often.  Return: false if the request must be replayed. */
static bool is_settled(struct inflight *in, struct waiting *w)
{
    if (is_awaited(in, w->unique, 0)) {
        if (w->head.n_tries < INFLIGHT_TRIES_MAX && w->head.n_kills < INFLIGHT_KILLS_MAX)
            return false;
        fail(in, w);
    }
    request_progress_end(in->fs, w->unique);
    records_remove(in->records, &w->place);
    forget(in, w);
    return true;
}

/* Make the kernel resend the interrupts that the previous daemon had received. */
static void resend_interrupts(const struct inflight *in)
{
    for (const struct waiting *w = in->waiting; w != NULL; w = w->hh.next)
        (void)is_awaited(in, w->unique, -EAGAIN);
}

static void try_alone(struct inflight *in, const struct waiting *w)
{
    in->tried = w->unique;
    records_put(in->records, &in->trial, SAVED_TRIAL, bytes_of(&w->unique, sizeof w->unique));
    fs_save(in->fs);
}

bool inflight_is_tried(const struct inflight *in)
{
    return in->trial != 0 && find(in, in->tried) != NULL;
}

bool inflight_next(struct inflight *in, enum replay_isolation isolation, struct bytes *ret)
{
    uint64_t now = clock_boot_ns(clock_system());
    /* The request last replayed in isolation caused no crash. */
    records_remove(in->records, &in->trial);
    /* A FORGET cannot fail.  If it may be what crashes the daemons, its inodes are leaked. */
    bool forgets = in->forget_first && isolation == ISOLATE_NONE;
    in->forget_first = false;
    if (forgets) {
        *ret = bytes_of(in->read_buffer, current_request(in)->len);
        return true;
    }
    while (in->next_old < in->n_old) {
        struct waiting *w = in->old[in->next_old++];
        if (is_settled(in, w))
            continue;
        bool is_likely = w->head.n_tries > 0 || now - w->head.since_boot_ns < RECENT_NS;
        if (isolation == ISOLATE_ALL || (isolation == ISOLATE_RECENT && is_likely))
            try_alone(in, w);
        memcpy(in->read_buffer, w->message, w->size);
        free(w->message);
        w->message = NULL;
        in->fs->fuse.outbox.unanswered = w->unique;
        *ret = bytes_of(in->read_buffer, w->size);
        return true;
    }
    if (in->n_old > 0)
        resend_interrupts(in);
    in->n_old = in->next_old = 0;
    return false;
}
