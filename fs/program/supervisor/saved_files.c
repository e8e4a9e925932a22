#include "fs/program/supervisor/saved_files.h"

#include "fs/host/job/saved_trace.h"
#include "fs/state/inode/inode.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <stdlib.h>

struct inode_numbers {
    uint64_t node, ino;
};

/* What identifies the files of handles. */
struct identities {
    uint64_t device;
    struct buf inodes; /* An array of struct inode_numbers. */
};

static int compare(const void *a, const void *b)
{
    const struct inode_numbers *x = a, *y = b;
    return (x->node > y->node) - (x->node < y->node);
}

static void add_mount(struct identities *all, const Saved__Mount *m)
{
    if (m != NULL)
        all->device = m->device;
}

static void add_inode(struct identities *all, const Saved__Inode *m)
{
    if (m == NULL)
        return;
    struct inode_numbers i = {m->number, inode_public_number(m->pinned != 0 ? m->pinned : m->file)};
    buf_add(&all->inodes, &i, sizeof i);
}

static void
add_handle(struct saved_files *files, const struct identities *all, const Saved__Handle *m)
{
    /* An open that was never locked is needed too: it explains a descriptor of a locked file. */
    if (m == NULL || m->awaits_job)
        return;
    const struct inode_numbers key = {.node = m->inode};
    const struct inode_numbers *inode =
        bsearch(&key, all->inodes.data, all->inodes.size / sizeof key, sizeof key, compare);
    struct saved_file *f = xmalloc(sizeof *f);
    *f = (struct saved_file){
        .number = m->number,
        .lease = m->lease,
        .identity = {all->device,
                     {inode != NULL ? inode->ino : 0, m->opened_ino,
                      inode_public_number(m->inode)}},
    };
    if (inode_is_private(m->inode))
        f->identity =
            (struct file_identity){all->device, {m->opened_ino, m->opened_ino, m->opened_ino}};
    for (size_t i = 0; i < m->n_heirs; i++)
        id_list_add(&f->heirs, m->heirs[i]);
    saved_trace_restore(&files->traces, m, &f->heirs);
    HASH_ADD(hh, files->by_number, number, sizeof f->number, f);
    if (f->lease != 0)
        HASH_ADD(hh_lease, files->by_lease, lease, sizeof f->lease, f);
}

void saved_files_load(struct saved_files *files, const struct records *records)
{
    const size_t size = sizeof(struct inode_numbers);
    struct identities all = {0};
    struct arena arena;
    arena_init(&arena);
    (void)buf_reserve(&all.inodes, size); /* qsort(3) does not accept NULL. */
    for (struct record r = {0}; records_next(records, r.place, &r); arena_reset(&arena)) {
        if (r.kind == SAVED_MOUNT)
            add_mount(&all,
                      (Saved__Mount *)pack_parse(&arena, &saved__mount__descriptor, r.content));
        else if (r.kind == SAVED_INODE)
            add_inode(&all,
                      (Saved__Inode *)pack_parse(&arena, &saved__inode__descriptor, r.content));
    }
    qsort(all.inodes.data, all.inodes.size / size, size, compare);
    for (struct record r = {0}; records_next(records, r.place, &r); arena_reset(&arena)) {
        if (r.kind == SAVED_HANDLE)
            add_handle(files, &all,
                       (Saved__Handle *)pack_parse(&arena, &saved__handle__descriptor, r.content));
    }
    arena_deinit(&arena);
    buf_deinit(&all.inodes);
}

void saved_files_clear(struct saved_files *files)
{
    struct saved_file *f = files->by_number, *next;
    HASH_CLEAR(hh_lease, files->by_lease);
    HASH_CLEAR(hh, files->by_number);
    for (; f != NULL; f = next) {
        next = f->hh.next;
        open_trace_remove(&files->traces, f->number);
        free(f->heirs.ids);
        free(f);
    }
}

struct saved_file *saved_files_find(const struct saved_files *files, uint64_t number)
{
    struct saved_file *f;
    HASH_FIND(hh, files->by_number, &number, sizeof number, f);
    return f;
}

struct saved_file *saved_files_of_lease(const struct saved_files *files, uint64_t token)
{
    struct saved_file *f;
    HASH_FIND(hh_lease, files->by_lease, &token, sizeof token, f);
    return f;
}
