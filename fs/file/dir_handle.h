/* Open directories: what was read of each, and how far.
 *
 * A directory is read in pages, each beginning behind a name; so entries that come and go meanwhile
 * shift nothing.  The offset of an entry is its running number: 1 ".", 2 "..", then the names.  The
 * handle remembers behind which name each page began, and can go back to any offset it gave out.
 *
 * Another daemon finds all of it, the page at hand as well: the kernel may have taken a part of it only, and
 * the cluster may list another one by then. */
#ifndef HOLDFAST_FS_FILE_DIR_HANDLE_H
#define HOLDFAST_FS_FILE_DIR_HANDLE_H

#include "fs/core/fs.h"

#define DIR_FIRST_NAME UINT64_C(2) /* Running number of the first name: behind "." and "..". */

struct dir_page {
    uint64_t first; /* Running number of its first entry. */
    char *after;    /* Owned: the name that it begins behind. */
};

struct dir_entry {
    ino_t number; /* 0: it is not there, but counts. */
    mode_t type;
    char *name; /* Owned. */
};

struct dir_handle {
    struct saved saved;  /* The first: see dir_handle.c. */
    uint64_t number;     /* Key, and the kernel's `fh`: `unique` of the request that opened it. */
    unsigned n_refs;     /* The kernel's, and that of a request under way. */
    struct inode *inode; /* With a reference. */
    struct dir_page *pages; /* Every page that was read, in order. */
    size_t n_pages;
    size_t at;                 /* Page that `entries` are of. */
    struct dir_entry *entries; /* Of the present page. */
    size_t n_entries;
    bool loaded;       /* `entries` is a page. */
    bool more;         /* Another page follows it. */
    UT_hash_handle hh; /* Of fs.dir_handles. */
};

/* @number: of the request that opens it. */
struct dir_handle *dir_handle_new(struct fs *fs, uint64_t number, struct inode *inode);
void dir_handle_ref(struct dir_handle *d);
void dir_handle_unref(struct fs *fs, struct dir_handle *d);

/* That a request is about.  Return: NULL: it is not known (any more), and the request was answered. */
struct dir_handle *dir_handle_of(fuse_req_t req, const struct fuse_file_info *fi);

/* Forget what was read, and begin anew. */
void dir_handle_rewind(struct fs *fs, struct dir_handle *d);

/* The page that running number `off` is on. */
size_t dir_handle_page_of(const struct dir_handle *d, uint64_t off);
void dir_handle_add_page(struct fs *fs, struct dir_handle *d, uint64_t first, const char *after);

/* A page is going to be read; and it was.
 *
 * @entries: taken over. */
void dir_handle_load(struct fs *fs, struct dir_handle *d, size_t page);
void dir_handle_loaded(
    struct fs *fs, struct dir_handle *d, struct dir_entry *entries, size_t n, bool more);

/* The mount is gone, with all that was open. */
void dir_handle_free_all(struct fs *fs);

/* In another daemon, behind inodes: those of the records.  Return: 0. */
int dir_handles_restore(struct fs *fs);

#endif
