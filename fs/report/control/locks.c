/* The directory `.holdfast/locks/`, a mirror of the mount's tree that shows who holds each lock.
 *
 * Directories appear as directories. Everything else, including a lock directory, appears as a file
 * that contains the lock's report, whatever its contents, and is empty while the lock is
 * free. Owners and modes are those of the originals without write permission, so reading a report
 * needs read access to the lock file.
 *
 * An inode represents only a path, and exists while the kernel references it. Every lookup queries
 * the cluster. */
#include "fs/report/control/control_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/listing_read.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/report/watch/unused_names.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/protocol.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

static struct control_view *view_find(const struct control *c, fuse_ino_t number)
{
    struct control_view *v;
    uint64_t key = number;
    HASH_FIND(hh, c->views, &key, sizeof key, v);
    return v;
}

struct control_view *control_view_new(struct control *c, uint64_t number, char *key)
{
    struct control_view *v = xcalloc(1, sizeof *v);
    v->number = number;
    v->key = key;
    HASH_ADD(hh, c->views, number, sizeof v->number, v);
    HASH_ADD_KEYPTR(hh_key, c->views_by_key, v->key, strlen(v->key), v);
    saved_begin(&c->fs->saved, &v->saved, &control_view_saved_type, 0);
    return v;
}

static struct control_view *view_need(struct control *c, const char *path, bool is_directory)
{
    size_t size = strlen(path);
    char *key = xmalloc(size + 2);
    struct control_view *v;
    memcpy(key, path, size);
    memcpy(key + size, is_directory ? "/" : "", is_directory ? 2 : 1);
    HASH_FIND(hh_key, c->views_by_key, key, strlen(key), v);
    if (v != NULL) {
        free(key);
        return v;
    }
    return control_view_new(c, CONTROL_VIEW_BIT | CONTROL_BIT | ++c->n_views_made, key);
}

static void view_free(struct control *c, struct control_view *v)
{
    assert(c->views != NULL && c->views_by_key != NULL); /* Both tables contain `v`. */
    HASH_DELETE(hh, c->views, v);
    HASH_DELETE(hh_key, c->views_by_key, v);
    saved_end(&c->fs->saved, &v->saved);
    /* An open handle can outlive this inode while an interrupted request is in flight. */
    while (!LIST_EMPTY(&v->text.readers))
        control_handle_detach(LIST_FIRST(&v->text.readers));
    free(v->key);
    free(v);
}

void control_locks_forget(struct control *c, fuse_ino_t number, uint64_t n_lookups)
{
    struct control_view *v = view_find(c, number);
    if (v == NULL)
        return;
    v->n_lookups -= n_lookups < v->n_lookups ? n_lookups : v->n_lookups;
    saved_changed(&c->fs->saved, &v->saved);
    if (v->n_lookups == 0)
        view_free(c, v);
}

void control_locks_free(struct control *c)
{
    struct control_view *v, *next;
    HASH_ITER(hh, c->views, v, next)
    {
        view_free(c, v);
    }
}

char *control_locks_path(const struct control *c, fuse_ino_t number)
{
    const struct control_view *v = view_find(c, number);
    if (v == NULL)
        return number == CONTROL_NUMBER(CONTROL_LOCKS) ? xstrdup("") : NULL;
    char *path = xstrdup(v->key);
    size_t size = strlen(path);
    if (path[size - 1] == '/')
        path[size - 1] = '\0';
    return path;
}

bool control_locks_stat(const struct control *c, fuse_ino_t number, struct stat *ret_stat)
{
    const struct control_view *v = view_find(c, number);
    if (v != NULL)
        *ret_stat = v->attr;
    return v != NULL;
}

struct report_snapshot *control_snapshot(struct control *c, fuse_ino_t node)
{
    struct control_view *v = view_find(c, node);
    uint64_t file = node - CONTROL_NUMBER(0);
    if (v != NULL)
        return S_ISREG(v->attr.st_mode) ? &v->text.snapshot : NULL;
    bool is_text = file > CONTROL_DIRECTORY && file < CONTROL_LOCKS && file != CONTROL_EVENTS;
    return is_text ? &c->texts[file].snapshot : NULL;
}

/* Get the attributes that `.holdfast/locks` shows for a directory, file or lock in a cluster
 * response. Return: false if nothing exists at that path. */
static bool attr_of(const struct fs *fs, const Hf__Node *node, struct stat *ret)
{
    const Hf__Hold *hold = attr_hold(fs, node);
    const Hf__File *file = node->file;
    struct stat st = {.st_nlink = 1, .st_blksize = 4096};
    uint64_t ms = 0;
    if (node->type == LOCK_NODE_DIRECTORY) {
        st.st_ino = CONTROL_INO_DIRECTORY(node->directory_id);
        st.st_mode = S_IFDIR | (node->perm & 0555u);
        st.st_uid = node->uid;
        st.st_gid = node->gid;
        ms = node->changed_wall_ms;
    } else if (file != NULL) {
        st.st_ino = CONTROL_INO_REPORT(file->id);
        st.st_mode = S_IFREG | (file->perm & 0444u);
        st.st_uid = file->uid;
        st.st_gid = file->gid;
        ms = hold != NULL ? hold->renewed_wall_ms : file->changed_wall_ms;
    } else if (hold != NULL) {
        st.st_ino = CONTROL_INO_REPORT(hold->token);
        st.st_mode = S_IFREG | (hold->perm & 0444u);
        st.st_uid = hold->uid;
        st.st_gid = hold->gid;
        ms = hold->renewed_wall_ms;
    } else {
        return false;
    }
    st.st_mtim.tv_sec = (time_t)(ms / 1000);
    st.st_mtim.tv_nsec = (long)(ms % 1000 * NS_PER_MS);
    st.st_atim = st.st_ctim = st.st_mtim;
    *ret = st;
    return true;
}

/* ---- LOOKUP ------------------------------------------------------------------------------- */

struct view_lookup {
    struct fuse_request request;
    fuse_ino_t parent;
    char *path; /* Owned. */
};

static void reply_entry(struct view_lookup *l, const struct stat *attr, const Hf__QueryReply *reply)
{
    struct control *c = l->request.fs->control;
    fuse_req_t request = fuse_request_take(&l->request);
    if (request == NULL)
        return;
    unused_names_limit(c->fs, HASH_COUNT(c->views), &c->n_views_lowest);
    struct control_view *v = view_need(c, l->path, S_ISDIR(attr->st_mode));
    struct fuse_entry_param e = {.ino = v->number, .attr = *attr};
    v->attr = *attr;
    v->n_lookups++;
    last_lookup_keep(&l->request, v->number, reply);
    report_snapshot_on_lookup(&v->text.snapshot, &e);
    saved_changed(&c->fs->saved, &v->saved);
    if (fs_reply_entry(request, &e) < 0)
        control_locks_forget(c, v->number, 1);
}

static void lookup_done(struct view_lookup *l, int error)
{
    lookup_repeat_on_error(&l->request, l->parent, NULL, error);
    fuse_request_reply_errno(&l->request, error);
    free(l->path);
    free(l);
}

static void on_looked_up(void *arg, const struct client_reply *reply)
{
    struct view_lookup *l = arg;
    struct stat attr;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node != NULL && attr_of(l->request.fs, node, &attr))
        reply_entry(l, &attr, reply->query);
    lookup_done(l, node != NULL ? ENOENT : error);
}

void control_locks_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    char *directory = control_locks_path(fuse_request_fs(req)->control, parent), *path = NULL;
    int r = directory != NULL ? path_join_any(directory, name, &path) : -ESTALE;
    free(directory);
    if (r < 0) {
        (void)fs_reply_err(req, r == -EPERM ? ENOENT : -r);
        return;
    }
    struct view_lookup *l = xcalloc(1, sizeof *l);
    l->parent = parent;
    l->path = path;
    fuse_request_init(&l->request, req, NULL);
    cluster_show(&l->request, (struct target){.path = path}, SHOW_BRIEF, on_looked_up);
}

/* ---- READDIR ------------------------------------------------------------------------------ */

static struct listing_entry describe(const struct fs *fs, const char *, const Hf__Node *node)
{
    struct stat attr = {};
    (void)attr_of(fs, node, &attr); /* Otherwise the inode number 0 hides the entry. */
    return (struct listing_entry){.number = attr.st_ino, .type = attr.st_mode & S_IFMT};
}

static struct target target_of_view(const void *handle)
{
    return (struct target){.path = ((const struct control_handle *)handle)->path};
}

static void unref_view(struct fs *, void *handle)
{
    control_handle_unref(handle);
}

/* Return the inode number of the directory whose path is the first @size bytes of @path. */
static ino_t directory_ino(const struct control *c, const char *path, size_t size)
{
    char key[LOCK_PATH_BYTES_MAX + 2];
    const struct control_view *v;
    (void)snprintf(key, sizeof key, "%.*s/", (int)size, path);
    HASH_FIND(hh_key, c->views_by_key, key, strlen(key), v);
    return v != NULL ? v->attr.st_ino : CONTROL_INO(CONTROL_LOCKS);
}

static ino_t parent_ino(const struct control *c, const char *path)
{
    const char *slash = strrchr(path, '/');
    if (path[0] == '\0')
        return CONTROL_INO(CONTROL_DIRECTORY);
    return directory_ino(c, path, slash != NULL ? (size_t)(slash - path) : 0);
}

void control_locks_readdir(fuse_req_t req, struct control_handle *h, size_t size, off_t off)
{
    const struct listing_source source = {
        .listing = &h->listing,
        .handle = h,
        .number = directory_ino(h->control, h->path, strlen(h->path)),
        .parent_number = parent_ino(h->control, h->path),
        .target = target_of_view,
        .describe = describe,
        .unref = unref_view,
    };
    h->n_refs++;
    listing_read(req, &source, size, off);
}
