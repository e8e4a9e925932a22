#include "fs/locks/fence/lost_walk.h"

#include <linux/fuse.h>
#include <stdlib.h>

#define MARKS_MAX 16384u /* A further mark replaces the oldest one. */

enum last_step {
    STEP_FOUND,          /* A LOOKUP succeeded. */
    STEP_LOOKUP_FAILED,  /* The kernel may repeat the LOOKUP, or create the name. */
    STEP_GETATTR_FAILED, /* A GETATTR failed, and the kernel may ignore that. */
    STEP_FINAL,          /* The walk has reached the call's own operation. */
};

struct lost_walk {
    uint64_t key;
    uint64_t start; /* The ID of the request that was in progress at the loss. */
    enum last_step step;
    uint64_t inode, name_hash; /* The subject of a failed step. */
    bool is_continued;         /* The thread's current request continues the call. */
    UT_hash_handle hh;
};

/* All threads outside the daemon's PID namespace have the ID 0, so they share their user's mark. */
static uint64_t key_of(uint32_t thread, uint32_t uid)
{
    return thread != 0 ? thread : ((uint64_t)uid + 1) << 32;
}

static struct lost_walk *find(const struct fs *fs, uint32_t thread, uint32_t uid)
{
    uint64_t key = key_of(thread, uid);
    struct lost_walk *w;
    HASH_FIND(hh, fs->lost_walks, &key, sizeof key, w);
    return w;
}

static void unmark(struct fs *fs, struct lost_walk *w)
{
    HASH_DEL(fs->lost_walks, w);
    free(w);
}

static uint64_t hash_of(const char *name)
{
    return bytes_hash(BYTES_HASH_BEGIN, bytes_str(name));
}

static void
mark(const struct fuse_request *r, enum last_step step, uint64_t inode, const char *name)
{
    struct fs *fs = r->fs;
    struct lost_walk *w = find(fs, (uint32_t)r->caller.pid, r->caller.uid);
    if (w == NULL) {
        w = xcalloc(1, sizeof *w);
        w->key = key_of((uint32_t)r->caller.pid, r->caller.uid);
        w->start = r->unique;
        HASH_ADD(hh, fs->lost_walks, key, sizeof w->key, w);
    }
    w->step = step;
    w->inode = inode;
    w->name_hash = name != NULL ? hash_of(name) : 0;
    if (HASH_COUNT(fs->lost_walks) > MARKS_MAX)
        unmark(fs, fs->lost_walks);
}

void lost_walk_after_lookup(const struct fuse_request *r,
                            uint64_t directory,
                            const char *failed_name)
{
    mark(r, failed_name != NULL ? STEP_LOOKUP_FAILED : STEP_FOUND, directory, failed_name);
}

void lost_walk_after_getattr(const struct fuse_request *r, uint64_t inode)
{
    mark(r, STEP_GETATTR_FAILED, inode, NULL);
}

void lost_walk_end(struct fs *fs, const struct fuse_ctx *caller)
{
    struct lost_walk *w = find(fs, (uint32_t)caller->pid, caller->uid);
    if (w != NULL)
        unmark(fs, w);
}

/* Return true if the kernel can send this request in the same call as the last step. */
static bool continues(const struct lost_walk *w, const struct fuse_in_header *head)
{
    switch (head->opcode) {
    case FUSE_LOOKUP:
        return w->step == STEP_FOUND ||
               (head->nodeid == w->inode && (w->step == STEP_GETATTR_FAILED ||
                                             hash_of((const char *)(head + 1)) == w->name_hash));
    case FUSE_LINK:
        return true;
    case FUSE_CREATE:
    case FUSE_MKDIR:
    case FUSE_MKNOD:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_SYMLINK:
        return w->step != STEP_GETATTR_FAILED;
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_OPEN:
    case FUSE_READLINK:
    case FUSE_RMDIR:
    case FUSE_SETATTR:
    case FUSE_UNLINK:
        return w->step == STEP_FOUND;
    default:
        return false;
    }
}

/* Return true if a request that follows a failed step says nothing about the end of the call: it is
 * a permission check that the call may still need, or may come from another thread. */
static bool is_inconclusive(const struct lost_walk *w, const struct fuse_in_header *head)
{
    if (head->opcode == FUSE_GETATTR)
        return w->step == STEP_LOOKUP_FAILED || head->nodeid != w->inode;
    return head->pid == 0;
}

void lost_walk_on_request(struct fs *fs, const struct fuse_in_header *head)
{
    struct lost_walk *w = find(fs, head->pid, head->uid);
    if (w == NULL)
        return;
    bool is_walk = head->opcode == FUSE_LOOKUP || head->opcode == FUSE_GETATTR ||
                   head->opcode == FUSE_GETXATTR || head->opcode == FUSE_READLINK;
    if (w->step != STEP_FINAL && continues(w, head)) {
        w->is_continued = true;
        w->step = is_walk ? w->step : STEP_FINAL;
    } else if (w->step != STEP_FINAL && is_inconclusive(w, head)) {
        w->is_continued &= head->pid == 0;
    } else {
        unmark(fs, w);
    }
}

uint64_t lost_walk_start(const struct fs *fs, const struct fuse_ctx *caller)
{
    const struct lost_walk *w = find(fs, (uint32_t)caller->pid, caller->uid);
    return w != NULL && w->is_continued ? w->start : 0;
}

void lost_walk_free_all(struct fs *fs)
{
    struct lost_walk *w = fs->lost_walks;
    HASH_CLEAR(hh, fs->lost_walks);
    while (w != NULL) {
        struct lost_walk *next = w->hh.next;
        free(w);
        w = next;
    }
}
