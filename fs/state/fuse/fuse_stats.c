#include "fs/state/fuse/fuse_stats.h"

#include "raftstore/base/buf.h"

#include <linux/fuse.h>
#include <stdlib.h>

#define SLOTS_MIN 64u

static const char *const names[FUSE_STATS_OPCODES] = {
    [FUSE_LOOKUP] = "lookup",
    [FUSE_GETATTR] = "getattr",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_STATFS] = "statfs",
    [FUSE_RELEASE] = "release",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_INIT] = "init",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_RELEASEDIR] = "releasedir",
    [FUSE_FSYNCDIR] = "fsyncdir",
    [FUSE_GETLK] = "getlk",
    [FUSE_SETLK] = "setlk",
    [FUSE_SETLKW] = "setlkw",
    [FUSE_ACCESS] = "access",
    [FUSE_CREATE] = "create",
    [FUSE_DESTROY] = "destroy",
    [FUSE_IOCTL] = "ioctl",
    [FUSE_POLL] = "poll",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_READDIRPLUS] = "readdirplus",
    [FUSE_RENAME2] = "rename2",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
};

void fuse_stats_deinit(struct fuse_stats *t)
{
    for (unsigned i = 0; i < FUSE_STATS_OPCODES; i++)
        free(t->kinds[i]);
    free(t->slots);
    *t = (struct fuse_stats){0};
}

static uint32_t index_of_errno(uint32_t error)
{
    /* Linux does not assign 41 and 58. */
    bool is_named = error < FUSE_STATS_ERRNOS - 1 && error != 41 && error != 58;
    return is_named ? error : FUSE_STATS_ERRNOS - 1;
}

/* Count a completed request.  Unnamed opcodes share one counter, as do unnamed errnos, so that no
 * two metrics have the same labels. */
static void
count(struct fuse_stats *t, const struct fuse_stats_slot *s, uint32_t error, uint64_t now_ns)
{
    uint32_t opcode = s->opcode < FUSE_STATS_OPCODES && names[s->opcode] != NULL ? s->opcode : 0;
    struct fuse_stats_kind **kind = &t->kinds[opcode];
    if (*kind == NULL)
        *kind = xcalloc(1, sizeof **kind);
    (*kind)->counts[index_of_errno(error)]++;
    buckets_add(&(*kind)->took, now_ns - s->begin_ns);
}

/* Return the home slot of a request.  Request IDs are consecutive even numbers, so half the ID is a
 * good hash. */
static size_t home_of(const struct fuse_stats *t, uint64_t unique)
{
    return (size_t)(unique / 2) & (t->n_slots - 1);
}

static void put(struct fuse_stats *t, struct fuse_stats_slot slot)
{
    size_t at = home_of(t, slot.unique);
    while (t->slots[at].unique != 0)
        at = (at + 1) & (t->n_slots - 1);
    t->slots[at] = slot;
}

static void grow(struct fuse_stats *t)
{
    struct fuse_stats_slot *old = t->slots;
    size_t n_old = t->n_slots;
    t->n_slots = n_old > 0 ? 2 * n_old : SLOTS_MIN;
    t->slots = xcalloc(t->n_slots, sizeof *t->slots);
    for (size_t i = 0; i < n_old; i++)
        if (old[i].unique != 0)
            put(t, old[i]);
    free(old);
}

/* Empty a slot, and move later entries of its probe sequence back to close the hole. */
static void take(struct fuse_stats *t, size_t hole)
{
    size_t mask = t->n_slots - 1;
    for (size_t at = (hole + 1) & mask; t->slots[at].unique != 0; at = (at + 1) & mask) {
        size_t home = home_of(t, t->slots[at].unique);
        if (((at - home) & mask) >= ((at - hole) & mask)) {
            t->slots[hole] = t->slots[at];
            hole = at;
        }
    }
    t->slots[hole].unique = 0;
    t->n_pending--;
}

/* Return whether requests with this opcode never get a reply. */
static bool is_silent(uint32_t opcode)
{
    return opcode == FUSE_FORGET || opcode == FUSE_BATCH_FORGET || opcode == FUSE_INTERRUPT ||
           opcode == FUSE_NOTIFY_REPLY;
}

void fuse_stats_begin(struct fuse_stats *t, uint32_t opcode, uint64_t unique, uint64_t now_ns)
{
    t->now = (struct fuse_stats_slot){is_silent(opcode) ? 0 : unique, opcode, now_ns};
}

void fuse_stats_end(struct fuse_stats *t)
{
    if (t->now.unique == 0)
        return;
    if (2 * (t->n_pending + 1) > t->n_slots)
        grow(t);
    put(t, t->now);
    t->n_pending++;
    t->now.unique = 0;
}

void fuse_stats_reply(struct fuse_stats *t, uint64_t unique, uint32_t error, uint64_t now_ns)
{
    if (unique == 0)
        return;
    if (unique == t->now.unique) {
        count(t, &t->now, error, now_ns);
        t->now.unique = 0;
        return;
    }
    if (t->n_pending == 0)
        return;
    for (size_t at = home_of(t, unique); t->slots[at].unique != 0;
         at = (at + 1) & (t->n_slots - 1)) {
        if (t->slots[at].unique == unique) {
            count(t, &t->slots[at], error, now_ns);
            take(t, at);
            return;
        }
    }
}

void fuse_stats_try_flock_error(struct fuse_stats *t, uint32_t error)
{
    t->try_flock_errors[index_of_errno(error)]++;
}

const char *fuse_stats_name(uint32_t opcode)
{
    const char *name = opcode < FUSE_STATS_OPCODES ? names[opcode] : NULL;
    return name != NULL ? name : "other";
}
