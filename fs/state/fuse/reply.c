#include "fs/state/fuse/reply.h"

#include "fs/host/sys/locked_proc.h"
#include "fs/state/fuse/fuse_encode.h"
#include "fs/state/fuse/request_id.h"
#include "fs/state/fuse/user_calls.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

/* Return: 0, or a negative errno. */
static int notify(const struct fs *fs, int code, const void *body, size_t size)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof head + size), .error = code};
    struct iovec parts[] = {{&head, sizeof head}, {(void *)(uintptr_t)body, size}};
    if (!fs->fuse.has_device)
        return -ENOTCONN;
    return writev(fs->fuse.fd, parts, 2) < 0 ? -errno : 0;
}

int fs_reply_encoded(struct fs *fs, const struct iovec *parts, int n)
{
    const struct fuse_out_header *head = parts[0].iov_base;
    locked_proc_set_waiting(0);
    fuse_stats_reply(&fs->fuse.stats, head->unique, (uint32_t)-head->error,
                     clock_mono_ns(clock_system()));
    user_calls_on_reply(fs, parts, n);
    return outbox_add(fs, parts, n);
}

static int reply(fuse_req_t req, int error, const void *body, size_t size)
{
    struct fs *fs = fuse_req_userdata(req);
    struct fuse_out_header head = {
        .len = (uint32_t)(sizeof head + size), .error = -error, .unique = request_id_take(req)};
    struct iovec parts[] = {{&head, sizeof head}, {(void *)(uintptr_t)body, size}};
    assert(error >= 0);
    fuse_reply_none(req); /* Frees the request. */
    return fs_reply_encoded(fs, parts, size > 0 ? 2 : 1);
}

int fs_reply_err(fuse_req_t req, int error)
{
    struct fs *fs = fuse_req_userdata(req);
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    struct reply_redirect redirect = request_id_take_redirect(req);
    if (redirect.reply != NULL)
        return redirect.reply(req, error, redirect.arg);
    if (error == ESTALE)
        fs->fuse.unconfirmed[thread % FS_UNCONFIRMED_LOOKUPS] =
            (struct unconfirmed_lookup){thread, true, 0, uv_now(fs->loop)};
    return reply(req, error, NULL, 0);
}

int fs_reply_entry(fuse_req_t req, const struct fuse_entry_param *entry)
{
    struct fuse_entry_out out = fuse_encode_entry(entry);
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_create(fuse_req_t req,
                    const struct fuse_entry_param *entry,
                    const struct fuse_file_info *fi)
{
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out = {fuse_encode_entry(entry), fuse_encode_open(fi)};
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_attr(fuse_req_t req, const struct stat *attr, double timeout_s)
{
    struct fuse_attr_out out = fuse_encode_attr(attr, timeout_s);
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_open(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct fuse_open_out out = fuse_encode_open(fi);
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_write(fuse_req_t req, size_t size)
{
    struct fuse_write_out out = {.size = (uint32_t)size};
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_buf(fuse_req_t req, const char *data, size_t size)
{
    return reply(req, 0, data, size);
}

int fs_reply_readlink(fuse_req_t req, const char *text)
{
    return fs_reply_buf(req, text, strlen(text));
}

int fs_reply_statfs(fuse_req_t req, const struct statvfs *stats)
{
    struct fuse_statfs_out out = fuse_encode_statfs(stats);
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_xattr(fuse_req_t req, size_t size)
{
    struct fuse_getxattr_out out = {.size = (uint32_t)size};
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_lock(fuse_req_t req, const struct flock *lock)
{
    struct fuse_lk_out out = fuse_encode_lock(lock);
    return reply(req, 0, &out, sizeof out);
}

int fs_reply_poll(fuse_req_t req, unsigned events)
{
    struct fuse_poll_out out = {.revents = events};
    return reply(req, 0, &out, sizeof out);
}

void fs_notify_attr_changed(const struct fs *fs, fuse_ino_t ino)
{
    /* A negative offset leaves the cached data alone. */
    struct fuse_notify_inval_inode_out out = {.ino = ino, .off = -1};
    (void)notify(fs, FUSE_NOTIFY_INVAL_INODE, &out, sizeof out);
}

int fs_notify_prune(const struct fs *fs, fuse_ino_t ino)
{
    /* FUSE_NOTIFY_PRUNE and its argument, from protocol 7.45.  Debian's headers are older. */
    constexpr int notify_prune = 9;
    const struct {
        uint32_t count, padding;
        uint64_t spare, node;
    } out = {.count = 1, .node = ino};
    return notify(fs, notify_prune, &out, sizeof out);
}

void fs_notify_poll(const struct fs *fs, uint64_t poll_number)
{
    struct fuse_notify_poll_wakeup_out out = {.kh = poll_number};
    if (poll_number != 0)
        (void)notify(fs, FUSE_NOTIFY_POLL, &out, sizeof out);
}
