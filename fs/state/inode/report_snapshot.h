/* Support for sendfile(2) and splice(2) on generated files: lock reports and the files in
 * `.holdfast/`.
 *
 * Since Linux 6.5 these calls read through the page cache even with FOPEN_DIRECT_IO, and stop at
 * the size that the kernel has cached.  They do not refresh that size.  Generated files must still
 * show st_size 0: programs test it, append at it, and read no further than a non-zero size.
 *
 * A read-only open therefore takes a snapshot of the text and sets the cached size to its exact
 * length.  A larger size is unsafe, because the kernel pads the text with NUL bytes if an attribute
 * update races with the short read.  There is one snapshot per inode, like the page cache, and each
 * open replaces it.  While it has readers:
 *
 *     READ     from the page cache is served from the snapshot.  read(2) does not use it.
 *     LOOKUP   returns the snapshot's length with a timeout of 0, so stat(2) sends GETATTR.
 *     GETATTR  returns size 0 after invalidating the attributes.  The kernel passes such a response
 *              to the caller, but considers it outdated and keeps the cached size.  It does so even
 *              after the text has shrunk, because read(2) may return more than any size shown. */
#ifndef HOLDFAST_FS_STATE_INODE_REPORT_SNAPSHOT_H
#define HOLDFAST_FS_STATE_INODE_REPORT_SNAPSHOT_H

#include "fs/host/sys/user_usage.h"
#include "raftstore/base/buf.h"

#include <stdint.h>
#include <sys/stat.h>

struct fs;
struct fuse_entry_param;
struct fuse_file_info;

/* Stands for the report of a lock that was released during the open.  It makes the kernel send a READ,
 * which fails, where an empty text would end the file. */
#define REPORT_SNAPSHOT_GONE bytes_of("\0gone", 5)

/* Embedded in the state of an inode.  All zeros is a snapshot without readers. */
struct report_snapshot {
    struct buf text;
    unsigned n_readers;
    struct user_charge charge; /* To the user whose open has set the text. */
    mode_t mode;               /* Permissions in the last LOOKUP response; 0 after a restart. */
    uid_t uid;
    gid_t gid;
};

/* Replace the text of @s and add a reader.  Sets *@reader, the descriptor's reference, to @s. */
void report_snapshot_attach(struct report_snapshot *s,
                            struct report_snapshot **reader,
                            struct bytes text);

/* Return whether the user of the open file with the charge @opener may set a text of @size bytes. */
bool report_snapshot_fits(const struct report_snapshot *s,
                          const struct user_charge *opener,
                          size_t size);

/* Charge the text to that user, until the next call or until the last reader is removed. */
void report_snapshot_charge(struct report_snapshot *s, const struct user_charge *opener);

/* Like report_snapshot_attach(), but keep the text. */
void report_snapshot_add_reader(struct report_snapshot *s, struct report_snapshot **reader);

/* Remove a reader and set *@reader to NULL.  Does nothing if it is NULL already. */
void report_snapshot_detach(struct report_snapshot **reader);

/* Return the text of @s, or an empty text if @s is NULL. */
struct bytes report_snapshot_text(const struct report_snapshot *s);

/* Give the kernel the length of @s as the size of FUSE node @node, then call @done(@arg), which
 * must respond to OPEN.  @done may be called before the function returns. */
void report_snapshot_publish(const struct report_snapshot *s,
                             struct fs *fs,
                             uint64_t node,
                             void (*done)(void *arg),
                             void *arg);

/* Return whether a READ request fills the page cache, as opposed to serving read(2). */
bool report_snapshot_serves(const struct fuse_file_info *fi);

/* Adjust a FUSE LOOKUP response before it is sent: while the snapshot has readers, report the
 * snapshot's length as the file size, with an attribute timeout of 0. */
void report_snapshot_on_lookup(struct report_snapshot *s, struct fuse_entry_param *entry);

/* Adjust a GETATTR response for FUSE node @node before it is sent.  Do not call this for a request
 * with a file handle: it comes from lseek(SEEK_END), which returns the cached size.
 *
 * Return: true if the response must have an attribute timeout of 0. */
bool report_snapshot_on_getattr(const struct report_snapshot *s,
                                const struct fs *fs,
                                uint64_t node,
                                struct stat *st);

#endif
