#include "fs/core/reply.h"

#include "fs/core/fuse_encode.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <linux/fuse.h>
#include <string.h>
#include <unistd.h>

#define NO_PAYLOAD ((struct bytes){NULL, 0})

/* Send the messages that libfuse has encoded, with `payload` appended to the last one.  There can be
 * two: before it calls a handler, libfuse may reply to an earlier FUSE_INTERRUPT.
 *
 * @encoded: libfuse's result for the last message.
 * Return: the result of sending the last message, as 0 or a negative errno; -EAGAIN if there is none. */
static int forward(const struct fs *fs, int encoded, struct bytes payload)
{
    uint64_t buffer[PIPE_BUF / sizeof(uint64_t)]; /* FUSE messages are aligned to 8 bytes. */
    int result = 0;
    if (encoded < 0)
        return encoded;
    ssize_t n = read(fs->reply_fd, buffer, sizeof buffer);
    if (n < 0)
        return -errno;
    for (uint8_t *at = (uint8_t *)buffer, *end = at + n; at < end;) {
        struct fuse_out_header *head = (struct fuse_out_header *)at;
        assert(head->len >= sizeof *head && head->len <= (size_t)(end - at));
        struct iovec parts[] = {{at, head->len}, {(void *)(uintptr_t)payload.data, payload.size}};
        at += head->len;
        bool has_payload = at == end && payload.size > 0;
        if (has_payload)
            head->len += (uint32_t)payload.size;
        result = fs->send_message(fs, parts, has_payload ? 2 : 1) < 0 ? -errno : 0;
    }
    return result;
}

/* Return the request's ID if fs_reply_prepare() has recorded it, or 0.  The record is removed, because
 * libfuse reuses the address of a request after its reply. */
static uint64_t take_unique(struct fs *fs, fuse_req_t req)
{
    if (fs->prepared.req != req)
        return 0;
    fs->prepared.req = NULL;
    return fs->prepared.unique;
}

/* Return the daemon's state for a request that libfuse is about to answer. */
static struct fs *begin_reply(fuse_req_t req)
{
    struct fs *fs = fuse_req_userdata(req);
    (void)take_unique(fs, req);
    return fs;
}

/* Send an encoded reply without libfuse. */
static int send_direct(fuse_req_t req, uint64_t unique, int error, void *body, size_t size)
{
    const struct fs *fs = fuse_req_userdata(req);
    struct fuse_out_header head = {
        .len = (uint32_t)(sizeof head + size), .error = -error, .unique = unique};
    struct iovec parts[] = {{&head, sizeof head}, {body, size}};
    assert(error >= 0);
    fuse_reply_none(req); /* Frees the request. */
    return fs->send_message(fs, parts, size > 0 ? 2 : 1) < 0 ? -errno : 0;
}

int fs_reply_err(fuse_req_t req, int error)
{
    struct fs *fs = fuse_req_userdata(req);
    uint64_t unique = take_unique(fs, req);
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    if (error == ESTALE)
        fs->unconfirmed[thread % FS_UNCONFIRMED_LOOKUPS] =
            (struct unconfirmed_lookup){thread, true, 0, uv_now(fs->loop)};
    if (unique != 0)
        return send_direct(req, unique, error, NULL, 0);
    return forward(fs, fuse_reply_err(req, error), NO_PAYLOAD);
}

int fs_reply_entry(fuse_req_t req, const struct fuse_entry_param *entry)
{
    struct fs *fs = fuse_req_userdata(req);
    uint64_t unique = take_unique(fs, req);
    if (unique == 0)
        return forward(fs, fuse_reply_entry(req, entry), NO_PAYLOAD);
    struct fuse_entry_out out = fuse_encode_entry(entry);
    return send_direct(req, unique, 0, &out, sizeof out);
}

int fs_reply_create(fuse_req_t req,
                    const struct fuse_entry_param *entry,
                    const struct fuse_file_info *fi)
{
    struct fs *fs = fuse_req_userdata(req);
    uint64_t unique = take_unique(fs, req);
    if (unique == 0)
        return forward(fs, fuse_reply_create(req, entry, fi), NO_PAYLOAD);
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out = {fuse_encode_entry(entry), fuse_encode_open(fi)};
    return send_direct(req, unique, 0, &out, sizeof out);
}

int fs_reply_attr(fuse_req_t req, const struct stat *attr, double timeout_s)
{
    struct fs *fs = fuse_req_userdata(req);
    uint64_t unique = take_unique(fs, req);
    if (unique == 0)
        return forward(fs, fuse_reply_attr(req, attr, timeout_s), NO_PAYLOAD);
    struct fuse_attr_out out = fuse_encode_attr(attr, timeout_s);
    return send_direct(req, unique, 0, &out, sizeof out);
}

int fs_reply_open(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_open(req, fi), NO_PAYLOAD);
}

int fs_reply_write(fuse_req_t req, size_t size)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_write(req, size), NO_PAYLOAD);
}

int fs_reply_buf(fuse_req_t req, const char *data, size_t size)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_buf(req, NULL, 0), bytes_of(data, size));
}

int fs_reply_readlink(fuse_req_t req, const char *text)
{
    return fs_reply_buf(req, text, strlen(text));
}

int fs_reply_statfs(fuse_req_t req, const struct statvfs *stats)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_statfs(req, stats), NO_PAYLOAD);
}

int fs_reply_xattr(fuse_req_t req, size_t size)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_xattr(req, size), NO_PAYLOAD);
}

int fs_reply_lock(fuse_req_t req, const struct flock *lock)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_lock(req, lock), NO_PAYLOAD);
}

int fs_reply_poll(fuse_req_t req, unsigned events)
{
    struct fs *fs = begin_reply(req);
    return forward(fs, fuse_reply_poll(req, events), NO_PAYLOAD);
}

void fs_reply_collect(struct fs *fs)
{
    (void)forward(fs, 0, NO_PAYLOAD);
}

void fs_notify_attr_changed(const struct fs *fs, fuse_ino_t ino)
{
    /* A negative offset leaves the cached data alone. */
    (void)forward(fs, fuse_lowlevel_notify_inval_inode(fs->session, ino, -1, 0), NO_PAYLOAD);
}

void fs_notify_poll(const struct fs *fs, struct fuse_pollhandle *poll)
{
    (void)forward(fs, fuse_lowlevel_notify_poll(poll), NO_PAYLOAD);
}
