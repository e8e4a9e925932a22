#include "fs/calls/command/lease_acquire.h"

#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/state.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/related_lock.h"
#include "fs/report/attr/attr.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/name_kind.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

void lease_acquire_done(struct lease_acquire *a, int error)
{
    fuse_request_reply_errno(&a->request, error);
    free(a->path);

    free(a);
}

struct lease_acquire *
lease_acquire_new(fuse_req_t req,
                  fuse_ino_t parent,
                  const char *name,
                  uint32_t kind,
                  mode_t mode,
                  bool (*reply)(struct lease_acquire *, struct inode *, struct lease *))
{
    struct inode *directory;
    char *path;
    bool may_be_tree = kind == LOCK_KIND_EXCL || kind == LOCK_KIND_SYMLINK;
    struct fs *fs = fuse_request_fs(req);
    int r = may_be_tree ? tree_lock_child(fs, parent, name, &directory, &path)
                        : inode_child(&fs->inodes, parent, name, &directory, &path);
    if (r == 0 && tree_lock_is_at(path)) {
        r = -tree_lock_refusal(req, directory);
        if (r < 0)
            free(path);
    }
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return NULL;
    }
    struct lease_acquire *a = xcalloc(1, sizeof *a);
    fuse_request_init(&a->request, req, NULL);
    a->path = path;
    a->parent = parent;
    a->parent_id = inode_directory_id(directory);
    a->mode = mode;
    a->kind = kind;
    a->perm = (uint32_t)mode & 0777u;
    if (attr_type_of_kind(kind) == S_IFDIR)
        a->perm |= (mode & S_ISVTX) | (directory->perm & S_ISGID);
    a->gid = inode_group_for(directory, a->request.caller.gid);
    a->reply = reply;
    if (lost_walk_start(fs, &a->request.caller) != 0 && lock_lost_during(&a->request)) {
        lease_acquire_done(a, ETIMEDOUT);
        return NULL;
    }
    return a;
}

static bool is_lock_file(const struct lease_acquire *a)
{
    enum name_call call = a->kind == LOCK_KIND_EXCL      ? CALL_EXCL
                          : a->kind == LOCK_KIND_SYMLINK ? CALL_SYMLINK
                                                         : CALL_MKDIR;
    return name_kind_after(a->request.fs->options, NAME_FREE, call, a->path) == NAME_LOCK_FILE;
}

/* With `lost_scope=renewed`, only a lease that the mount renews from the start has a lock-delay.
 * Any other gets its grace period when renewal starts (struct client_lease_margin). */
static uint64_t lock_delay_ms(const struct lease_acquire *a)
{
    const struct options *o = a->request.fs->options;
    bool is_renewed = (o->keep || is_lock_file(a)) && a->lineage.n_successors > 0;
    return is_renewed || !o->lost_only_renewed ? o->grace_ms : 0;
}

static void acquired(struct lease_acquire *a, const struct client_result *r)
{
    struct fs *fs = a->request.fs;
    uint64_t token = r->result->token;
    /* Release a grant that arrives after its own deadline, or after the caller has stopped waiting.
     */
    if (!fuse_request_waiting(&a->request) || fs->jobs.ending == LOSS_UNMOUNTED ||
        r->deadline_boot_ns <= clock_boot_ns(clock_system())) {
        cluster_release(fs, a->path, token);
        lease_acquire_done(a, fs->jobs.ending == LOSS_UNMOUNTED ? ENOTCONN : ETIMEDOUT);
        return;
    }
    target_correct_path(&a->path, r->result);
    struct lease *l = leases_add(&fs->leases, a->path, token, a->request.caller.uid, &a->lineage,
                                 r->result->ttl_ms, r->deadline_boot_ns);
    l->is_provisional_dir = a->kind == LOCK_KIND_DIRECTORY;
    l->is_private = (a->perm & 077u) == 0;
    lease_set_lock_delay(l, a->lock_delay_ms);
    if (is_lock_file(a))
        lease_text_make_lock_file(l);
    leases_end_earlier(l);
    struct inode *inode = inode_hold(&fs->inodes, token, a->path);
    inode_found(&fs->inodes, inode, inode_get(&fs->inodes, a->parent), a->path);
    bind_inode_to_file(fs, inode, r->result->file_id);
    inode->is_local = true;
    referent_set_leased(inode, true);
    inode_set_type(inode, attr_type_of_kind(a->kind));
    inode_set_links(inode, inode->type == S_IFDIR ? 2 : 1);
    if (l->is_provisional_dir)
        inode_set_provisional_dir(&fs->inodes, inode);
    inode_store_ownership(inode, (struct ownership){a->request.caller.uid, a->gid, a->perm});
    inode_touch(inode, a->mtime_ns);
    inode_set_size(inode, a->kind == LOCK_KIND_SYMLINK ? (off_t)a->note.size : 0);
    LOG_DEBUG("acquired", "path=%s kind=%s token=%" PRIu64, log_quote(bytes_str(a->path)),
              lock_kind_name(a->kind), token);
    inode_entries_changed(&fs->inodes, a->parent);
    if (a->reply(a, inode, l))
        fuse_request_set_grant(&a->request, (struct reply_grant){.lease = token});
    else
        cluster_release(fs, a->path, token);
    inode_unref(&fs->inodes, inode);
    lease_unref(l);
    lease_acquire_done(a, 0);
}

/* Return true if the caller appears to be mkstemp(3) trying one random file name after another in a
 * directory tree that another client has locked, where no name can succeed. */
static bool is_futile_mkstemp(const struct lease_acquire *a, const Hf__Result *r)
{
    bool is_in_tree = r->code == LOCK_CONFLICT && r->holder_path.len > 0;
    return is_in_tree && (a->perm & 077u) == 0 &&
           mkstemp_guard_count(&a->request.fs->command->mkstemp_guard,
                               (uint32_t)a->request.caller.pid, a->path);
}

static void on_acquire(void *arg, const struct client_result *r)
{
    struct lease_acquire *a = arg;
    int error = errno_of_status(r->status);
    /* Above a denied path, the access policy allows a directory but no lease. */
    bool is_refused = error == 0 ? r->result->code == LOCK_CONFLICT : error == EACCES;
    if (a->on_conflict != NULL && is_refused && fuse_request_waiting(&a->request))
        a->on_conflict(a);
    else if (error != 0)
        lease_acquire_done(a, error);
    else if (is_futile_mkstemp(a, r->result))
        lease_acquire_done(a, EBUSY);
    else if (r->result->code != LOCK_OK)
        lease_acquire_done(a, errno_of_code(ERRNO_ACQUIRE, r->result->code));
    else
        acquired(a, r);
}

/* A replayed request must keep its owner string, although the previous daemon may have found another
 * name for the container, or none. */
static void
add_container(const struct fuse_request *r, struct process_id process, struct buf *owner)
{
    struct client_claimable c = {0};
    while (r->unique <= r->fs->fuse.replayed_unique &&
           client_claimable_next(r->fs->client, c.handle, &c)) {
        ProtobufCBinaryData sent = c.command->owner;
        if (sent.len >= owner->size && memcmp(sent.data, owner->data, owner->size) == 0 &&
            (sent.len == owner->size || sent.data[owner->size] == '@')) {
            buf_add(owner, sent.data + owner->size, sent.len - owner->size);
            return;
        }
    }
    owner_add_container(owner, process_container(r->fs->processes, process));
}

void lease_acquire_fill(const struct fuse_request *r,
                        struct process_id process,
                        struct buf *owner,
                        Hf__Command *command)
{
    struct fs *fs = r->fs;
    owner_format(&fs->namer, process, r->unique, owner);
    add_container(r, process, owner);
    command->op = LOCK_OP_ACQUIRE;
    command->owner = pack_binary(buf_bytes(owner));
    command->mode = LOCK_EXCLUSIVE;
    command->ttl_ms = fs->options->ttl_ms;
    command->pid = process.pid != 0 ? process.pid : (uint32_t)r->caller.pid;
    command->uid = r->caller.uid;
    if (fs->options->keep && process.pid != 0)
        command->handover = client_keep_mark(fs->client);
    cluster_command_set_names(fs, command, command->uid, process);
}

bool lease_acquire_admits(const struct fs *fs, uid_t uid)
{
    /* A request that is replayed after a daemon restart may have been granted already. */
    return fs->pending_commands != nullptr ||
           user_usage_admits(&fs->usages, uid, USER_OBJECT_LEASE);
}

void lease_acquire_start(struct lease_acquire *a)
{
    struct fs *fs = a->request.fs;
    const struct fuse_ctx *caller = &a->request.caller;
    /* ops_create() has checked the caller of O_EXCL. */
    int r = a->kind != LOCK_KIND_EXCL && caller_is_refused(fs, caller)
                ? -EPERM
                : auto_renew_admit(&fs->leases, caller->uid, (uint32_t)caller->pid, is_lock_file(a),
                                   &a->lineage);
    if (r >= 0 && !lease_acquire_admits(fs, caller->uid))
        r = -ENOSPC;
    if (r < 0) {
        lease_acquire_done(a, -r);
        return;
    }
    struct process_id process = a->lineage.n > 0 ? a->lineage.ids[0] : (struct process_id){0, 0};
    struct buf owner = BUF_INIT;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path;
    target_command(&(struct target){.path = a->path, .parent_id = a->parent_id}, &command, &path);
    lease_acquire_fill(&a->request, process, &owner, &command);
    command.token = related_lock_token(fs, a->path, a->request.caller.uid, process);
    if (a->mtime_ns == 0)
        a->mtime_ns = clock_wall_ns(clock_system());
    if (fs->options->files && a->kind == LOCK_KIND_EXCL)
        command.flags = LOCK_F_MAKE;
    command.lock_delay_ms = lock_delay_ms(a);
    pending_commands_keep_times(fs, &command);
    a->lock_delay_ms = command.lock_delay_ms;
    command.kind = a->kind;
    command.note = pack_binary(a->note);
    command.mtime_ns = a->mtime_ns;
    command.gid = a->gid;
    command.perm = a->perm;
    int error = cluster_request(&a->request, &command, on_acquire, a);
    buf_deinit(&owner);
    if (error != 0) {
        lease_acquire_done(a, error);
        return;
    }
    a->note.data = NULL; /* `note.size` is still needed. */
}

bool lease_acquire_reply_entry(struct lease_acquire *a, struct inode *inode, struct lease *l)
{
    (void)l;
    return attr_reply_entry(fuse_request_take(&a->request), inode,
                            attr_timeout_s(a->request.fs, inode));
}
