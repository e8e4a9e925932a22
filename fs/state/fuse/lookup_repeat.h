/* Recognizes a LOOKUP that the kernel repeats within one system call, so that the call does not
 * wait for timeout= twice during an outage.
 *
 * If the LOOKUP that revalidates a cached name times out, kernels before 7.3 drop the name and look
 * it up again.  Linux 7.3 returns the error, and no kernel repeats the LOOKUP of an uncached name.
 * The thread's next LOOKUP can therefore also belong to a new system call, which must get the full
 * timeout.
 *
 * The kernel's permission check tells the two apart.  Once the cached attributes of a directory
 * have expired, every path walk sends a GETATTR for the directory before it looks up a name there.
 * A LOOKUP without a preceding GETATTR is therefore part of the same call.  An open(2) with O_CREAT
 * also checks permissions before it repeats the LOOKUP, so that case is recognized by the kernel's
 * version (fs/host/sys/kernel_lookup.h) and by the name having been cached.
 *
 * If the evidence is incomplete, the LOOKUP counts as a new call. */
#ifndef HOLDFAST_FS_STATE_FUSE_LOOKUP_REPEAT_H
#define HOLDFAST_FS_STATE_FUSE_LOOKUP_REPEAT_H

#include <stdint.h>

#define LOOKUP_REPEAT_THREADS 1024u /* Number of threads that can be tracked at a time. */

struct fs;
struct fuse_request;

struct timed_out_lookup {
    uint32_t thread;  /* 0: the slot is empty. */
    bool will_repeat; /* The thread's next LOOKUP is expected to belong to the same call. */
    uint64_t parent;  /* Inode number of the directory. */
    uint64_t failed_mono_ns;
};

/* The last LOOKUP of each thread, if it timed out, indexed by thread ID.  A colliding thread
 * replaces the slot's entry.  A zeroed struct is empty. */
struct lookup_repeat {
    struct timed_out_lookup slots[LOOKUP_REPEAT_THREADS];
};

/* Call before replying to a LOOKUP in the directory `parent` with `error`, a positive errno.
 * @path: the name that was looked up; NULL below `.holdfast`. */
void lookup_repeat_on_error(const struct fuse_request *request,
                            uint64_t parent,
                            const char *path,
                            int error);

/* Call for every GETATTR. */
void lookup_repeat_on_getattr(struct fs *fs, uint32_t thread);

/* Call for every LOOKUP.
 * Return: true if the request repeats a LOOKUP that timed out and the cluster is still unreachable.
 * The caller must then reply with ETIMEDOUT. */
bool lookup_repeat_must_fail(struct fs *fs, uint32_t thread, uint64_t parent);

#endif
