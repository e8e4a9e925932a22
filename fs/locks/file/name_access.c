#include "fs/locks/file/name_access.h"

#include "fs/host/sys/open_files.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/user_access.h"
#include "fs/state/fuse/fuse_request.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <fcntl.h>

static bool allows(const struct buf *credentials, struct ownership o, uint32_t needs)
{
    return credentials_allow(buf_bytes(credentials), o.uid, o.gid, o.perm, needs);
}

/* Append the caller's credentials.  If /proc hides the groups, the access `needs` that the kernel
 * has granted to `checked` (may be NULL) can still prove one of them. */
static void
read_credentials(fuse_req_t req, const struct inode *checked, uint32_t needs, struct buf *out)
{
    gid_t groups[CREDENTIALS_GROUPS_MAX];
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct access_user user = {.uid = caller->uid, .gid = caller->gid, .groups = groups};
    int n = 0;
    if (user.uid != 0)
        n = open_files_groups((uint32_t)caller->pid, CREDENTIALS_GROUPS_MAX, groups);
    if (n < 0) /* libfuse reads /proc again, but accepts a list of any length. */
        n = fuse_req_getgroups(req, CREDENTIALS_GROUPS_MAX, groups);
    if (n >= 0)
        user.n_groups = (size_t)n < CREDENTIALS_GROUPS_MAX ? (size_t)n : CREDENTIALS_GROUPS_MAX;
    else if (checked != NULL && !checked->admits_waiters &&
             !user_access_allowed(&user, checked->uid, checked->gid, checked->perm,
                                  needs & (NEEDS_READ | NEEDS_WRITE)))
        groups[user.n_groups++] = checked->gid;
    user_access_credentials(&user, out);
}

void name_access_credentials(fuse_req_t req, struct buf *out)
{
    read_credentials(req, NULL, 0, out);
}

ProtobufCBinaryData name_access_for_totals(uid_t uid)
{
    return pack_binary(bytes_str(uid == 0 || uid == getuid() ? "" : CREDENTIALS_OTHER_USER));
}

/* Return true if the kernel has checked the caller against the inode's own file. */
static bool is_checked(const struct inode *i)
{
    return i->file_id != 0 && !i->has_name_ownership && !i->had_other_ownership;
}

static uid_t uid_of(const struct buf *credentials)
{
    return credentials->size > 0 ? credentials_id(buf_bytes(credentials), 0) : 0;
}

/* Return true if the user has a descriptor that created the inode's name and has the access
 * `granted`. */
static bool has_created(const struct inode *inode, uid_t uid, uint32_t granted)
{
    const struct handle *h;
    LIST_FOREACH(h, &inode->handles, in_inode) {
        if (h->is_creator && uid_of(&h->credentials) == uid && (h->granted & granted) == granted)
            return true;
    }
    return false;
}

void name_access_create(fuse_req_t req, struct handle *h)
{
    h->is_creator = true;
    h->credentials.size = 0; /* The previous daemon may have handled the request. */
    if (h->inode->file_id == 0)
        read_credentials(req, h->inode->parent, NEEDS_WRITE, &h->credentials);
}

int name_access_open(fuse_req_t req, struct handle *h, int flags)
{
    const struct inode *i = h->inode;
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    uint32_t needs = ((flags & O_ACCMODE) != O_WRONLY ? NEEDS_READ : 0) |
                     ((flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY ? NEEDS_WRITE : 0);
    h->credentials.size = 0;
    if (is_checked(i) && h->referent.scope == SCOPE_FILE)
        return 0;
    read_credentials(req, i, needs, &h->credentials);
    bool is_allowed = is_checked(i) || allows(&h->credentials, inode_ownership(i), needs);
    if (is_allowed && !i->has_name_ownership)
        name_access_granted(h, needs);
    if (!i->admits_waiters)
        return 0;
    if (i->parent == NULL || !permission_by_mode(req, i->parent, USER_ACCESS_WRITE))
        return is_allowed ? 0 : EACCES;
    /* The caller would have created the name if it had been free.  OPEN has no mode or umask. */
    h->ownership = (struct ownership){caller->uid, inode_group_for(i->parent, caller->gid),
                                      0666u & ~open_files_umask((uint32_t)caller->pid)};
    return 0;
}

/* mkstemp(3) creates such a lease, which can become an ordinary file that others must not lock. */
static bool is_private_in_sticky(fuse_req_t req, const struct inode *inode)
{
    return inode->kind == INODE_HOLD && !inode->admits_waiters &&
           (inode->parent->perm & S_ISVTX) != 0 &&
           !permission_by_mode(req, inode, USER_ACCESS_READ) &&
           !permission_by_mode(req, inode, USER_ACCESS_WRITE);
}

/* Return true for a name in a directory that a group shares, as `holdfast user add --group` makes.
 * It admits waiters from the start, because the kernel ignores a reply with a new mode if another
 * open truncates the name meanwhile, and then refuses the caller. */
static bool is_name_of_team(const struct inode *inode)
{
    return inode->kind == INODE_FREE &&
           (inode->parent->perm & (S_ISGID | S_IWGRP | S_ISVTX)) == (S_ISGID | S_IWGRP);
}

void name_access_admit(fuse_req_t req, struct inode *inode)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    if (uid == 0 || inode->file_id != 0 || inode->type != S_IFREG || inode->parent == nullptr ||
        inode->has_other_users || (inode->kind == INODE_HOLD && inode->admits_waiters))
        return;
    inode->has_user = true;
    bool has_access =
        uid == inode->uid || permission_by_mode(req, inode, USER_ACCESS_READ | USER_ACCESS_WRITE);
    if ((has_access && !is_name_of_team(inode)) ||
        !permission_by_mode(req, inode->parent, USER_ACCESS_WRITE))
        return;
    if (is_private_in_sticky(req, inode))
        return;
    inode->has_other_users = true;
    inode_admit_waiters(inode);
}

bool name_access_sees_real_mode(fuse_req_t req, const struct inode *inode)
{
    return inode_has_two_modes(inode) &&
           (fuse_req_ctx(req)->uid == 0 || fuse_req_ctx(req)->uid == inode->uid ||
            permission_by_mode(req, inode, USER_ACCESS_READ | USER_ACCESS_WRITE) ||
            inode->parent == nullptr || !permission_by_mode(req, inode->parent, USER_ACCESS_WRITE));
}

bool name_access_has_waiter_only(const struct inode *inode)
{
    const struct handle *h;
    if (inode->file_id != 0)
        return false;
    LIST_FOREACH(h, &inode->handles, in_inode) {
        if (!allows(&h->credentials, inode_ownership(inode), NEEDS_READ))
            return true;
    }
    return false;
}

void name_access_caller(fuse_req_t req, const struct inode *inode, uint32_t needs, struct buf *out)
{
    /* For fchmod(2) and fchown(2), the kernel relies on the owner that it saw last. */
    if (needs == NEEDS_OWNER && fuse_req_ctx(req)->uid == inode->uid)
        user_access_credentials(&(struct access_user){.uid = inode->uid, .gid = inode->gid}, out);
    /* A creator that has given its file away passes the kernel's check only by a capability. */
    else if (inode->type != S_IFDIR && !is_checked(inode) &&
             !has_created(inode, fuse_req_ctx(req)->uid, NEEDS_OWNER))
        read_credentials(req, inode, needs, out);
}

struct ownership name_access_creator(fuse_req_t req, const struct inode *inode)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    const struct handle *h;
    if (inode->uid == uid || inode->n_open == 0 || is_checked(inode))
        return inode_ownership(inode);
    /* The kernel does not report which descriptor fchmod(2) or futimens(2) uses. */
    LIST_FOREACH(h, &inode->handles, in_inode) {
        if (h->ownership.uid == uid)
            return h->ownership;
    }
    return inode_ownership(inode);
}

bool name_access_may_change(fuse_req_t req, const struct inode *inode)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    return !inode->admits_waiters || name_access_creator(req, inode).uid == uid ||
           permission_by_mode(req, inode, USER_ACCESS_WRITE);
}

bool name_access_allows(const struct buf *credentials, const Hf__Node *node, uint32_t needs)
{
    const Hf__File *f = node->file;
    if (f != NULL)
        return allows(credentials, (struct ownership){f->uid, f->gid, f->perm}, needs);
    const Hf__Hold *h = node->n_holds > 0 ? node->holds[0] : NULL;
    return h == NULL || allows(credentials, (struct ownership){h->uid, h->gid, h->perm}, needs);
}

bool name_access_may_read(const struct handle *h, const Hf__Node *node)
{
    return (h->granted & NEEDS_READ) != 0 || name_access_allows(&h->credentials, node, NEEDS_READ);
}

void name_access_granted(struct handle *h, uint32_t needs)
{
    if (h->credentials.size == 0 || h->inode->file_id == 0)
        return;
    h->granted |= needs | NEEDS_LOCK;
    handle_changed(h);
}

void name_access_keep(const struct inode *inode, struct ownership before, const struct buf *owner)
{
    struct handle *h;
    LIST_FOREACH(h, &inode->handles, in_inode) {
        uid_t uid = uid_of(&h->credentials);
        if (uid == uid_of(owner) && uid != inode->uid)
            name_access_granted(h, NEEDS_READ | NEEDS_WRITE | NEEDS_OWNER);
        else if (!inode->has_name_ownership && uid == before.uid)
            name_access_granted(h, NEEDS_READ | NEEDS_WRITE);
    }
}

bool name_access_checks_parent(fuse_req_t req, const struct inode *inode, const struct handle *h)
{
    uid_t uid = h != NULL ? uid_of(&h->credentials) : fuse_req_ctx(req)->uid;
    return inode->file_id == 0 && !has_created(inode, uid, 0);
}

void name_access_require(const struct handle *h, uint32_t needs, Hf__Command *command)
{
    if (h->credentials.size == 0)
        return;
    command->credentials = pack_binary(buf_bytes(&h->credentials));
    command->needs = needs | ((h->granted & needs) == needs ? NEEDS_IF_REPLACED : 0);
}

bool name_access_excludes(const struct inode *inode, const Hf__Node *node)
{
    const struct handle *h;
    if (node == NULL || inode->n_open == 0 || is_checked(inode) ||
        (node->file->perm & 044u) == 044u)
        return false;
    LIST_FOREACH(h, &inode->handles, in_inode) {
        if (!name_access_may_read(h, node))
            return true;
    }
    return false;
}
