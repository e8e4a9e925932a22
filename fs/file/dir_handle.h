/* Open directories of the mount: the listing that each has read, and its position.
 *
 * A directory is read in pages. Each page starts after a given name, so entries that are added or
 * removed concurrently do not shift the others. An entry's offset is its sequence number: 1 for
 * ".", 2 for "..", then the names. The handle remembers where each page started, so it can seek
 * back to any offset that it has returned.
 *
 * The whole handle is saved for a restarted daemon, including the current page: the kernel may have
 * consumed only part of that page, and the cluster's listing may have changed since. */
#ifndef HOLDFAST_FS_FILE_DIR_HANDLE_H
#define HOLDFAST_FS_FILE_DIR_HANDLE_H

#include "fs/core/fs.h"

#define DIR_FIRST_NAME UINT64_C(2) /* Sequence number of the first name, after "." and "..". */

struct dir_page {
    uint64_t first; /* Sequence number of the page's first entry. */
    char *after;    /* The page starts after this name. Owned. */
};

struct dir_entry {
    ino_t number; /* Inode number; 0: the entry is hidden but still occupies an offset. */
    mode_t type;
    char *name; /* Owned. */
};

struct dir_handle {
    struct saved saved;     /* Must be first: pack() casts it to the handle. */
    uint64_t number;        /* Hash key and FUSE `fh`: the `unique` ID of the OPENDIR request. */
    unsigned n_refs;        /* One for the kernel, and one for each request in flight. */
    struct inode *inode;    /* Holds a reference. */
    struct dir_page *pages; /* Every page read so far, in order. */
    size_t n_pages, n_pages_alloc;
    size_t at;                 /* Index of the current page in `pages`. */
    struct dir_entry *entries; /* Entries of the current page. */
    size_t n_entries;
    bool loaded;       /* `entries` is valid. */
    bool more;         /* Another page follows the current page. */
    UT_hash_handle hh; /* In fs.dir_handles. */
};

/* Create a directory handle with one reference.
 * @number: the `unique` ID of the OPENDIR request. */
struct dir_handle *dir_handle_new(struct fs *fs, uint64_t number, struct inode *inode);
void dir_handle_ref(struct dir_handle *d);
void dir_handle_unref(struct fs *fs, struct dir_handle *d);

/* Look up the directory handle of a FUSE request.
 * Return: NULL if the handle is unknown; the request has then been failed with ESTALE. */
struct dir_handle *dir_handle_of(fuse_req_t req, const struct fuse_file_info *fi);

/* Discard all pages and restart the listing from the beginning. */
void dir_handle_rewind(struct fs *fs, struct dir_handle *d);

/* Return the index of the page that contains sequence number `off`. */
size_t dir_handle_page_of(const struct dir_handle *d, uint64_t off);
void dir_handle_add_page(struct fs *fs, struct dir_handle *d, uint64_t first, const char *after);

/* Call dir_handle_load() before fetching a page, and dir_handle_loaded() with the result.
 * @entries: the handle takes ownership. */
void dir_handle_load(struct fs *fs, struct dir_handle *d, size_t page);
void dir_handle_loaded(
    struct fs *fs, struct dir_handle *d, struct dir_entry *entries, size_t n, bool more);

/* Free all directory handles after unmount. */
void dir_handle_free_all(struct fs *fs);

/* Restore the previous daemon's directory handles. Restore the inodes first. Return: 0. */
int dir_handles_restore(struct fs *fs);

#endif
