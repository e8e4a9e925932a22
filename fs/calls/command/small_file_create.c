#include "fs/calls/command/small_file_create.h"

#include "fs/calls/command/create_reply.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/user_access.h"
#include "fs/report/attr/attr.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

struct creation {
    struct fuse_request request;
    struct inode *directory; /* Holds a reference. */
    struct inode *existing;  /* The file that is being truncated, with a reference; or NULL. */
    struct target name;      /* The name to create; an owned copy. */
    char *link_text;         /* Target of the symbolic link; NULL for a regular file. Owned. */
    struct fuse_file_info fi;
    uint32_t perm;
    gid_t gid;
    uint64_t mtime_ns;
    bool is_retry; /* The kernel has used its only retry of this system call. */
};

static void finish(struct creation *c, int error)
{
    struct inode_table *inodes = &c->request.fs->inodes;
    fuse_request_reply_errno(&c->request, error);
    if (c->existing != NULL)
        inode_unref(inodes, c->existing);
    inode_unref(inodes, c->directory);
    target_free(&c->name);
    free(c->link_text);
    free(c);
}

static void reply(struct creation *c, struct inode *inode)
{
    struct fs *fs = c->request.fs;
    fuse_req_t request = fuse_request_take(&c->request);
    if (request == NULL || c->link_text != NULL) {
        (void)attr_reply_entry(request, inode, 0);
        return;
    }
    struct handle *handle = handle_new(fs, c->request.unique, inode, NULL);
    referent_apply(handle, ON_NARROW);
    if (inode->admits_waiters)
        handle->ownership = (struct ownership){c->request.caller.uid, c->gid, c->perm};
    (void)create_reply(request, handle, c->fi, 0);
}

static void send_create(struct creation *c);

/* ---- The name was taken after the kernel's lookup ---- */

static void on_truncated(void *arg, const struct client_result *r)
{
    struct creation *c = arg;
    struct inode *inode = c->existing;
    if (r->status == 0 && r->result->code == LOCK_NOT_FOUND) {
        c->existing = NULL;
        inode_unref(&c->request.fs->inodes, inode);
        send_create(c);
        return;
    }
    int error =
        r->status != 0 ? errno_of_status(r->status) : errno_of_code(ERRNO_FILE, r->result->code);
    if (error == 0) {
        inode_set_size(inode, 0);
        reply(c, inode);
    }
    finish(c, error);
}

static void truncate_existing(struct creation *c)
{
    struct target file = target_of_inode(c->existing);
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path;
    target_command(&file, &command, &path);
    command.op = LOCK_OP_WRITE;
    command.flags = LOCK_F_CUT;
    command.token = command.file_id == 0 ? file.file_id : 0;
    command.uid = command.gid = command.perm = UINT32_MAX;
    command.mtime_ns = c->mtime_ns;
    request_progress_set(c->request.fs, c->request.unique, 1);
    int error = cluster_request(&c->request, &command, on_truncated, c);
    if (error != 0)
        finish(c, error);
}

/* Check whether a CREATE may open a file that turns out to exist; return 0 or a positive errno. The
 * kernel assumes a new file, so it has checked neither the type nor the mode of the existing
 * one. */
static int refusal(const struct creation *c, const struct inode *inode)
{
    int access_mode = c->fi.flags & O_ACCMODE;
    bool writes = access_mode != O_RDONLY || (c->fi.flags & O_TRUNC) != 0;
    if (inode->type == S_IFDIR)
        return EISDIR;
    /* Only the kernel can follow a symbolic link, and ESTALE makes it look the name up again. */
    if (inode->type != S_IFREG)
        return c->is_retry ? EAGAIN : ESTALE;
    if (inode->admits_waiters) /* The caller may create the name, and so may wait for it. */
        return 0;
    if ((writes && !permission_by_mode(c->request.req, inode, USER_ACCESS_WRITE)) ||
        (access_mode != O_WRONLY && !permission_by_mode(c->request.req, inode, USER_ACCESS_READ)))
        return EACCES;
    return 0;
}

static void on_existing(void *arg, const struct client_reply *r)
{
    struct creation *c = arg;
    struct fuse_entry_param entry;
    int error;
    const Hf__Node *node = cluster_shown_node(r, &error);
    if (node == NULL || !fuse_request_waiting(&c->request)) {
        finish(c, error);
        return;
    }
    if (attr_entry(c->request.fs, c->directory, r->query, 0, &entry, &c->existing) < 0) {
        send_create(c); /* The file was removed concurrently. */
        return;
    }
    name_access_admit(c->request.req, c->existing);
    error = refusal(c, c->existing);
    if (error == 0 && (c->fi.flags & O_TRUNC) != 0 && c->existing->file_id != 0) {
        truncate_existing(c);
        return;
    }
    if (error == 0)
        reply(c, c->existing);
    finish(c, error);
}

/* ---- Creating ---- */

static void created(struct creation *c, const Hf__Result *result)
{
    struct fs *fs = c->request.fs;
    struct inode *inode =
        attr_file_inode(fs, c->directory, c->name.path, result->token, result->index, NULL);
    inode_set_type(inode, c->link_text != NULL ? S_IFLNK : S_IFREG);
    inode_set_size(inode, c->link_text != NULL ? (off_t)strlen(c->link_text) : 0);
    inode_set_links(inode, 1);
    inode_set_ownership(inode, (struct ownership){c->request.caller.uid, c->gid, c->perm});
    inode_set_times(inode, c->mtime_ns, c->mtime_ns);
    inode_entries_changed(&fs->inodes, c->directory->number);
    reply(c, inode);
    inode_unref(&fs->inodes, inode);
}

static void on_created(void *arg, const struct client_result *r)
{
    struct creation *c = arg;
    int error =
        r->status != 0 ? errno_of_status(r->status) : errno_of_code(ERRNO_ACQUIRE, r->result->code);
    bool may_open = c->link_text == NULL && (c->fi.flags & O_EXCL) == 0;
    if (error == 0)
        created(c, r->result);
    if (error == EEXIST && may_open && fuse_request_waiting(&c->request))
        cluster_show(&c->request, c->name, SHOW_BRIEF, on_existing);
    else
        finish(c, error);
}

static void send_create(struct creation *c)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path;
    target_command(&c->name, &command, &path);
    command.op = LOCK_OP_WRITE;
    command.flags = LOCK_F_MAKE | LOCK_F_CREATE;
    if (c->link_text != NULL) {
        command.kind = LOCK_KIND_SYMLINK;
        command.note = pack_binary(bytes_str(c->link_text));
    }
    command.uid = c->request.caller.uid;
    command.gid = c->gid;
    command.perm = c->perm;
    command.mtime_ns = c->mtime_ns;
    bool is_late = clock_mono_ns(clock_system()) >= c->request.until_mono_ns;
    int error = is_late ? ETIMEDOUT : cluster_request(&c->request, &command, on_created, c);
    if (error != 0)
        finish(c, error);
}

/* Allocate the state for creating `name` in `parent`.
 * Return: NULL if the name is invalid; the request has then been failed. */
static struct creation *
creation_new(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct inode *directory;
    char *path;
    int r = inode_child(&fuse_request_fs(req)->inodes, parent, name, &directory, &path);
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return NULL;
    }
    struct creation *c = xcalloc(1, sizeof *c);
    fuse_request_init(&c->request, req, NULL);
    c->is_retry = c->request.fs->fuse.current.is_retry;
    c->directory = directory;
    inode_ref(directory);
    c->name = target_of_name(directory, path);
    c->perm = (uint32_t)mode & 0777u;
    c->gid = inode_group_for(directory, c->request.caller.gid);
    c->mtime_ns = clock_wall_ns(clock_system());
    return c;
}

void small_file_create_regular(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct creation *c = creation_new(req, parent, name, mode);
    if (c == NULL)
        return;
    c->fi = *fi;
    if (request_progress(c->request.fs) != 0) /* The previous daemon may have truncated the file. */
        finish(c, ETIMEDOUT);
    else
        send_create(c);
}

void small_file_create_symlink(fuse_req_t req,
                               fuse_ino_t parent,
                               const char *name,
                               const char *text)
{
    struct creation *c = creation_new(req, parent, name, 0777);
    if (c == NULL)
        return;
    c->link_text = xstrdup(text);
    send_create(c);
}
