#include "fs/file/dir_handle.h"

#include "fs/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

static void changed(struct fs *fs, struct dir_handle *d)
{
    saved_changed(&fs->saved, &d->saved);
}

static void drop_entries(struct dir_handle *d)
{
    for (size_t i = 0; i < d->n_entries; i++)
        free(d->entries[i].name);
    free(d->entries);
    d->entries = NULL;
    d->n_entries = 0;
    d->loaded = false;
}

static void drop_pages(struct dir_handle *d)
{
    for (size_t i = 0; i < d->n_pages; i++)
        free(d->pages[i].after);
    d->n_pages = 0;
}

void dir_handle_add_page(struct fs *fs, struct dir_handle *d, uint64_t first, const char *after)
{
    ARRAY_RESERVE(d->pages, d->n_pages, d->n_pages_alloc);
    d->pages[d->n_pages++] = (struct dir_page){first, xstrdup(after)};
    changed(fs, d);
}

void dir_handle_rewind(struct fs *fs, struct dir_handle *d)
{
    drop_entries(d);
    drop_pages(d);
    dir_handle_add_page(fs, d, DIR_FIRST_NAME, "");
}

size_t dir_handle_page_of(const struct dir_handle *d, uint64_t off)
{
    size_t low = 0, high = d->n_pages;
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (d->pages[middle].first <= off)
            low = middle;
        else
            high = middle;
    }
    return low;
}

void dir_handle_load(struct fs *fs, struct dir_handle *d, size_t page)
{
    drop_entries(d);
    d->at = page;
    changed(fs, d);
}

void dir_handle_loaded(
    struct fs *fs, struct dir_handle *d, struct dir_entry *entries, size_t n, bool more)
{
    drop_entries(d);
    d->entries = entries;
    d->n_entries = n;
    d->loaded = true;
    d->more = more;
    changed(fs, d);
}

/* ---- Saved record ---- */

static void pack(const struct saved *s, struct buf *out)
{
    const struct dir_handle *d = (const struct dir_handle *)s; /* `saved` is the first member. */
    Saved__Directory m = SAVED__DIRECTORY__INIT;
    Saved__DirectoryPage *pages = xcalloc(d->n_pages + 1, sizeof *pages);
    Saved__DirectoryEntry *entries = xcalloc(d->n_entries + 1, sizeof *entries);
    m.pages = xcalloc(d->n_pages + 1, sizeof(Saved__DirectoryPage *));
    m.entries = xcalloc(d->n_entries + 1, sizeof(Saved__DirectoryEntry *));
    m.number = d->number;
    m.inode = d->inode->number;
    m.at = d->at;
    m.loaded = d->loaded;
    m.more = d->more;
    for (; m.n_pages < d->n_pages; m.n_pages++) {
        const struct dir_page *page = &d->pages[m.n_pages];
        Saved__DirectoryPage *p = m.pages[m.n_pages] = &pages[m.n_pages];
        saved__directory_page__init(p);
        p->first = page->first;
        p->after = pack_binary(bytes_str(page->after));
    }
    for (; m.n_entries < d->n_entries; m.n_entries++) {
        const struct dir_entry *entry = &d->entries[m.n_entries];
        Saved__DirectoryEntry *e = m.entries[m.n_entries] = &entries[m.n_entries];
        saved__directory_entry__init(e);
        e->number = entry->number;
        e->type = entry->type;
        e->name = pack_binary(bytes_str(entry->name));
    }
    pack_add(out, &m.base);
    free(m.pages);
    free(m.entries);
    free(pages);
    free(entries);
}

static const struct saved_type type = {.kind = SAVED_DIRECTORY, .pack = pack};

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct fs *fs = arg;
    const Saved__Directory *m = (const Saved__Directory *)message;
    struct inode *inode = inode_get(&fs->inodes, m->inode);
    if (inode == NULL)
        return false;
    struct dir_handle *d = dir_handle_new(fs, m->number, inode);
    d->saved.place = place;
    d->at = m->at;
    d->loaded = m->loaded;
    d->more = m->more;
    d->pages = xcalloc(m->n_pages + 1, sizeof d->pages[0]);
    for (; d->n_pages < m->n_pages; d->n_pages++) {
        const Saved__DirectoryPage *p = m->pages[d->n_pages];
        d->pages[d->n_pages] = (struct dir_page){p->first, pack_text(p->after)};
    }
    d->entries = xcalloc(m->n_entries + 1, sizeof d->entries[0]);
    for (; d->n_entries < m->n_entries; d->n_entries++) {
        const Saved__DirectoryEntry *e = m->entries[d->n_entries];
        d->entries[d->n_entries] = (struct dir_entry){e->number, e->type, pack_text(e->name)};
    }
    return true;
}

int dir_handles_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_DIRECTORY, &saved__directory__descriptor, take, fs);
    return 0;
}

/* ---- Lifetime ---- */

struct dir_handle *dir_handle_new(struct fs *fs, uint64_t number, struct inode *inode)
{
    struct dir_handle *d = xcalloc(1, sizeof *d);
    d->number = number;
    d->n_refs = 1;
    d->inode = inode;
    inode_ref(inode);
    HASH_ADD(hh, fs->dir_handles, number, sizeof d->number, d);
    saved_begin(&fs->saved, &d->saved, &type, 0);
    return d;
}

void dir_handle_ref(struct dir_handle *d)
{
    assert(d->n_refs > 0);
    d->n_refs++;
}

void dir_handle_unref(struct fs *fs, struct dir_handle *d)
{
    assert(d->n_refs > 0);
    if (--d->n_refs > 0)
        return;
    HASH_DEL(fs->dir_handles, d);
    saved_end(&fs->saved, &d->saved);
    drop_entries(d);
    drop_pages(d);
    free(d->pages);
    inode_unref(&fs->inodes, d->inode);
    free(d);
}

struct dir_handle *dir_handle_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    const struct fs *fs = fuse_req_userdata(req);
    struct dir_handle *d;
    HASH_FIND(hh, fs->dir_handles, &fi->fh, sizeof fi->fh, d);
    if (d == NULL)
        (void)fs_reply_err(req, ESTALE); /* Fails only after unmount. */
    return d;
}

void dir_handle_free_all(struct fs *fs)
{
    while (fs->dir_handles != NULL)
        dir_handle_unref(fs, fs->dir_handles);
}
