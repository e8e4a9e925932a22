/* FUSE handlers for GETXATTR, LISTXATTR, SETXATTR and REMOVEXATTR.
 *
 * Only the namespace `user.` is supported, and only names below `user.holdfast.` need a query. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/lease_renew_release.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/attr.h"
#include "fs/report/attr/lock_report.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/duration.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/version.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/xattr.h>

#define PREFIX "user.holdfast."

enum xattr {
    XATTR_TOKEN,
    XATTR_OWNER,
    XATTR_TTL,
    XATTR_REMAINING,
    XATTR_MODE,
    XATTR_REPORT, /* The lock's whole status report, also if read(2) returns contents. */
    XATTR_COUNT,
};

static const char *const lock_names[XATTR_COUNT] = {
    [XATTR_TOKEN] = PREFIX "token", [XATTR_OWNER] = PREFIX "owner",
    [XATTR_TTL] = PREFIX "ttl_ms",  [XATTR_REMAINING] = PREFIX "remaining_ms",
    [XATTR_MODE] = PREFIX "mode",   [XATTR_REPORT] = PREFIX "report",
};

/* Directory attributes from which the CLI finds the cluster. Every directory has them, but only the
 * root lists them, because copy tools copy all listed attributes. */
static const char *const root_names[] = {PREFIX "cluster", PREFIX "mount"};

/* An unlisted directory attribute: the directory's path from the root of the file system. A bind
 * mount may show only a part of that path. */
static const char path_name[] = PREFIX "path";

/* An unlisted directory attribute that exists only with SOURCE `local`.  A client then knows that a
 * suspend of the host expires no lock. */
static const char local_name[] = PREFIX "local";

/* Directory attributes that listxattr(2) omits: the path and key of the mount's Unix socket for
 * local clients (fs/calls/proxy/proxy.h). A client that knows the key has proved its access to the
 * mount. */
static const char *const socket_names[] = {PREFIX "socket", PREFIX "socket_key"};

/* A GETXATTR or LISTXATTR that waits for the state of a lock. */
struct getxattr {
    struct fuse_request request;
    struct inode *inode; /* Holds a reference. */
    struct buf credentials;
    enum xattr what;
    size_t size; /* Size of the caller's buffer; 0 requests the value's size. */
};

/* Return the errno for an attribute that does not exist.  After EOPNOTSUPP, `ls -l` stops requesting
 * ACLs and SELinux labels on this mount.  After ENODATA, it would request both for every file, and
 * each request walks the file's path again. */
static int errno_of_absent(const char *name)
{
    return strncmp(name, "user.", strlen("user.")) == 0 ? ENODATA : EOPNOTSUPP;
}

static void reply_value(fuse_req_t req, const void *value, size_t value_size, size_t size)
{
    if (size == 0)
        (void)fs_reply_xattr(req, value_size);
    else if (size < value_size)
        (void)fs_reply_err(req, ERANGE);
    else
        (void)fs_reply_buf(req, value, value_size);
}

static void format_value(const Hf__Hold *h, enum xattr what, struct buf *out)
{
    switch (what) {
    case XATTR_TOKEN:
        buf_printf(out, "%" PRIu64, WIRE_SHOWN_TOKEN(h));
        break;
    case XATTR_OWNER:
        buf_add(out, h->owner.data, h->owner.len);
        break;
    case XATTR_TTL:
        buf_printf(out, "%" PRIu64, h->ttl_ms);
        break;
    case XATTR_REMAINING:
        buf_printf(out, "%" PRIu64, h->remaining_ms);
        break;
    case XATTR_MODE:
        buf_printf(out, "%s", lock_hold_mode_name(h->mode, h->limit));
        break;
    case XATTR_REPORT:
    case XATTR_COUNT:
        break;
    }
}

static const Hf__Hold *find_token(const Hf__Node *node, uint64_t token)
{
    for (size_t i = 0; i < node->n_holds; i++)
        if (node->holds[i]->token == token)
            return node->holds[i];
    return NULL;
}

static const Hf__Hold *find_owner(const Hf__Node *node, const char *owner)
{
    for (size_t i = 0; i < node->n_holds; i++)
        if (bytes_equal(pack_bytes(node->holds[i]->owner), bytes_str(owner)))
            return node->holds[i];
    return NULL;
}

/* Return the hold whose attributes to report, or NULL. A file with flock or fcntl locks can have
 * several holds; the caller's own is preferred. */
static const Hf__Hold *find_hold(struct getxattr *g, const Hf__Node *node)
{
    struct fs *fs = g->request.fs;
    struct target target = target_of_inode(g->inode);
    const Hf__Hold *lease = g->inode->kind == INODE_HOLD ? find_token(node, g->inode->id) : NULL;
    if (lease != NULL || (g->inode->kind == INODE_HOLD && g->inode->file_id == 0 &&
                          !lock_owners_on_inode(fs, g->inode)))
        return lease;
    const Hf__Hold *first = attr_hold(fs, node);
    if (first == NULL || node->n_holds == 1)
        return first;
    struct lineage caller;
    fuse_request_lineage(&g->request, &caller);
    const struct lock_owner *l =
        lock_owner_find_authorized(fs, &target, g->request.caller.uid, &caller);
    const Hf__Hold *own = l != NULL ? find_owner(node, l->text) : NULL;
    return own != NULL ? own : first;
}

static struct getxattr *getxattr_new(fuse_req_t req, struct inode *inode, size_t size)
{
    struct getxattr *g = xcalloc(1, sizeof *g);
    g->inode = inode;
    inode_ref(inode);
    g->size = size;
    fuse_request_init(&g->request, req, NULL);
    return g;
}

static void getxattr_free(struct getxattr *g)
{
    inode_unref(&g->request.fs->inodes, g->inode);
    buf_deinit(&g->credentials);
    free(g);
}

static void on_getxattr(void *arg, const struct client_reply *reply)
{
    struct getxattr *g = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    const Hf__Hold *hold = node != NULL ? find_hold(g, node) : NULL;
    fuse_req_t request = fuse_request_take(&g->request);
    if (request != NULL && node == NULL) {
        (void)fs_reply_err(request, error);
    } else if (request != NULL && hold == NULL) {
        (void)fs_reply_err(request, ENODATA); /* The lock is not held. */
    } else if (request != NULL && !name_access_allows(&g->credentials, node, NEEDS_READ)) {
        (void)fs_reply_err(request, EACCES);
    } else if (request != NULL) {
        struct buf value = BUF_INIT;
        if (g->what == XATTR_REPORT)
            lock_report_add(node, &value);
        else
            format_value(hold, g->what, &value);
        reply_value(request, value.data, value.size, g->size);
        buf_deinit(&value);
    }
    getxattr_free(g);
}

/* Reply to GETXATTR for an attribute that does not describe a lock. A lock that appears as a
 * directory has the attributes of a directory too. */
static void getxattr_other(fuse_req_t req, const struct inode *inode, const char *name, size_t size)
{
    struct fs *fs = fuse_request_fs(req);
    if (!S_ISDIR(inode->type))
        (void)fs_reply_err(req, errno_of_absent(name));
    else if (strcmp(name, root_names[0]) == 0)
        reply_value(req, fs->cluster, strlen(fs->cluster), size);
    else if (strcmp(name, root_names[1]) == 0)
        reply_value(req, version_text(), strlen(version_text()), size);
    else if (strcmp(name, path_name) == 0)
        reply_value(req, inode->path, strlen(inode->path), size);
    else if (fs->options->is_local && strcmp(name, local_name) == 0)
        reply_value(req, "yes", strlen("yes"), size);
    else if (fs->socket != NULL && strcmp(name, socket_names[0]) == 0)
        reply_value(req, fs->socket, strlen(fs->socket), size);
    else if (fs->socket != NULL && strcmp(name, socket_names[1]) == 0)
        reply_value(req, fs->socket_key, strlen(fs->socket_key), size);
    else
        (void)fs_reply_err(req, errno_of_absent(name));
}

static int find_name(const char *name, enum xattr *ret)
{
    for (unsigned i = 0; i < XATTR_COUNT; i++) {
        if (strcmp(name, lock_names[i]) == 0) {
            *ret = (enum xattr)i;
            return 0;
        }
    }
    return -ENODATA;
}

void ops_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size)
{
    struct inode *inode = inode_get(&fuse_request_fs(req)->inodes, ino);
    enum xattr what;
    if (inode == NULL) { /* As for the nodes of `.holdfast/` and of wait directories. */
        (void)fs_reply_err(req, errno_of_absent(name));
        return;
    }
    if (inode->kind == INODE_DIRECTORY || find_name(name, &what) < 0) {
        getxattr_other(req, inode, name, size);
        return;
    }
    struct getxattr *g = getxattr_new(req, inode, size);
    name_access_caller(req, inode, NEEDS_READ, &g->credentials);
    g->what = what;
    cluster_show(&g->request, target_of_inode(inode), SHOW_BRIEF, on_getxattr);
}

static void reply_names(fuse_req_t req, const char *const *names, size_t n, size_t size)
{
    struct buf list = BUF_INIT;
    for (size_t i = 0; i < n; i++)
        buf_add(&list, names[i], strlen(names[i]) + 1);
    reply_value(req, list.data, list.size, size);
    buf_deinit(&list);
}

/* Only a held lock has attributes, and copy tools fail if they cannot read a listed one. */
static void on_listxattr(void *arg, const struct client_reply *reply)
{
    struct getxattr *g = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    size_t n_names = 0;
    if (node != NULL && find_hold(g, node) != NULL)
        n_names = XATTR_COUNT;
    fuse_req_t request = fuse_request_take(&g->request);
    if (request != NULL && node == NULL)
        (void)fs_reply_err(request, error);
    else if (request != NULL)
        reply_names(request, lock_names, n_names, g->size);
    getxattr_free(g);
}

void ops_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
    struct inode *inode = inode_get(&fuse_request_fs(req)->inodes, ino);
    if (ino == INODE_ROOT) {
        reply_names(req, root_names, sizeof root_names / sizeof root_names[0], size);
    } else if (inode == NULL || inode->kind == INODE_DIRECTORY || inode->type == S_IFLNK) {
        reply_names(req, NULL, 0, size); /* The kernel refuses user attributes of symbolic links. */
    } else {
        struct getxattr *g = getxattr_new(req, inode, size);
        /* For an open file or a directory, the call may be flistxattr(2), which has no LOOKUP. */
        bool is_by_name = inode->type == S_IFREG && inode->n_open == 0;
        if (!is_by_name || !last_lookup_show(&g->request, ino, SHOW_BRIEF, on_listxattr))
            cluster_show(&g->request, target_of_inode(inode), SHOW_BRIEF, on_listxattr);
    }
}

static void on_ttl_set(struct lease_change *a, int error)
{
    fuse_request_reply_errno(&a->request, error);
}

/* Setting user.holdfast.ttl_ms renews the lease with that TTL. */
void ops_setxattr(
    fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags)
{
    const struct inode *inode = inode_get(&fuse_request_fs(req)->inodes, ino);
    struct written_command renew = {.verb = COMMAND_RENEW};
    enum xattr what;
    int error = 0;
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0 || inode == NULL || inode->kind != INODE_HOLD ||
        find_name(name, &what) < 0)
        error = EOPNOTSUPP;
    else if (what != XATTR_TTL)
        error = EPERM;
    else if (number_parse(bytes_of(value, size), &renew.ttl_ms) < 0 ||
             renew.ttl_ms < LOCK_TTL_MS_MIN || renew.ttl_ms > LOCK_TTL_MS_MAX)
        error = EINVAL;
    else if ((flags & XATTR_CREATE) != 0)
        error = EEXIST;
    if (error != 0)
        (void)fs_reply_err(req, error);
    else {
        if (inode->type == S_IFDIR)
            renew.mtime_ns = inode->time_ns; /* Setting an attribute keeps a directory's mtime. */
        struct target target = target_of_inode(inode);
        lease_change_start(req, &target, NULL, &renew, 0, on_ttl_set);
    }
}

void ops_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
    (void)ino;
    bool ours = strncmp(name, PREFIX, strlen(PREFIX)) == 0;
    (void)fs_reply_err(req, ours ? EPERM : errno_of_absent(name));
}
