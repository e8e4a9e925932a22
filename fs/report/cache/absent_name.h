/* Lets one read serve both LOOKUPs that the kernel sends for a cached name that no longer exists.
 *
 * The kernel revalidates such a name without locking its directory.  After ENOENT it drops the name,
 * locks the directory, and looks the name up again.  The first read is linearizable for both
 * requests, because they belong to one system call.  A second read would keep every other open in the
 * directory waiting for a round trip.
 *
 * A LOOKUP does not show whether it revalidates, but the directory's lock can prove it.  Every other
 * LOOKUP holds that lock until its reply, and a CREATE holds it exclusively.  A LOOKUP that has no
 * reply yet when a CREATE arrives in its directory is therefore a revalidation, and the thread's next
 * LOOKUP of the name gets ENOENT without a read.  tests/e2e/fs/fs_kernel_names.py checks this rule of
 * the kernel.  If it failed, stat(2) could miss a new name, but no lock depends on a LOOKUP.
 *
 * Concurrent revalidations often get their responses together, before any CREATE.  The first one is
 * then passed on, and the others wait for the CREATE that its caller is likely to send.  Their callers
 * would otherwise wait for the directory's lock, and then for one read each.
 *
 * With 64 clients on three mounts, open, flock and close reach twice the rate that two reads allow
 * (tools/bench/targets.py --rows etcd).
 *
 * Nothing here is saved for a restarted daemon, which reads again. */
#ifndef HOLDFAST_FS_REPORT_CACHE_ABSENT_NAME_H
#define HOLDFAST_FS_REPORT_CACHE_ABSENT_NAME_H

#include "fs/state/fuse/fuse_request.h"

/* A LOOKUP whose read has not found the name.  The pointers must stay valid until `reply` is called. */
struct absent_lookup {
    struct fuse_request *request;
    uint64_t parent; /* The node number of the directory. */
    const char *path;
    void (*reply)(struct fuse_request *request);
    TAILQ_ENTRY(absent_lookup) link; /* Private. */
};

struct absent_names *absent_names_new(struct fs *fs);
/* Resume the delayed LOOKUPs.  Call absent_names_free() after the loop has run. */
void absent_names_close(struct absent_names *a);
void absent_names_free(struct absent_names *a);

/* Call for every CREATE in the directory with the node number `parent`.  Resumes its delayed LOOKUPs. */
void absent_name_on_create(struct fs *fs, uint64_t parent);

/* Call `l->reply`, immediately unless a CREATE is about to prove that the LOOKUP is a revalidation.
 * @asked_mono_ns: when the read was sent. */
void absent_name_await_proof(struct absent_lookup *l, uint64_t asked_mono_ns);

/* Call from `l->reply` if the LOOKUP is about to get ENOENT.  No other reply is followed by a second
 * LOOKUP on every kernel. */
void absent_name_note(const struct absent_lookup *l);

/* Call for every new LOOKUP.
 * Return: true if it repeats a revalidation that got ENOENT, and may get the same without a read. */
bool absent_name_take(fuse_req_t req, uint64_t parent, const char *path);

/* Call when a LOOKUP finds `inode`, so that an earlier result does not make the kernel drop its name. */
void absent_name_forget(struct fs *fs, const struct inode *inode);

#endif
