#include "fs/state/fuse/lookup_repeat.h"

#include "fs/host/sys/kernel_lookup.h"
#include "fs/state/fuse/fuse_request.h"

#include <errno.h>

/* The kernel rounds a cache timeout up to clock ticks and starts it when it processes the reply. */
#define KERNEL_CACHE_SLACK_MS 100u

static struct timed_out_lookup *slot_of(struct fs *fs, uint32_t thread)
{
    return &fs->fuse.lookup_repeat.slots[thread % LOOKUP_REPEAT_THREADS];
}

/* Record that the kernel drops the cached name `path` of a file or directory after a timeout.
 * Return: false if the name was not cached, or this kernel keeps it. */
static bool drop_name(struct fs *fs, const char *path)
{
    struct inode *i = inode_free_lock_at(&fs->inodes, path);
    i = i != NULL ? i : inode_directory_at(&fs->inodes, path);
    bool was_cached = i != NULL && i->n_lookups > 0 && !i->name_dropped;
    if (was_cached)
        i->name_dropped = true;
    return was_cached && kernel_repeats_lookups();
}

void lookup_repeat_on_error(const struct fuse_request *request,
                            uint64_t parent,
                            const char *path,
                            int error)
{
    uint32_t thread = (uint32_t)request->caller.pid;
    /* All threads outside the daemon's PID namespace have the ID 0. */
    if (error != ETIMEDOUT || thread == 0 || !fuse_request_waiting(request))
        return;
    *slot_of(request->fs, thread) = (struct timed_out_lookup){
        .thread = thread,
        .will_repeat = path != NULL && drop_name(request->fs, path),
        .parent = parent,
        .failed_mono_ns = clock_mono_ns(clock_system()),
    };
}

void lookup_repeat_on_getattr(struct fs *fs, uint32_t thread)
{
    struct timed_out_lookup *last = slot_of(fs, thread);
    if (last->thread == thread && !last->will_repeat)
        last->thread = 0;
}

/* Return true if the kernel cannot have had valid attributes of the directory since the timeout, so
 * that a new system call would have sent a GETATTR. */
static bool parent_was_uncached(struct fs *fs, const struct timed_out_lookup *last)
{
    const struct inode *parent = inode_get(&fs->inodes, last->parent);
    if (parent == NULL)
        return true; /* The directories below `.holdfast` are never cached. */
    uint64_t cached_ns =
        dircache_period_ns(&fs->dircache, fs->options) + KERNEL_CACHE_SLACK_MS * NS_PER_MS;
    return parent->kind == INODE_DIRECTORY &&
           (parent->asked_mono_ns == 0 || parent->asked_mono_ns + cached_ns < last->failed_mono_ns);
}

bool lookup_repeat_must_fail(struct fs *fs, uint32_t thread, uint64_t parent)
{
    struct timed_out_lookup *last = slot_of(fs, thread);
    if (thread == 0 || last->thread != thread)
        return false;
    last->thread = 0;
    return last->parent == parent && !client_in_touch(fs->client) &&
           (last->will_repeat || parent_was_uncached(fs, last));
}
