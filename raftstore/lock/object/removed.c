/* Files whose last name was removed while a descriptor may still refer to them.
 *
 * Such a file can still be locked through its id.  Its lock is at "/removed/ID", in a
 * directory that is not part of the tree: no listing shows it and no tree lock covers it.
 *
 * The table does not know which files are open, so it cannot keep their contents for as long as a
 * local file system does.  Instead each node remembers the files that it saw removed last, which
 * lets a reader finish when a writer replaces the file.  This cache is not replicated state: only
 * queries read it, and a removed file never changes. */
#include "raftstore/base/buf.h"
#include "raftstore/lock/layer_object.h"
#include "raftstore/lock/view.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct removed_file {
    struct lock_file_view view;
    size_t path_size;
    char bytes[]; /* The file's last path, followed by its contents. */
};

void removed_init(struct lock_table *t)
{
    t->removed = node_alloc(bytes_str(LOCK_REMOVED_PATH));
    t->removed->is_directory = 1;
    t->removed->directory = xcalloc(1, sizeof *t->removed->directory);
    t->removed->directory->id = LOCK_REMOVED_DIRECTORY_ID;
    t->removed->directory->table = t;
}

void removed_deinit(struct lock_table *t)
{
    for (size_t i = 0; t->removed_files != NULL && i < LOCK_REMOVED_FILES_KEPT; i++)
        free(t->removed_files[i]);
    free(t->removed_files);
}

struct path_node *removed_lock_need(struct lock_table *t, uint64_t file_id)
{
    char buffer[LOCK_PATH_BYTES_MAX];
    struct place p;
    enum lock_code code = place_find(t, removed_path(file_id, buffer), false, &p);
    assert(code == LOCK_OK);
    return p.node != NULL ? p.node : place_make(t, &p, false);
}

void removed_remember(struct lock_table *t, const struct file_name *name)
{
    if (t->mute || old_rejects_ids(t))
        return;
    struct lock_file_view view = view_file(name);
    size_t path_size = node_path_size(name->node);
    struct removed_file *r = xmalloc(sizeof *r + path_size + view.text.size);
    node_path_write(name->node, r->bytes);
    if (view.text.size > 0)
        memcpy(r->bytes + path_size, view.text.data, view.text.size);
    view.text.data = r->bytes + path_size;
    view.n_links = 0;
    view.hold_token = 0;
    r->view = view;
    r->path_size = path_size;
    if (t->removed_files == NULL)
        t->removed_files = xcalloc(LOCK_REMOVED_FILES_KEPT, sizeof(struct removed_file *));
    struct removed_file **slot = &t->removed_files[t->n_removed_files++ % LOCK_REMOVED_FILES_KEPT];
    free(*slot);
    *slot = r;
}

bool lock_find_removed(const struct lock_table *t,
                       uint64_t file_id,
                       struct lock_file_view *ret_file,
                       struct bytes *ret_path)
{
    for (size_t i = 0; t->removed_files != NULL && i < LOCK_REMOVED_FILES_KEPT; i++) {
        const struct removed_file *r = t->removed_files[i];
        if (r != NULL && r->view.id == file_id) {
            *ret_file = r->view;
            *ret_path = bytes_of(r->bytes, r->path_size);
            return true;
        }
    }
    return false;
}

bool lock_path_is_removed(struct bytes path)
{
    return removed_path_id(path) != 0;
}
