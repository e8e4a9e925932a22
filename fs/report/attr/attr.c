#include "fs/report/attr/attr.h"

#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/name_kind.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

static bool is_releasing(const struct fs *fs, const Hf__Hold *hold)
{
    return hold->session_bound && lock_owner_is_closed(fs, pack_bytes(hold->owner));
}

/* Return true if a lease that is being released is already hidden on this mount. It stays visible
 * while a caller waits for the release, because other hosts may still see it as held.  A lease that
 * becomes a file stays visible until that file exists, because the name is never free. */
static bool is_gone(const struct lease *h, const Hf__Node *node)
{
    return h->state == LEASE_RELEASING && (!h->for_request || (h->left && node->file != NULL));
}

const Hf__Hold *attr_hold(const struct fs *fs, const Hf__Node *node)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *shown = node->holds[i];
        const struct lease *h = leases_find(&fs->leases, shown->token);
        if (h != NULL ? !is_gone(h, node) : !is_releasing(fs, shown))
            return shown;
    }
    return NULL;
}

mode_t attr_type_of_kind(uint32_t kind)
{
    return kind == LOCK_KIND_MKDIR || kind == LOCK_KIND_DIRECTORY ? S_IFDIR
           : kind == LOCK_KIND_SYMLINK                            ? S_IFLNK
                                                                  : S_IFREG;
}

static uint64_t file_id_of(const Hf__Hold *hold)
{
    return hold->file_token != 0 ? hold->file_token : hold->token;
}

uint64_t attr_file_number(const Hf__Hold *hold)
{
    return inode_hold_number(file_id_of(hold));
}

void attr_update_hold(struct inode *inode, const Hf__Node *node, const Hf__Hold *hold)
{
    bool is_directory = inode->kind == INODE_HOLD && attr_type_of_kind(hold->kind) == S_IFDIR;
    if (is_directory && node->type == LOCK_NODE_DIRECTORY) {
        inode_set_ownership(inode, (struct ownership){node->uid, node->gid, node->perm & 07777u});
    } else if (node->file == NULL) {
        /* Only a directory can be setuid, setgid or sticky. */
        uint32_t perm = hold->perm & (is_directory ? 07777u : 0777u);
        inode_set_ownership(inode, (struct ownership){hold->uid, hold->gid, perm});
        if (hold->kind == LOCK_KIND_API)
            inode_admit_waiters(inode);
    }
    uint64_t ctime_ns = hold->renewed_wall_ms * NS_PER_MS;
    inode_set_times(inode, hold->mtime_ns != 0 ? hold->mtime_ns : ctime_ns, ctime_ns);
    if (inode->kind != INODE_HOLD)
        return;
    inode_set_type(inode, attr_type_of_kind(hold->kind));
    inode_show_file(inode, file_id_of(hold));
    inode_set_links(inode, inode->type == S_IFDIR ? 2 : hold->n_links > 1 ? hold->n_links : 1);
    inode_set_size(inode, inode->type == S_IFLNK ? (off_t)hold->note.len : 0);
}

bool attr_has_hold(const Hf__Node *node, uint64_t token)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        if (node->holds[i]->token == token)
            return true;
    }
    return false;
}

bool attr_reads_report(const struct fs *fs,
                       const struct inode *inode,
                       const Hf__Node *node,
                       enum read_role role)
{
    const Hf__Hold *hold = attr_hold(fs, node);
    /* Another client's shared lease must not hide the reader's own shared lock. */
    for (size_t i = 0; hold != NULL && !hold->session_bound && i < node->n_holds; i++) {
        if (node->holds[i]->session_bound)
            hold = node->holds[i];
    }
    const struct lease *own = hold != NULL ? leases_find(&fs->leases, hold->token) : NULL;
    struct read_case c = {.hold = hold,
                          .file = node->file,
                          .is_tree_lock = tree_lock_is_at(inode->path),
                          .is_pinned = own != NULL && own->use != LEASE_UNPINNED,
                          .role = role};
    return read_rule_gives_report(fs->options, c);
}

void attr_update_file(struct fs *fs, struct inode *inode, const Hf__Node *node)
{
    const Hf__File *f = node->file;
    if (f == NULL)
        return;
    bool is_leased = inode->kind == INODE_HOLD && attr_has_hold(node, inode->id);
    /* Without `-o files`, a lease locks the name and its contents end with it, so its inode is not
     * bound to that file.  A waiter for the name then has no bearing on the attributes. */
    if (!is_leased || fs->options->files || f->hold_token == 0) {
        if (flock_may_have_left(fs, inode, node))
            return;
        bind_inode_to_file(fs, inode, f->id);
    }
    referent_set_leased(inode, is_leased);
    if (inode->kind == INODE_FREE)
        inode_set_type(inode, f->symlink ? S_IFLNK : S_IFREG);
    inode_set_links(inode, f->n_links);
    inode_show_file(inode, f->id);
    inode_set_ownership(inode, (struct ownership){f->uid, f->gid, f->perm & 0777u});
    inode_set_times(inode, f->mtime_ns, f->changed_wall_ms * NS_PER_MS + f->changed_ns);
    /* A report has no size before it is read.  A holder that reads contents instead finds none. */
    inode_set_size(inode, attr_reads_report(fs, inode, node, READ_BY_OTHER) ? 0 : (off_t)f->size);
}

void attr_update_directory(struct inode *inode, const Hf__Node *node, uint64_t asked_mono_ns)
{
    if (asked_mono_ns < inode->asked_mono_ns)
        return;
    inode->asked_mono_ns = asked_mono_ns;
    inode_store_ownership(inode, (struct ownership){node->uid, node->gid, node->perm & 07777u});
    uint64_t ctime_ns = node->changed_wall_ms * NS_PER_MS + node->changed_ns;
    inode_set_times(inode, node->mtime_ns != 0 ? node->mtime_ns : ctime_ns, ctime_ns);
}

void attr_inode(const struct inode *inode, struct stat *ret_stat)
{
    struct stat st = {0};
    st.st_ino = inode_st_ino(inode);
    st.st_mode =
        inode->perm | inode->type | (inode->admits_waiters && inode->file_id == 0 ? 0666u : 0);
    st.st_nlink = inode->n_links;
    st.st_uid = inode->uid;
    st.st_gid = inode->gid;
    st.st_blksize = 4096;
    st.st_size = inode->size;
    st.st_mtim.tv_sec = (time_t)(inode->time_ns / NS_PER_S);
    st.st_mtim.tv_nsec = (long)(inode->time_ns % NS_PER_S);
    st.st_atim = st.st_mtim;
    st.st_ctim.tv_sec = (time_t)(inode->changed_ns / NS_PER_S);
    st.st_ctim.tv_nsec = (long)(inode->changed_ns % NS_PER_S);
    *ret_stat = st;
}

void attr_reply(fuse_req_t req, const struct inode *inode, double timeout_s)
{
    struct stat st;
    attr_inode(inode, &st);
    if (req != NULL)
        (void)fs_reply_attr(req, &st, timeout_s);
}

bool attr_reply_entry(fuse_req_t req, struct inode *inode, double timeout_s)
{
    struct fuse_entry_param entry = {.ino = inode->number, .attr_timeout = timeout_s};
    if (req == NULL)
        return false;
    attr_inode(inode, &entry.attr);
    inode_looked_up(inode);
    if (fs_reply_entry(req, &entry) == 0)
        return true;
    inode_forget(inode->table, inode->number, 1);
    return false;
}

bool attr_inode_locked(struct fs *fs, const struct inode *inode, struct stat *ret_stat)
{
    if (inode->kind != INODE_HOLD || inode->file_id != 0 || !lock_owners_on_inode(fs, inode))
        return false;
    const struct inode *shown = inode_free_lock_at(&fs->inodes, inode->path);
    if (shown == NULL || shown->file_id != 0)
        shown = lock_file_of(fs, inode)->inode;
    if (shown == NULL) /* The mount knew a file at the name when the lock was requested. */
        shown = inode;
    /* The name's inode has no owner or mode before its first lookup. */
    attr_inode(shown->n_lookups > 0 ? shown : inode, ret_stat);
    ret_stat->st_nlink = 1;
    /* A lock without a pinned number dates from before a live upgrade. */
    ret_stat->st_ino = inode_st_ino(inode->pinned != 0 ? inode : shown);
    return true;
}

double attr_directory_fresh_s(const struct fs *fs, const struct inode *inode)
{
    uint64_t until = inode->asked_mono_ns + dircache_period_ns(&fs->dircache, fs->options);
    uint64_t now = clock_mono_ns(clock_system());
    return inode->asked_mono_ns != 0 && now < until ? (double)(until - now) / NS_PER_S : 0;
}

bool attr_changes_remotely(const struct fs *fs, const struct inode *inode)
{
    if (inode->file_id != 0 || inode->kind == INODE_FREE)
        return true;
    if (inode->kind != INODE_HOLD || inode->type != S_IFREG || inode->is_local)
        return false;
    return inode->size > 0 ||
           name_kind_after(fs->options, NAME_FREE, CALL_EXCL, inode->path) == NAME_LOCK_FILE;
}

double attr_timeout_s(const struct fs *fs, const struct inode *inode)
{
    if (inode->kind == INODE_DIRECTORY)
        return attr_directory_fresh_s(fs, inode);
    if (inode_has_two_modes(inode))
        return 0;
    if (inode->kind == INODE_FREE && inode->file_id == 0 && fs->options->files)
        return 0; /* Another host can create the file at any moment. */
    /* fstat(2) and lseek(2) must immediately see another host's changes to an open file. */
    return inode->n_open > 0 && attr_changes_remotely(fs, inode) ? 0 : ATTR_LOCK_TIMEOUT_S;
}

/* The name's inode must not become a file that left the name before the name was opened, or that
 * took the name after its lock had moved. */
static bool
may_bind(const struct fs *fs, const struct inode *name, uint64_t index, const Hf__Node *node)
{
    return !inode_outdates(name, index) && !flock_may_have_left(fs, name, node);
}

struct inode *attr_file_inode(struct fs *fs,
                              struct inode *directory,
                              const char *path,
                              uint64_t file_id,
                              uint64_t index,
                              const Hf__Node *node)
{
    name_lock_bind_shown(fs, node, index);
    struct inode *inode = inode_of_file(&fs->inodes, file_id);
    if (inode != NULL && (inode_has_path(inode) || !name_lock_hide_unlinked(fs, inode))) {
        struct inode *other = inode_free_lock_at(&fs->inodes, path);
        inode_ref(inode);
        bool is_open_here = other != NULL && other->n_open > 0 && other->parent == directory;
        if (is_open_here && !other->is_moving && may_bind(fs, other, index, node))
            name_lock_bind_inode(fs, other, file_id);
        if (node != NULL && node->file->n_links > 1 && strcmp(inode->path, path) != 0)
            name_lock_forget_name(fs, inode);
        inode_found(&fs->inodes, inode, directory, path);
    } else {
        if (inode != NULL) /* The reply does not update the hidden inode. */
            fs_notify_attr_changed(fs, inode->number);
        inode = inode_name(&fs->inodes, directory, path);
    }
    if (inode->file_id == 0 && !may_bind(fs, inode, index, node)) {
        inode_unref(&fs->inodes, inode);
        inode = inode_new_free(&fs->inodes, directory, path);
    }
    bind_inode_to_file(fs, inode, file_id);
    struct target name = target_of_name(directory, path);
    name_lock_bind(fs, &name, file_id, index);
    /* All descriptors of an inode share its page cache, which sendfile(2) reads without a request. */
    if (name_access_excludes(inode, node)) {
        fs_notify_attr_changed(fs, inode->number); /* The reply updates only the new inode. */
        inode_retire(&fs->inodes, inode);
        inode_unref(&fs->inodes, inode);
        inode = inode_new_free(&fs->inodes, directory, path);
        referent_bind(inode, file_id);
    }
    return inode;
}

/* Return true if the name resolves to the lease's inode, and false if the lease is held on a file
 * that has its own inode. */
static bool
is_shown_as_lease(struct fs *fs, const char *path, const Hf__Hold *hold, const Hf__File *file)
{
    struct inode *known = inode_of_lease(&fs->inodes, hold->token);
    uint64_t file_id = file != NULL ? file->id : 0;
    bool has_other_file = known != NULL && known->file_id != 0 && known->file_id != file_id;
    if (hold->session_bound || has_other_file || lock_owners_keep_inode(fs, known, path))
        return false;
    /* A shared lease survives another holder's unlink, which must not affect later descriptors. */
    if (known != NULL && hold->mode == LOCK_SHARED && name_lock_hide_unlinked(fs, known))
        return false;
    return file == NULL || !fs->options->files ||
           inode_hold_number(file_id) == attr_file_number(hold);
}

static struct inode *
lease_inode(struct fs *fs, struct inode *directory, const char *path, const Hf__Hold *hold)
{
    struct inode *inode = inode_hold(&fs->inodes, hold->token, path);
    const struct lease *own = leases_find(&fs->leases, hold->token);
    struct process_id process;
    /* If the mount knows another path for its own lease, that path is newer than the response. */
    if (own == NULL || strcmp(own->at->path, path) == 0)
        inode_found(&fs->inodes, inode, directory, path);
    if (hold->mode == LOCK_SHARED && !inode->is_shared) {
        inode->is_shared = true;
        inode_changed(inode);
    }
    inode->is_local = own != NULL || owner_parse(&fs->namer, pack_bytes(hold->owner), &process);
    return inode;
}

/* Return true if the name's inode is about to become the file that this mount is renaming.  After
 * ENOENT, the kernel waits for the rename and repeats the lookup. */
static bool is_moving(const struct fs *fs, const char *path)
{
    const struct inode *inode = inode_free_lock_at(&fs->inodes, path);
    return inode != NULL && inode->is_moving;
}

/* Update a directory's path from the current path of one of its entries. */
static void follow_directory(struct fs *fs, struct inode *directory, char *path)
{
    char *slash = strrchr(path, '/');
    if (directory == NULL || slash == NULL)
        return;
    *slash = '\0';
    inode_moved(&fs->inodes, directory, path);
    *slash = '/';
}

int attr_entry(struct fs *fs,
               struct inode *directory,
               const Hf__QueryReply *reply,
               uint64_t asked_mono_ns,
               struct fuse_entry_param *ret_entry,
               struct inode **ret_inode)
{
    const Hf__Node *node = reply->nodes[0];
    const Hf__Hold *hold = attr_hold(fs, node);
    char path[LOCK_PATH_BYTES_MAX + 1];
    struct inode *inode;
    if (node->path.len >= sizeof path)
        return -ENOENT;
    if (node->path.len > 0)
        memcpy(path, node->path.data, node->path.len);
    path[node->path.len] = '\0';
    follow_directory(fs, directory, path);
    if (node->file == NULL && fs->inodes.vacant_index < reply->index)
        fs->inodes.vacant_index = reply->index;
    if (hold == NULL && node->type == LOCK_NODE_DIRECTORY) {
        inode = inode_directory(&fs->inodes, node->directory_id, path);
        inode_found(&fs->inodes, inode, directory, path);
        attr_update_directory(inode, node, asked_mono_ns);
        inode->looked_up_mono_ns = inode->asked_mono_ns;
    } else if (hold != NULL && is_shown_as_lease(fs, path, hold, node->file)) {
        inode = lease_inode(fs, directory, path, hold);
    } else if (node->file != NULL) {
        inode = attr_file_inode(fs, directory, path, node->file->id, reply->index, node);
    } else if (hold != NULL && !is_moving(fs, path)) {
        inode = inode_name(&fs->inodes, directory, path);
    } else {
        return -ENOENT;
    }
    if (hold != NULL)
        attr_update_hold(inode, node, hold);
    attr_update_file(fs, inode, node);
    if (hold != NULL && hold->kind == LOCK_KIND_DIRECTORY && inode->kind == INODE_HOLD)
        inode_set_provisional_dir(&fs->inodes, inode);
    name_lock_move_private(fs, inode);
    name_lock_share_number(fs, inode);
    inode->former_file_id = name_lock_former_file(fs, node);
    inode->is_looked_up = node->n_holds < LOCK_LIST_MAX;
    inode->is_name_lock =
        node->file == NULL || (hold != NULL && !hold->follows && node->file->n_links < 2);
    inode->state = attr_lock_state(NULL, node);
    inode_changed(inode);
    struct fuse_entry_param e = {.ino = inode->number};
    attr_inode(inode, &e.attr);
    e.attr_timeout = attr_timeout_s(fs, inode);
    *ret_entry = e;
    *ret_inode = inode;
    return 0;
}

uint64_t attr_lock_state(const struct handle *h, const Hf__Node *node)
{
    uint64_t state = 0;
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *hold = node->holds[i];
        if (h == NULL || !handle_owns(h, hold->token, pack_bytes(hold->owner)))
            state += (hold->token * 4 + hold->mode) * UINT64_C(0x9e3779b97f4a7c15);
    }
    return state;
}
