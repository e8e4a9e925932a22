#include "fs/state/fuse/user_calls.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>

static void count(struct fs *fs, uint32_t uid, enum user_measure measure)
{
    user_counts_add_uid(&fs->user_counts, fs->namer.host, uid, measure);
}

static struct user_call *call_find(const struct fs *fs, uint64_t unique)
{
    struct user_call *c;
    HASH_FIND(hh, fs->fuse.user_calls, &unique, sizeof unique, c);
    return c;
}

static void call_begin(struct fs *fs, const struct fuse_in_header *head, bool opens)
{
    if (call_find(fs, head->unique) != NULL)
        return;
    struct user_call *c = xmalloc(sizeof *c);
    *c = (struct user_call){.unique = head->unique, .uid = head->uid, .opens = opens};
    HASH_ADD(hh, fs->fuse.user_calls, unique, sizeof c->unique, c);
}

static void call_end(struct fs *fs, struct user_call *c)
{
    if (c == NULL)
        return;
    HASH_DEL(fs->fuse.user_calls, c);
    free(c);
}

void user_calls_on_request(struct fs *fs, struct bytes message)
{
    const struct fuse_in_header *head = message.data;
    switch (head->opcode) {
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
        call_end(fs, call_find(fs, ((const struct fuse_release_in *)(head + 1))->fh));
        return;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
        return; /* Like a release, these come from the kernel and name no user. */
    case FUSE_OPEN:
    case FUSE_OPENDIR:
    case FUSE_CREATE:
        call_begin(fs, head, true);
        break;
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_WRITE:
        call_begin(fs, head, false);
        break;
    default:
        break;
    }
    count(fs, head->uid, USER_REQUESTS);
}

/* Return true for the errors of a held lock, a limit or a missing permission. */
static bool is_refusal(int error)
{
    return error == EAGAIN || error == EEXIST || error == EBUSY || error == EDEADLK ||
           error == ENOSPC || error == EDQUOT || error == ENOLCK || error == EACCES ||
           error == EPERM;
}

/* Return the `fh` in the successful reply to an open, which ends with a struct fuse_open_out. */
static uint64_t opened_fh(const struct iovec *last)
{
    struct fuse_open_out out = {0};
    if (last->iov_len >= sizeof out)
        memcpy(&out, (const char *)last->iov_base + last->iov_len - sizeof out, sizeof out);
    return out.fh;
}

void user_calls_on_reply(struct fs *fs, const struct iovec *parts, int n)
{
    const struct fuse_out_header *head = parts[0].iov_base;
    struct user_call *c = call_find(fs, head->unique);
    if (c == NULL)
        return;
    if (is_refusal(-head->error))
        count(fs, c->uid, USER_REFUSALS);
    if (!c->opens || head->error != 0 || opened_fh(&parts[n - 1]) != c->unique)
        call_end(fs, c);
}

void user_calls_deinit(struct fs *fs)
{
    while (fs->fuse.user_calls != NULL)
        call_end(fs, fs->fuse.user_calls);
    user_counts_deinit(&fs->user_counts);
}
