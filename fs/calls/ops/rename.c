/* FUSE handler for RENAME: moves a lease to a free name, or renames a file or directory.
 *
 * A caller that gets ETIMEDOUT cannot know which name its lease has, so the lease is
 * released. */
#include "fs/report/attr/attr.h"

#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/ops/deferred_call.h"
#include "fs/calls/ops/ops.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/user_access.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lock_move.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "fs/state/inode/lease_kind.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* Return 1 if the rename took effect, 0 if it did not, and -1 if that is unknown. */
static int outcome(const struct lease_change *a, int error)
{
    if (error == ETIMEDOUT)
        return -1;
    return a->result != NULL && a->result->status == 0 && a->result->result->code == LOCK_OK;
}

/* Return true if the renamed lease is certainly still held. If it may have expired, the rename must
 * not report success, because another client could already have acquired the new name. */
static bool is_held(const struct lease_change *a)
{
    if (a->lease != NULL && a->lease->state != LEASE_RELEASING)
        return lease_check(a->lease); /* It may have been renewed since the rename. */
    return a->result->deadline_boot_ns > clock_boot_ns(clock_system());
}

/* Release the lease under either name, unless it must expire because its job is in its grace period. */
static void give_up(const struct lease_change *a)
{
    /* A replayed call has no `lease` if the new daemon has already followed the rename. */
    struct lease *h = leases_find(&a->request.fs->leases, a->token);
    if (h != NULL && h->state == LEASE_LIVE)
        lease_report(h, loss_cause(LOSS_UNCONFIRMED));
    if (h == NULL || !h->lost || h->grace_ms == 0)
        cluster_release(a->request.fs, a->path, a->token);
}

static enum name_kind
kind_after_rename(const struct fs *fs, const struct lease *lease, const char *to)
{
    return name_kind_after(fs->options, lease_kind(lease), CALL_RENAME, to);
}

static void on_renamed(struct lease_change *a, int error)
{
    struct fs *fs = a->request.fs;
    int done = outcome(a, error);
    struct inode *inode = inode_of_lease(&fs->inodes, a->token);
    if (done > 0)
        lease_renamed(fs, a->token, bytes_str(a->to), a->result->result->index, false);
    if (done > 0 && inode != NULL)
        inode_found(&fs->inodes, inode, inode_get(&fs->inodes, a->context), inode->path);
    bool is_regular = inode != NULL && inode->type == S_IFREG;
    if (done > 0 && a->lease != NULL && fs->options->files && is_regular) {
        a->lease->is_published = true;
        lease_changed(a->lease);
    }
    if (done > 0 && a->lease != NULL && kind_after_rename(fs, a->lease, a->to) == NAME_LOCK_FILE)
        lease_text_make_lock_file(a->lease);
    /* A retry of a rename that has run fails if the lease has ended since. */
    bool late = done > 0 ? !is_held(a)
                         : error == ENOENT && a->result != NULL && a->result->result->repeated_;
    if ((done < 0 && a->token != 0) || late)
        give_up(a);
    if (late)
        error = ETIMEDOUT;
    fuse_request_reply_errno(&a->request, error);
}

/* The two names of a rename. */
struct names {
    struct target from;
    struct target to;
    fuse_ino_t new_parent;
    bool replaces; /* RENAME_NOREPLACE is not set. */
};

static void rename_lock(fuse_req_t req, const struct names *n)
{
    struct written_command command = {
        .verb = COMMAND_RENAME, .to = n->to.path, .to_parent_id = n->to.parent_id};
    lease_change_start(req, &n->from, NULL, &command, n->new_parent, on_renamed);
}

/* Update the inodes and leases that a successful rename has changed. */
static void follow_rename(struct file_change *c)
{
    struct fs *fs = c->request.fs;
    struct inode *directory = inode_get(&fs->inodes, c->new_parent);
    struct lease *replaced = leases_find(&fs->leases, c->replaced_token);
    if (replaced != NULL) {
        replaced->file_id = c->file_id;
        lease_text_share(replaced);
    }
    if (c->inode == NULL)
        return;
    if (c->inode->type != S_IFDIR) {
        bind_inode_to_file(fs, c->inode, c->file_id);
        referent_set_leased(c->inode, false);
        name_lock_bind_new_name(fs, &c->to, c->file_id, c->index);
    }
    /* The file's creator may have the original lease's inode open, which differs from the inode
     * that later lookups found. Update both, unless a descriptor of the lease locks a former name. */
    struct inode *made =
        c->inode->file_id != 0 ? inode_of_lease(&fs->inodes, c->inode->file_id) : NULL;
    if (made != NULL && !lock_owners_keep_inode(fs, made, c->to.path)) {
        made->had_links |= c->inode->had_links;
        inode_changed(made);
        inode_found(&fs->inodes, made, directory, c->to.path);
    }
    inode_found(&fs->inodes, c->inode, directory, c->to.path);
}

static void on_file_renamed(struct file_change *c, int error)
{
    struct fs *fs = c->request.fs;
    struct lease *left = leases_find(&fs->leases, c->context);
    struct lock_file *name = lock_file_find(fs, &c->target);
    if (c->inode != NULL)
        c->inode->is_moving = false;
    if (name != NULL)
        lock_file_ref(name);
    if (left != NULL && error != 0) {
        leases_not_released(left);
    } else if (left != NULL) {
        left->is_published = true;
        leases_left(left);
    }
    if (name != NULL && error == 0)
        lock_owners_leave_name(name);
    if (error == 0)
        follow_rename(c);
    /* The name may also be locked through an inode from before this file had the name. */
    if (name != NULL && error == 0 && c->file_id != 0)
        lock_owners_bind(fs, &c->target,
                         &(struct target){c->to.path, c->to.parent_id, c->file_id, false});
    if (error == 0 && c->inode != NULL)
        name_lock_move_private(fs, c->inode);
    if (error == ETIMEDOUT)
        lock_lost_by_rename(fs, &c->target);
    if (name != NULL) {
        name->is_moving = false;
        flock_resume_rollbacks(fs);
        flock_resume_after_rename(name);
        lock_file_unref(name);
    }
    if (error == 0 && c->file_id != 0)
        flock_resume_after_rename(lock_file_find(fs, &(struct target){.file_id = c->file_id}));
    if (c->code == LOCK_TOO_BIG)
        fuse_request_reply_errno(&c->request, errno_of_code(ERRNO_RENAME, c->code));
    if (c->code == LOCK_NOT_HELD)
        fuse_request_reply_errno(&c->request, EPERM); /* Another user owns the destination. */
    /* The cluster refused to rename the source as a file because it is a lease, perhaps one that
     * the caller acquired through an earlier mount. Retry as the rename of a lease. */
    if (c->code == LOCK_NOT_OWNER && c->context == 0 && fuse_request_waiting(&c->request)) {
        request_progress_set(fs, c->request.unique, 1);
        rename_lock(fuse_request_hand_over(&c->request),
                    &(struct names){c->target, c->to, c->new_parent, false});
    }
}

/* Return the lease at `path` if the caller controls it, it has this file type, its text can be
 * contents, and no flock or fcntl lock relies on it. Otherwise return NULL. */
static struct lease *own_lease(fuse_req_t req, const char *path, mode_t type)
{
    struct fs *fs = fuse_request_fs(req);
    struct lease *lease = leases_find_live(&fs->leases, path);
    if (lease == NULL || lease_is_locked(lease) ||
        !(fs->options->files || lease_text_is_possible(lease)))
        return NULL;
    const struct inode *i = inode_of_lease(&fs->inodes, lease->token);
    return (i != NULL ? i->type : S_IFREG) == type && permission_for_lease(req, lease) ? lease
                                                                                       : NULL;
}

/* Return the caller's lock file whose contents this rename replaces, or NULL. */
static const struct lease *replaced_lease(fuse_req_t req, const struct names *n)
{
    const struct lease *lease = n->replaces ? own_lease(req, n->to.path, S_IFREG) : NULL;
    if (lease == NULL || !lease->stores_text)
        return NULL;
    /* A plain lease also stores its text after a call that needed the text has failed. */
    bool is_link = lease->file_id != lease->token;
    return is_link || kind_after_rename(fuse_request_fs(req), lease, n->to.path) == NAME_LOCK_FILE
               ? lease
               : NULL;
}

/* Return the lease that this rename turns into an ordinary file or directory, or NULL.
 *
 * A temporary file created with O_EXCL starts as a lease, and the new name decides whether it stays
 * one.  With `-o files`, every name is a lock name, so the name cannot decide.  Programs then
 * publish data with a plain rename, and take a lock with RENAME_NOREPLACE. mv(1) always tries that
 * flag first, so a private file, or one whose creator (cp, mktemp) has exited, counts as data. */
static struct lease *lease_to_publish(fuse_req_t req, const struct names *n)
{
    struct fs *fs = fuse_request_fs(req);
    struct lease *lease = own_lease(req, n->from.path, S_IFREG);
    if (lease == NULL) {
        lease = n->replaces && inode_directory_at(&fs->inodes, n->to.path) != NULL
                    ? own_lease(req, n->from.path, S_IFDIR)
                    : NULL;
        return lease != NULL && lease->is_provisional_dir ? lease : NULL;
    }
    /* The holder of a lock file can replace its contents, as a heartbeat does. */
    if (kind_after_rename(fs, lease, n->to.path) == NAME_FILE || replaced_lease(req, n) != NULL)
        return lease;
    if (!fs->options->files)
        return NULL;
    bool locks = !n->replaces && !lease->is_private && lease->n_successors > 0 &&
                 process_alive(fs->processes, lease->successors[0]);
    return locks ? NULL : lease;
}

/* Return the inode of the source, which the kernel has just looked up; NULL for another client's
 * lease. */
static struct inode *source_inode(struct fs *fs, const struct names *n, const struct lease *lease)
{
    struct inode *directory = inode_directory_at(&fs->inodes, n->from.path);
    struct inode *file = inode_free_lock_at(&fs->inodes, n->from.path);
    struct inode *made = lease != NULL ? inode_of_lease(&fs->inodes, lease->token) : NULL;
    if (made != NULL && (made->file_id == 0 || made->file_id == lease->file_id))
        return made;
    return directory != NULL ? directory : file;
}

/* Return the errno for a rename that would separate a file from this mount's locks on it or that
 * the cluster does not support, or 0 if the rename may proceed.
 * @absent_owners: receives the owners whose locks the cluster must check. */
static int refusal(struct fs *fs,
                   const struct target *name,
                   const struct inode *source,
                   struct buf *absent_owners)
{
    if (source == NULL)
        return 0;
    if (source->type == S_IFDIR)
        return 0;
    struct target target = target_of_inode(source);
    if ((source->former_file_id != 0 && !fs->options->files) ||
        lock_owners_stay_at(fs, &target, source, absent_owners) ||
        !lock_file_may_move(lock_file_find(fs, name)))
        return EBUSY;
    return lock_file_may_move(lock_file_find(fs, &target)) ? 0 : EBUSY;
}

/* Make a rename conditional on the entries whose permissions the kernel has checked.  If
 * another entry has taken the destination, the cluster checks its owner. */
static void require_entries(struct file_change *c, const struct names *n, Hf__Command *command)
{
    struct fs *fs = c->request.fs;
    const struct inode *to = inode_get(&fs->inodes, n->new_parent);
    uid_t uid = c->request.caller.uid;
    command->entry_id = command->token == 0 ? fs_entry_at(fs, n->from.path) : 0;
    /* Only in a sticky directory does the permission depend on which entry is replaced. */
    if (n->replaces && (to->perm & S_ISVTX) != 0 && uid != 0 && uid != to->uid) {
        uint64_t replaced = fs_entry_at(fs, n->to.path);
        command->entry2_id = replaced != 0 ? replaced : LOCK_NO_ENTRY;
        struct access_user user = {.uid = uid, .gid = c->request.caller.gid};
        user_access_credentials(&user, &c->credentials);
        command->credentials = pack_binary(buf_bytes(&c->credentials));
    }
}

/* Rename an ordinary file or directory, as opposed to a lease.
 * @old: the command that the previous daemon sent for this request, or NULL. */
static void
rename_file(fuse_req_t req, const struct names *n, struct lease *lease, const Hf__Command *old)
{
    Hf__Command command = HF__COMMAND__INIT;
    struct fs *fs = fuse_request_fs(req);
    struct inode *source = source_inode(fs, n, lease);
    const struct lease *replaced = replaced_lease(req, n);
    struct buf absent_owners = BUF_INIT;
    int error = old == NULL ? refusal(fs, &n->from, source, &absent_owners) : 0;
    if (error != 0) {
        buf_deinit(&absent_owners);
        (void)fs_reply_err(req, error);
        return;
    }
    struct file_change *c = file_change_new(req, &n->from, source, NULL, on_file_renamed);
    c->to = target_copy(&n->to);
    c->new_parent = n->new_parent;
    command.op = LOCK_OP_RENAME;
    command.flags = LOCK_F_FILE | (n->replaces ? LOCK_F_REPLACE : 0);
    command.flags |= name_lock_follow_flag(fs, &n->to, fs_entry_at(fs, n->to.path), NULL);
    command.absent_owners = pack_binary(buf_bytes(&absent_owners));
    command.replaced_token = replaced != NULL ? replaced->token : 0;
    if (lease != NULL) {
        command.token = lease->token;
        /* Another host may just have renewed the lease with its token. */
        command.flags |= LOCK_F_LEAVE | (fs->leases.has_commands ? LOCK_F_UNPINNED : 0);
        leases_leaving(lease);
    } else if (source != NULL && source->file_id == 0 &&
               (source->n_open > 0 || name_lock_is_held(fs, &n->from))) {
        /* Create the source: it was opened with O_CREAT, but is not stored in the cluster yet. */
        command.flags |= LOCK_F_MAKE;
        command.uid = source->uid;
        command.gid = source->gid;
        command.perm = source->perm;
    }
    if (source != NULL && source->type == S_IFDIR)
        command.mtime_ns = source->time_ns;
    require_entries(c, n, &command);
    if (old != NULL)
        command = *old;
    c->context = command.token;
    c->replaced_token = command.replaced_token;
    struct lock_file *name = lock_file_find(fs, &n->from);
    if (name != NULL)
        lock_file_begin_move(name);
    if (source != NULL)
        source->is_moving = true;
    file_change_send(c, &command);
    buf_deinit(&absent_owners);
}

static bool replaces_free_lock(struct fs *fs, const struct names *n)
{
    return n->replaces && inode_free_lock_at(&fs->inodes, n->to.path) != NULL;
}

static void rename_names(fuse_req_t req,
                         const struct names *n,
                         const struct inode *from,
                         const struct inode *to)
{
    struct fs *fs = fuse_request_fs(req);
    struct lease *lease = lease_to_publish(req, n);
    const struct pending_command *old =
        pending_commands_find(fs, LOCK_OP_RENAME, n->from.path, n->to.path);
    bool is_lease = lease == NULL && leases_find_live(&fs->leases, n->from.path) != NULL;
    if (request_progress(fs) == 0 && old != NULL && (old->command->flags & LOCK_F_FILE) != 0)
        rename_file(req, n, leases_find(&fs->leases, old->command->token), old->command);
    else if (request_progress(fs) != 0 || old != NULL || is_lease)
        rename_lock(req, n);
    else if ((lease == NULL && !permission_to_remove_in(req, from)) ||
             (replaces_free_lock(fs, n) && !permission_to_remove_in(req, to)))
        (void)fs_reply_err(req, EPERM);
    else
        rename_file(req, n, lease, NULL);
}

void ops_rename(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                fuse_ino_t new_parent,
                const char *new_name,
                unsigned flags)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *from, *to;
    char *path = NULL, *new_path = NULL;
    if (inotify_is_replay_request(req)) {
        inotify_reply_rename(req, parent, name, new_parent, new_name);
        return;
    }

    int r = (flags & ~(unsigned)RENAME_NOREPLACE) == 0 ? 0 : -EINVAL;
    if (r == 0)
        r = inode_child(&fs->inodes, parent, name, &from, &path);
    if (r == 0)
        r = inode_child(&fs->inodes, new_parent, new_name, &to, &new_path);
    struct deferred_call call = {.op = DEFERRED_RENAME,
                                 .ino = parent,
                                 .name = name,
                                 .new_parent = new_parent,
                                 .new_name = new_name,
                                 .flags = flags};
    if (r != 0) {
        (void)fs_reply_err(req, -r);
    } else if (!deferred_call_start(req, own_lease(req, path, S_IFREG), &call)) {
        from->asked_mono_ns = to->asked_mono_ns = 0; /* The parents' cached times become stale. */
        struct names n = {target_of_name(from, path), target_of_name(to, new_path), new_parent,
                          (flags & RENAME_NOREPLACE) == 0};
        rename_names(req, &n, from, to);
    }
    free(path);
    free(new_path);
}
