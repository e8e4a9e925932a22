/* Shared by the files of fs/calls/wait/. */
#ifndef HOLDFAST_FS_CALLS_WAIT_INTERNAL_H
#define HOLDFAST_FS_CALLS_WAIT_INTERNAL_H

#include "fs/calls/wait/wait.h"
#include "fs/locks/file/handle.h"

/* A wait directory, or a name in one. */
struct wait_node {
    struct saved saved; /* Must be first. */
    uint64_t number;
    bool is_used;             /* The request for which the kernel looked it up has arrived. */
    uint64_t n_lookups;       /* The kernel's lookup count of a directory. */
    struct wait_cache *cache; /* NULL for a directory that only awaits FORGET. */
    uint64_t farthest_handle; /* The handle whose token has the highest offset.  Not saved. */
    UT_hash_handle hh, hh_key;
    TAILQ_ENTRY(wait_node) link;
    /* The last two fields are the key of `hh_key`. */
    uint64_t directory; /* The node number of DIR. */
    char path[];        /* ".wait=30s" or ".wait=30s/NAME". */
};

struct wait_cache {
    TAILQ_HEAD(, wait_node) by_age; /* Least recently used first. */
    unsigned n;
};

struct wait_state {
    struct fuse_lowlevel_ops next; /* The wrapped handlers. */
    struct wait_node *by_number, *by_key;
    struct wait_cache names, directories;
    LIST_HEAD(, opening) openings;
    struct opening *interrupted; /* uthash, by thread. */
    struct opening *restored;    /* uthash, by request ID. */
};

/* Find or create a node.  Other nodes may be freed. */
struct wait_node *wait_node_look_up(struct fs *fs, uint64_t directory, const char *path);

/* Return the node that a request names, or NULL if it has been evicted. */
struct wait_node *wait_node_use(struct fs *fs, uint64_t number);

/* The same, but the node does not count as used. */
struct wait_node *wait_node_find(const struct fs *fs, uint64_t number);

/* Handle FORGET.  Ignores every node that is not a wait directory. */
void wait_node_forget(struct fs *fs, uint64_t number, uint64_t n_lookups);

void wait_nodes_restore(struct fs *fs);

/* Serve an OPEN for writing.  @node: NULL if it has been evicted. */
void opening_begin(fuse_req_t req, const struct wait_node *node, bool truncates);

/* Return st_size of a name in a wait directory. */
uint64_t wait_name_size(const struct fs *fs, fuse_ino_t ino);

/* Return false if the lock is released or lost.  The caller must report that to the program. */
bool wait_descriptor_holds(const struct handle *h);

/* Serve READ, WRITE, flock(LOCK_UN) and FLUSH.  @ino: the node that the request names. */
void wait_descriptor_read(
    fuse_req_t req, fuse_ino_t ino, struct handle *h, size_t size, uint64_t off);
void wait_descriptor_write(
    fuse_req_t req, fuse_ino_t ino, struct handle *h, struct bytes data, uint64_t off);
void wait_descriptor_unlock(fuse_req_t req, fuse_ino_t ino, struct handle *h);
void wait_descriptor_flush(fuse_req_t req, fuse_ino_t ino, struct handle *h);

#endif
