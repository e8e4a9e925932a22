#include "fs/calls/command/lease_reinstate.h"

#include "fs/calls/command/lease_acquire.h"
#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/state.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/request_internal.h"
#include "fs/report/loss/lock_lost.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* A refused contender in .NET briefly shares the creator's lock while it reads the report. */
#define RETRY_MS  20u
#define TRIES_MAX 100u

struct reinstatement {
    struct fuse_request *request;
    uint64_t until_mono_ns;        /* The request's own deadline. */
    struct lock_owner *lock_owner; /* Holds a reference. */
    struct handle *handle;         /* The creator's descriptor; holds a reference. */
    const struct buf *note;
    void (*on_done)(struct fuse_request *r, int error);
    unsigned n_tries;
    uv_timer_t timer;
    LIST_ENTRY(reinstatement) link; /* In fs.command->reinstatements. */
};

struct lock_owner *lease_reinstate_find(const struct fuse_request *r, const struct handle *h)
{
    FOREACH_OWNER(l, lock_file_of(r->fs, h->inode)) {
        if (l->replacement == REPLACEMENT_NONE || l->ranges.n == 0 || l->handle->lease == NULL)
            continue;
        const struct lock_owner *own = lock_owner_of_handle(h);
        if (l->handle == h || ((own == NULL || own == l) && fuse_request_owns(r, l->handle->lease)))
            return l;
    }
    return NULL;
}

static void on_timer_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void finish(struct reinstatement *s, int error)
{
    struct fs *fs = s->request->fs;
    struct lock_owner *l = s->lock_owner;
    LIST_REMOVE(s, link);
    l->replacement = lock_owner_holds(l) ? REPLACEMENT_DONE : REPLACEMENT_NONE;
    lock_owner_changed(l);
    s->request->until_mono_ns = s->until_mono_ns;
    if (error == ESTALE || error == EBUSY)
        lease_change_log_file(s->request, l->path);
    if (!fs->closed)
        flock_resume_after_rename(l->file);
    s->on_done(s->request, error);
    lock_owner_unref(l);
    handle_unref(fs, s->handle);
    uv_close((uv_handle_t *)&s->timer, on_timer_closed);
}

/* The job may lose its lock during the first half of the TTL, while the grant is in flight.  Without
 * a lock-delay, the second half must cover its grace period. */
static uint64_t lock_delay_ms(const struct options *o)
{
    return o->lost_only_renewed && !o->keep && o->ttl_ms / 2 >= o->grace_ms ? 0 : o->grace_ms;
}

/* Track the new lease, with the owners and the descriptor of the one that the lock replaced. */
static void add_lease(struct handle *h, const struct client_result *r)
{
    struct fs *fs = h->fs;
    struct lease *old = h->lease;
    struct inode *file = h->inode;
    struct lineage owners = {
        .origin = old->origin, .n = old->n_successors, .n_successors = old->n_successors};
    for (unsigned i = 0; i < owners.n; i++)
        owners.ids[i] = old->successors[i];
    char *path = xstrdup(file->path);
    target_correct_path(&path, r->result);
    h->lease = leases_add(&fs->leases, path, r->result->token, old->uid, &owners, r->result->ttl_ms,
                          r->deadline_boot_ns);
    h->lease->use = LEASE_PINNED;
    h->lease->file_id = old->file_id;
    lease_set_lock_delay(h->lease, lock_delay_ms(fs->options));
    h->lease->handle_number = h->number;
    lease_file_opened(h->lease);
    handle_changed(h);
    old->left = false; /* Nothing remains to be remembered. */
    lease_changed(old);
    lease_unref(old);

    /* Lookups return the new token's inode.  The descriptor's inode becomes its alias. */
    struct inode *inode = inode_hold(&fs->inodes, h->lease->token, path);
    inode_found(&fs->inodes, inode, file->parent, path);
    inode_store_ownership(inode, inode_ownership(file));
    inode_set_type(inode, S_IFREG);
    inode_unref(&fs->inodes, inode);
    file->id = h->lease->token;
    referent_set_leased(file, true);
    inode_changed(file);
    free(path);
}

static int take_grant(struct reinstatement *s, const struct client_result *r)
{
    struct fs *fs = s->request->fs;
    struct lock_owner *l = s->lock_owner, *covered = l->covers;
    if (l->lost || r->deadline_boot_ns <= clock_boot_ns(clock_system())) {
        if (fs->options->grace_ms == 0) /* Otherwise the holder may still be running. */
            cluster_release(fs, l->path, r->result->token);
        return ETIMEDOUT;
    }
    add_lease(s->handle, r);
    s->handle->lease->lock_token = l->token;
    if (covered != NULL) {
        lock_owner_uncover(covered);
        lease_lock_adopt(covered, s->handle->lease);
    }
    lock_owner_reset_text(l);
    if (l->ranges.n > 0) /* Another thread may have closed the file. */
        lease_lock_adopt(l, s->handle->lease);
    return 0;
}

static void set_deadline(struct lock_owner *l, uint64_t boot_ns)
{
    l->reinstate_by_boot_ns = boot_ns;
    lock_owner_changed(l);
}

static void send_command(uv_timer_t *timer);

static void on_result(void *arg, const struct client_result *r)
{
    struct reinstatement *s = arg;
    int error = errno_of_status(r->status);
    set_deadline(s->lock_owner, 0);
    if (error == 0 && r->result->code == LOCK_CONFLICT && s->n_tries < TRIES_MAX &&
        !s->request->fs->closed) {
        fuse_request_commit(s->request, NULL);
        (void)uv_timer_start(&s->timer, send_command, RETRY_MS, 0);
        return;
    }
    if (error == 0 && r->result->code == LOCK_OK)
        error = take_grant(s, r);
    else if (error == 0)
        error = r->result->code == LOCK_CONFLICT ? EBUSY
                : r->result->code == LOCK_LIMIT  ? ENOSPC
                                                 : ESTALE;
    if (error == ETIMEDOUT && lock_owner_holds(s->lock_owner))
        lock_lost(s->request->fs, s->lock_owner, loss_cause(LOSS_UNCONFIRMED));
    finish(s, error);
}

static void send_command(uv_timer_t *timer)
{
    struct reinstatement *s = timer->data;
    struct fs *fs = s->request->fs;
    const struct lease *old = s->handle->lease;
    const struct inode *file = s->handle->inode;
    struct target name = target_of_inode(file);
    struct buf owner = BUF_INIT;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path;
    uint64_t now_ns = clock_mono_ns(clock_system());
    if (s->n_tries++ > 0 && now_ns + NS_PER_S > s->until_mono_ns) {
        finish(s, EBUSY);
        return;
    }
    /* The lock counts as held until the response, so the wait must end before the lease can.
     * A replayed call keeps the deadline of the previous daemon's command. */
    uint64_t boot_ns = clock_boot_ns(clock_system()),
             saved_ns = s->lock_owner->reinstate_by_boot_ns;
    uint64_t due_ns = saved_ns != 0 ? saved_ns : boot_ns + fs->options->ttl_ms * NS_PER_MS / 2;
    uint64_t limit_ns = now_ns + (due_ns > boot_ns ? due_ns - boot_ns : 0);
    set_deadline(s->lock_owner, due_ns);
    if (fs->driver.on_deadline != NULL)
        fs->driver.on_deadline(fs->driver.arg, due_ns);
    s->request->until_mono_ns = limit_ns < s->until_mono_ns ? limit_ns : s->until_mono_ns;
    name.file_id = 0;
    target_command(&name, &command, &path);
    lease_acquire_fill(s->request,
                       old->n_successors > 0 ? old->successors[0] : (struct process_id){0}, &owner,
                       &command);
    command.flags = LOCK_F_PIN | (s->note != NULL ? LOCK_F_CUT : 0);
    command.lock_delay_ms = lock_delay_ms(fs->options);
    command.kind = LOCK_KIND_EXCL;
    command.held_by = pack_binary(bytes_str(s->lock_owner->text));
    command.entry_id = file->file_id;
    command.uid = old->uid;
    command.gid = s->handle->ownership.gid;
    command.perm = s->handle->ownership.perm;
    if (s->note != NULL)
        command.note = pack_binary(buf_bytes(s->note));
    int error = cluster_request(s->request, &command, on_result, s);
    buf_deinit(&owner);
    if (error != 0) {
        set_deadline(s->lock_owner, saved_ns);
        finish(s, error);
    }
}

void lease_reinstate(struct fuse_request *r,
                     struct lock_owner *l,
                     const struct buf *note,
                     void (*on_done)(struct fuse_request *r, int error))
{
    if (!lock_owner_check(l) || !flock_may_begin(l) || !TAILQ_EMPTY(&l->requests)) {
        on_done(r, lock_owner_check(l) ? EBUSY : ESTALE);
        return;
    }
    struct reinstatement *s = xmalloc(sizeof *s);
    *s = (struct reinstatement){.request = r,
                                .until_mono_ns = r->until_mono_ns,
                                .lock_owner = l,
                                .handle = l->handle,
                                .note = note,
                                .on_done = on_done};
    LIST_INSERT_HEAD(&r->fs->command->reinstatements, s, link);
    lock_owner_ref(l);
    handle_ref(s->handle);
    l->replacement = REPLACEMENT_UNDOING;
    (void)uv_timer_init(r->fs->loop, &s->timer); /* Never fails. */
    s->timer.data = s;
    fuse_request_commit(r, NULL); /* A canceled grant would take the lock with it. */
    send_command(&s->timer);
}

uint64_t lease_reinstate_next_deadline_boot_ns(const struct fs *fs)
{
    uint64_t next_ns = UINT64_MAX;
    const struct reinstatement *s;
    LIST_FOREACH(s, &fs->command->reinstatements, link) {
        uint64_t due_ns = s->lock_owner->reinstate_by_boot_ns;
        if (due_ns != 0 && due_ns < next_ns)
            next_ns = due_ns;
    }
    return next_ns;
}

void lease_reinstate_close(struct fs *fs)
{
    struct reinstatement *s, *next;
    LIST_FOREACH_SAFE(s, &fs->command->reinstatements, link, next) {
        if (uv_is_active((uv_handle_t *)&s->timer))
            finish(s, EIO);
    }
}
