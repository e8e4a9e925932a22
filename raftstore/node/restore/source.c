#include "raftstore/node/restore/source.h"

#include "raftstore/replica/apply.h"
#include "raftstore/store/snapshot_file.h"
#include "raftstore/store/store_files.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void ignore_persisted(void *arg, uint64_t ticket)
{
    (void)arg;
    (void)ticket;
}

static void ignore_failure(void *arg, const char *message)
{
    (void)arg; /* The next call on the store returns the error. */
    (void)message;
}

int restore_open_store(uv_loop_t *loop,
                       const char *directory,
                       struct store **ret_store,
                       const struct store_loaded **ret_loaded,
                       char **ret_message)
{
    struct store_config config = {.loop = loop,
                                  .directory = directory,
                                  .on_persisted = ignore_persisted,
                                  .on_failed = ignore_failure};
    return store_open(&config, ret_store, ret_loaded, ret_message);
}

static int fail_path(const char *path, int error, char **ret_message)
{
    *ret_message = xasprintf("%s: %s", path, strerror(-error));
    return error;
}

static int read_image(const char *path, struct restore_source *r, char **ret_message)
{
    struct replica_snapshot_info image;
    int rv = snapshot_file_read(path, &r->table, &image, ret_message);
    if (rv < 0)
        return rv;
    r->index = image.index;
    r->term = image.term;
    buf_add(&r->members, image.conf.data, image.conf.size);
    free((void *)(uintptr_t)image.conf.data);
    return 0;
}

/* Apply the snapshot and the entire log. The commit index is unknown here. Applying an uncommitted
 * entry is safe: it executes a request whose client received no response. */
static int replay(const char *directory,
                  const struct store_loaded *l,
                  struct restore_source *r,
                  char **ret_message)
{
    int rv = 0;
    if (l->snapshot_path != NULL)
        rv = read_image(l->snapshot_path, r, ret_message);
    else
        r->table = lock_table_new();
    struct arena arena;
    arena_init(&arena);
    for (unsigned i = 0; i < l->n_entries && rv == 0; i++) {
        const struct replica_entry *e = &l->entries[i];
        if (e->index <= r->index)
            continue;
        r->index = e->index;
        r->term = e->term;
        if (e->type == RAFT_CHANGE) {
            r->members.size = 0;
            buf_add(&r->members, e->data.data, e->data.size);
        }
        if (e->type == RAFT_COMMAND)
            rv = apply_log_entry(r->table, &arena, e->index, e->data, NULL, NULL);
        if (rv < 0)
            *ret_message =
                xasprintf("%s: log entry %" PRIu64
                          " cannot be applied: use a newer version of Holdfast or another backup",
                          directory, e->index);
    }
    arena_deinit(&arena);
    return rv;
}

static int
read_directory(uv_loop_t *loop, const char *directory, struct restore_source *r, char **ret_message)
{
    const struct store_loaded *loaded;
    struct store *s;
    char *meta = files_path(directory, "meta.db");
    bool is_one = files_exist(meta); /* Check first, because store_open() would create it. */
    free(meta);
    int rv = is_one ? restore_open_store(loop, directory, &s, &loaded, ret_message) : 0;
    if (rv < 0)
        return rv;
    if (!is_one || loaded->fresh) {
        *ret_message = xasprintf("%s is not the data directory of a node", directory);
        rv = -EBADMSG;
    } else {
        rv = replay(directory, loaded, r, ret_message);
    }
    if (is_one) {
        store_loaded_free(s);
        store_close(s);
    }
    return rv;
}

int restore_source_read(uv_loop_t *loop,
                        const char *path,
                        struct restore_source *ret,
                        char **ret_message)
{
    struct stat st;
    *ret = (struct restore_source){0};
    if (stat(path, &st) != 0)
        return fail_path(path, -errno, ret_message);
    return S_ISDIR(st.st_mode) ? read_directory(loop, path, ret, ret_message)
                               : read_image(path, ret, ret_message);
}

struct restore_copy {
    const char *from, *to;
    char **message;
};

static int copy_file(void *arg, enum files_kind kind, const char *name, uint64_t number)
{
    const struct restore_copy *c = arg;
    uv_fs_t request;
    (void)number;
    if (kind == FILES_OTHER || kind == FILES_TEMPORARY)
        return 0;
    char *from = files_path(c->from, name), *to = files_path(c->to, name);
    int rv = uv_fs_copyfile(NULL, &request, from, to, UV_FS_COPYFILE_FICLONE, NULL);
    uv_fs_req_cleanup(&request);
    if (rv < 0)
        *c->message = xasprintf("cannot copy %s to %s: %s", from, to, uv_strerror(rv));
    free(to);
    free(from);
    return rv;
}

static int remove_file(void *arg, enum files_kind kind, const char *name, uint64_t number)
{
    char *path = files_path(arg, name);
    (void)kind;
    (void)number;
    (void)unlink(path); /* Fails for "." and "..". */
    free(path);
    return 0;
}

int restore_source_peek(uv_loop_t *loop,
                        const char *path,
                        const char *scratch,
                        struct restore_source *ret,
                        char **ret_message)
{
    struct stat st;
    char copy[PATH_MAX], *ignored = NULL;
    (void)snprintf(copy, sizeof copy, "%s/holdfast-data.XXXXXX", scratch);
    if (stat(path, &st) != 0 || !S_ISDIR(st.st_mode))
        return restore_source_read(loop, path, ret, ret_message);
    *ret = (struct restore_source){0};
    if (mkdtemp(copy) == NULL)
        return fail_path(copy, -errno, ret_message);
    int rv =
        files_visit(path, copy_file, &(struct restore_copy){path, copy, ret_message}, ret_message);
    if (rv == 0) {
        rv = read_directory(loop, copy, ret, &ignored);
        /* The store's message names the copy, and its advice is for a running cluster. */
        if (rv < 0)
            *ret_message =
                xasprintf("%s: %s", path,
                          rv == -EBADMSG ? "the data is missing, corrupt or from a newer version"
                                         : uv_strerror(rv));
        free(ignored);
        ignored = NULL;
    }
    (void)files_visit(copy, remove_file, copy, &ignored); /* A leftover only wastes space. */
    (void)rmdir(copy);
    free(ignored);
    return rv;
}

void restore_source_deinit(struct restore_source *r)
{
    lock_table_free(r->table);
    buf_deinit(&r->members);
}
