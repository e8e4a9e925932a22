#include "fs/state/inode/inode.h"

#include "fs/state/inode/path.h"
#include "fs/state/lease/lease_table.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

uint64_t inode_hold_number(uint64_t token)
{
    return INODE_HOLD_BIT | token;
}

struct inode *inode_of_lease(struct inode_table *t, uint64_t token)
{
    return inode_get(t, inode_hold_number(token));
}

/* The st_ino range of inodes that are numbered by a counter. Leases use their token, which counts
 * microseconds since 1970 and stays below this range until the year 2184. The range above belongs
 * to `.holdfast`. */
#define PUBLIC_NAMES     (UINT64_C(6) << 50)
#define PUBLIC_NAMES_MAX (UINT64_C(1) << 50)

uint64_t inode_public_number(uint64_t number)
{
    if ((number & INODE_FREE_BIT) != 0)
        return PUBLIC_NAMES + number % PUBLIC_NAMES_MAX;
    return number & ~(INODE_HOLD_BIT | LOCK_LEASE_DIRECTORY);
}

uint64_t inode_st_ino(const struct inode *i)
{
    return inode_public_number(i->pinned != 0 ? i->pinned : i->file);
}

uint64_t inode_directory_id(const struct inode *directory)
{
    if (directory == NULL)
        return 0;
    return directory->kind == INODE_HOLD ? LOCK_LEASE_DIRECTORY | directory->id : directory->id;
}

struct inode *inode_get(struct inode_table *t, uint64_t number)
{
    struct inode *i;
    HASH_FIND(hh, t->by_number, &number, sizeof number, i);
    return i;
}

static struct inode *find_path(const struct inode_table *t, const char *path, size_t size)
{
    struct inode *i;
    HASH_FIND(hh_path, t->by_path, path, size, i);
    return i;
}

bool inode_has_path(const struct inode *i)
{
    return find_path(i->table, i->path, strlen(i->path)) == i;
}

struct inode *inode_directory_at(const struct inode_table *t, const char *path)
{
    struct inode *i = find_path(t, path, strlen(path));
    return i != NULL && i->kind != INODE_FREE ? i : NULL;
}

/* Return the inode of the directory that contains `path`, or NULL if it is unknown. */
static struct inode *parent_of(struct inode_table *t, const char *path)
{
    const char *slash = strrchr(path, '/');
    struct inode *i = find_path(t, path, slash != NULL ? (size_t)(slash - path) : 0);
    return *path != '\0' && i != NULL && i->kind != INODE_FREE ? i : NULL;
}

void inode_set_parent(struct inode_table *t, struct inode *i, struct inode *parent)
{
    struct inode *old = i->parent;
    if (old != NULL)
        LIST_REMOVE(i, sibling);
    i->parent = parent;
    if (parent != NULL) {
        inode_ref(parent);
        LIST_INSERT_HEAD(&parent->children, i, sibling);
    }
    if (old != NULL)
        inode_unref(t, old);
}

static void vacate(struct inode_table *t, const char *path)
{
    struct inode *i = find_path(t, path, strlen(path));
    if (i != NULL) {
        assert(t->by_path != NULL);
        HASH_DELETE(hh_path, t->by_path, i);
        inode_changed(i);
    }
}

static void occupy(struct inode_table *t, struct inode *i)
{
    vacate(t, i->path);
    HASH_ADD_KEYPTR(hh_path, t->by_path, i->path, strlen(i->path), i);
}

struct inode *inode_of_file(const struct inode_table *t, uint64_t file_id)
{
    struct inode *i;
    HASH_FIND(hh_file, t->free_by_file, &file_id, sizeof file_id, i);
    return i;
}

static void index_file(struct inode_table *t, struct inode *i)
{
    if (i->kind == INODE_FREE && i->file_id != 0 && !inode_is_private(i->number) &&
        inode_of_file(t, i->file_id) == NULL)
        HASH_ADD(hh_file, t->free_by_file, file_id, sizeof i->file_id, i);
}

void inode_set_ownership(struct inode *i, struct ownership o)
{
    bool differs = i->uid != o.uid || i->gid != o.gid || i->perm != o.perm || i->admits_waiters;
    if (differs && i->n_lookups > 0 && (i->file_id == 0 || i->has_name_ownership))
        i->had_other_ownership = true;
    /* The kernel may yet check the open of the earlier user against the new owner's mode. */
    i->has_other_users |= i->has_user && i->uid != o.uid;
    i->has_name_ownership = false;
    i->admits_waiters = i->has_other_users && i->file_id == 0;
    inode_store_ownership(i, o);
}

void inode_store_ownership(struct inode *i, struct ownership o)
{
    i->uid = o.uid;
    i->gid = o.gid;
    i->perm = o.perm;
    inode_changed(i);
}

void inode_touch(struct inode *i, uint64_t mtime_ns)
{
    uint64_t now = clock_wall_ns(clock_system());
    inode_set_times(i, mtime_ns != 0 ? mtime_ns : now, now);
}

void inode_set_times(struct inode *i, uint64_t mtime_ns, uint64_t ctime_ns)
{
    i->time_ns = mtime_ns;
    i->changed_ns = ctime_ns;
    inode_changed(i);
}

void inode_set_type(struct inode *i, mode_t type)
{
    i->type = type;
    inode_changed(i);
}

void inode_set_size(struct inode *i, off_t size)
{
    i->size = size;
    inode_changed(i);
}

void inode_set_links(struct inode *i, nlink_t n_links)
{
    i->n_links = n_links;
    i->had_links |= n_links > 1;
    inode_changed(i);
}

void inode_admit_waiters(struct inode *i)
{
    i->admits_waiters = true;
    inode_changed(i);
}

void inode_link(struct inode *i, struct inode *from)
{
    inode_set_links(from, from->n_links + 1);
    inode_set_links(i, from->n_links);
    i->type = from->type;
    i->size = from->size;
    i->file = from->file;
    inode_store_ownership(i, inode_ownership(from));
    inode_touch(i, 0);
}

gid_t inode_group_for(const struct inode *directory, gid_t gid)
{
    return (directory->perm & S_ISGID) != 0 ? directory->gid : gid;
}

void inode_bind(struct inode_table *t, struct inode *i, uint64_t file_id)
{
    assert(i->file_id == 0 && file_id != 0);
    i->file_id = file_id;
    i->has_name_ownership = i->n_lookups > 0;
    inode_show_file(i, file_id);
    if (inode_of_file(t, file_id) != NULL) /* stat(2) of the path shows this number. */
        i->file = inode_hold_number(file_id);
    index_file(t, i);
    inode_changed(i);
}

void inode_pin_number(struct inode *i, uint64_t file)
{
    i->pinned = file;
    inode_changed(i);
}

void inode_detach(struct inode *i)
{
    if (inode_has_path(i))
        vacate(i->table, i->path);
    inode_set_links(i, 0);
}

void inode_reattach(struct inode *i)
{
    if (!inode_is_detached(i))
        return;
    inode_set_links(i, 1);
    if (find_path(i->table, i->path, strlen(i->path)) == NULL)
        occupy(i->table, i);
}

void inode_retire(struct inode_table *t, struct inode *i)
{
    if (t->free_by_file == NULL || inode_of_file(t, i->file_id) != i)
        return;
    HASH_DELETE(hh_file, t->free_by_file, i);
    i->file = inode_hold_number(i->file_id); /* stat(2) of the path shows this number. */
    inode_changed(i);
}

void inode_insert(struct inode_table *t, struct inode *i, bool by_path)
{
    i->table = t;
    i->serial = ++t->n_inserted;
    HASH_ADD(hh, t->by_number, number, sizeof i->number, i);
    if (by_path)
        occupy(t, i);
    index_file(t, i);
}

static struct inode *inode_add(
    struct inode_table *t, uint64_t number, enum inode_kind kind, uint64_t id, const char *path)
{
    struct inode *i = xcalloc(1, sizeof *i);
    i->number = number;
    i->kind = kind;
    i->id = id;
    i->path = xstrdup(path);
    i->type = kind == INODE_DIRECTORY ? S_IFDIR : S_IFREG;
    i->file = number;
    i->n_links = 1;
    inode_set_parent(t, i, parent_of(t, path));
    inode_insert(t, i, kind != INODE_HOLD && !inode_is_private(number));
    saved_begin(t->saved, &i->saved, &inode_saved_type, 0);
    return i;
}

void inode_show_file(struct inode *i, uint64_t file_id)
{
    bool was_free = i->kind == INODE_FREE && i->file == i->number;
    if (!was_free || i->n_open == 0 || i->n_links > 1)
        i->file = inode_hold_number(file_id);
    inode_changed(i);
}

static void inode_delete(struct inode_table *t, struct inode *i)
{
    assert(t->by_number != NULL);
    HASH_DELETE(hh, t->by_number, i);
    if (inode_has_path(i))
        vacate(t, i->path);
    inode_retire(t, i);
    saved_end(t->saved, &i->saved);
    buf_deinit(&i->snapshot.text);
    free(i->path);
    free(i);
}

static bool is_own_lease(const struct inode_table *t, const struct inode *i)
{
    const struct lease *h =
        i->kind == INODE_HOLD && t->leases != NULL ? leases_find(t->leases, i->id) : NULL;
    return h != NULL && h->state != LEASE_ENDED;
}

static void inode_drop_unused(struct inode_table *t, struct inode *i)
{
    while (i != NULL && i->n_refs == 0 && i->n_lookups == 0 && !is_own_lease(t, i)) {
        struct inode *parent = i->parent;
        assert(i->number != INODE_ROOT); /* The table holds a reference to the root. */
        assert(i->n_open == 0);          /* Every open file holds a reference. */
        assert(parent == NULL || parent->n_refs > 0);
        if (parent != NULL) {
            LIST_REMOVE(i, sibling);
            parent->n_refs--;
        }
        inode_delete(t, i);
        i = parent;
    }
}

void inode_table_init(struct inode_table *t, struct saved_state *saved)
{
    *t = (struct inode_table){.saved = saved, .vacant_index = 1};
    inode_add(t, INODE_ROOT, INODE_DIRECTORY, INODE_ROOT, "")->n_refs = 1;
}

void inode_table_deinit(struct inode_table *t)
{
    struct inode *i, *next;
    HASH_ITER(hh, t->by_number, i, next)
    {
        inode_delete(t, i);
    }
}

static struct inode *find_or_add(
    struct inode_table *t, uint64_t number, enum inode_kind kind, uint64_t id, const char *path)
{
    struct inode *i = inode_get(t, number);
    if (i == NULL)
        i = inode_add(t, number, kind, id, path);
    inode_ref(i);
    return i;
}

void inode_set_provisional_dir(struct inode_table *t, struct inode *i)
{
    if (i->is_provisional_dir)
        return;
    i->is_provisional_dir = true;
    occupy(t, i);
    inode_changed(i);
}

void inode_entered(struct inode_table *t, struct inode *i, uint64_t directory_id)
{
    const struct inode *known = inode_directory_at(t, i->path);
    /* The cluster derives a directory's ID from the mkdir lease that created it, so the ID shows
     * whether this directory came from the inode's lease. */
    bool is_other = directory_id != inode_directory_id(i);
    bool is_live_mkdir_lease =
        i->kind == INODE_HOLD && i->is_provisional_dir && !i->ended && !i->unlinked;
    bool has_inode = known != NULL && known->kind == INODE_DIRECTORY && known->id == directory_id;
    if (is_other || !is_live_mkdir_lease || has_inode)
        return;
    i->kind = INODE_DIRECTORY;
    i->id = directory_id;
    i->n_links = 1;
    i->is_provisional_dir = false;
    if (!inode_has_path(i))
        occupy(t, i);
    inode_changed(i);
}

struct inode *inode_directory(struct inode_table *t, uint64_t directory_id, const char *path)
{
    struct inode *i = (directory_id & LOCK_LEASE_DIRECTORY) != 0
                          ? inode_of_lease(t, directory_id & ~LOCK_LEASE_DIRECTORY)
                          : NULL;
    if (i == NULL)
        i = inode_directory_at(t, path);
    if (i != NULL)
        inode_entered(t, i, directory_id);
    if (i != NULL && i->kind == INODE_DIRECTORY && i->id == directory_id) {
        inode_ref(i);
        return i;
    }
    return find_or_add(t, directory_id, INODE_DIRECTORY, directory_id, path);
}

struct inode *inode_hold(struct inode_table *t, uint64_t token, const char *path)
{
    return find_or_add(t, inode_hold_number(token), INODE_HOLD, token, path);
}

struct inode *inode_free_lock_at(const struct inode_table *t, const char *path)
{
    struct inode *i = find_path(t, path, strlen(path));
    return i != NULL && i->kind == INODE_FREE ? i : NULL;
}

struct inode *inode_new_free(struct inode_table *t, struct inode *directory, const char *path)
{
    uint64_t id = ++t->n_free_made;
    struct inode *i = inode_add(t, INODE_FREE_BIT | id, INODE_FREE, id, path);
    inode_ref(i);
    inode_found(t, i, directory, path);
    return i;
}

struct inode *inode_new_private(struct inode_table *t, struct inode *directory, const char *path)
{
    uint64_t id = ++t->n_free_made;
    struct inode *i = inode_add(t, INODE_FREE_BIT | INODE_PRIVATE_BIT | id, INODE_FREE, id, path);
    i->vacant_index = t->vacant_index;
    inode_ref(i);
    inode_set_parent(t, i, directory);
    return i;
}

bool inode_name_is_reserved(const struct inode_table *t, const char *name)
{
    return name[0] == '.' && t->has_wait_dirs && lock_name_has_wait(name);
}

struct inode *inode_free_lock(struct inode_table *t, const char *path)
{
    struct inode *i = inode_free_lock_at(t, path);
    if (i == NULL)
        return inode_new_free(t, NULL, path);
    inode_ref(i);
    return i;
}

struct inode *inode_name(struct inode_table *t, struct inode *directory, const char *path)
{
    struct inode *i = inode_free_lock_at(t, path);
    if (i == NULL || i->file_id != 0 ||
        inode_directory_id(i->parent) != inode_directory_id(directory))
        return inode_new_free(t, directory, path);
    inode_ref(i);
    return i;
}

static void set_path(struct inode_table *t, struct inode *i, const char *path)
{
    char *old = i->path; /* `path` may point into this string. */
    if (inode_has_path(i))
        HASH_DELETE(hh_path, t->by_path, i);
    i->path = xstrdup(path);
    if ((i->kind != INODE_HOLD || i->is_provisional_dir) && !inode_is_private(i->number))
        occupy(t, i);
    inode_changed(i);
    free(old);
}

static bool is_below(const struct inode *i, const struct inode *directory)
{
    while (i != NULL && i != directory)
        i = i->parent;
    return i != NULL;
}

/* Return the successor of `i` in a preorder walk of the inodes below `top`, or NULL. */
static struct inode *next_below(const struct inode *top, const struct inode *i)
{
    if (!LIST_EMPTY(&i->children))
        return LIST_FIRST(&i->children);
    while (i != top && LIST_NEXT(i, sibling) == NULL)
        i = i->parent;
    return i != top ? LIST_NEXT(i, sibling) : NULL;
}

struct descendant {
    uint64_t serial;
    struct inode *inode;
};

static int serial_order(const void *left, const void *right)
{
    const struct descendant *a = left, *b = right;
    return (a->serial > b->serial) - (a->serial < b->serial);
}

/* Update the paths below a directory that moves to `to`.  The oldest inode goes first, so that the
 * table by path keeps the newest of several inodes with one path. */
static void move_descendants(struct inode_table *t, const struct inode *top, const char *to)
{
    struct descendant *list = NULL;
    size_t size = strlen(top->path), n = 0, n_alloc = 0;
    for (struct inode *i = next_below(top, top); i != NULL; i = next_below(top, i)) {
        if (strncmp(i->path, top->path, size) != 0 || i->path[size] != '/')
            continue;
        ARRAY_RESERVE(list, n, n_alloc);
        list[n++] = (struct descendant){i->serial, i};
    }
    if (n > 1)
        qsort(list, n, sizeof *list, serial_order);
    struct buf moved = BUF_INIT;
    size_t to_size = strlen(to);
    buf_add(&moved, to, to_size);
    for (size_t k = 0; k < n; k++) {
        const char *rest = list[k].inode->path + size;
        moved.size = to_size;
        buf_add(&moved, rest, strlen(rest) + 1);
        set_path(t, list[k].inode, (const char *)moved.data);
    }
    buf_deinit(&moved);
    free(list);
}

void inode_moved(struct inode_table *t, struct inode *i, const char *path)
{
    if (strcmp(i->path, path) == 0)
        return;
    char *to = xstrdup(path);
    if (i->type == S_IFDIR)
        move_descendants(t, i, to);
    set_path(t, i, to);
    free(to);
}

void inode_found(struct inode_table *t, struct inode *i, struct inode *directory, const char *path)
{
    inode_moved(t, i, path);
    if (!inode_has_path(i) && (i->kind != INODE_HOLD || i->is_provisional_dir))
        set_path(t, i, path); /* Another inode had the path in the meantime. */
    else if (!inode_has_path(i))
        vacate(t, path);
    /* Parent pointers can be outdated after a remote rename, so refuse one that would form a
     * cycle. */
    if (directory == NULL || directory == i->parent || is_below(directory, i))
        return;
    inode_set_parent(t, i, directory);
    inode_changed(i);
}

int inode_child(struct inode_table *t,
                uint64_t parent,
                const char *name,
                struct inode **ret_directory,
                char **ret_path)
{
    struct inode *directory = inode_get(t, parent);
    if (directory == NULL)
        return inode_is_wait_node(parent) ? -EPERM : -ESTALE;
    if (directory->type != S_IFDIR || inode_name_is_reserved(t, name))
        return -EPERM;
    int r = path_join(directory->path, name, ret_path);
    if (r == 0 && ret_directory != NULL)
        *ret_directory = directory;
    return r;
}

void inode_ref(struct inode *i)
{
    i->n_refs++;
}

void inode_unref(struct inode_table *t, struct inode *i)
{
    assert(i->n_refs > 0);
    i->n_refs--;
    inode_drop_unused(t, i);
}

void inode_changed(struct inode *i)
{
    saved_changed(i->table->saved, &i->saved);
}

void inode_looked_up(struct inode *i)
{
    if (i->kind == INODE_FREE && i->vacant_index < i->table->vacant_index)
        i->vacant_index = i->table->vacant_index;
    i->name_dropped = false;
    i->n_lookups++;
    inode_changed(i);
}

void inode_entries_changed(struct inode_table *t, uint64_t number)
{
    struct inode *i = inode_get(t, number);
    uint64_t now = clock_wall_ns(clock_system());
    if (i != NULL && i->time_ns < now)
        inode_set_times(i, now, now);
}

void inode_forget(struct inode_table *t, uint64_t number, uint64_t n_lookups)
{
    struct inode *i = inode_get(t, number);
    if (i == NULL)
        return;
    i->n_lookups -= n_lookups < i->n_lookups ? n_lookups : i->n_lookups;
    inode_changed(i);
    inode_drop_unused(t, i);
}
