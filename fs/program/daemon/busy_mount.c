#include "fs/program/daemon/busy_mount.h"

#include "fs/host/sys/host.h"
#include "raftstore/base/log.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define CHECK_MS 500u

/* Return a descriptor of the mount's root, or -1 if the mount is no longer at its mount point. */
static int open_root(const struct fs *fs)
{
    struct statx st;
    int fd = open(fs->dir, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
                   makedev(st.stx_dev_major, st.stx_dev_minor) == fs->mount_state.device))
        return fd;
    (void)close(fd);
    return -1;
}

static void set_fd(struct busy_mount *b, int fd)
{
    if (b->fd >= 0)
        (void)close(b->fd);
    b->fd = fd;
}

static void on_timer(uv_timer_t *timer)
{
    struct busy_mount *b = timer->data;
    set_fd(b, open_root(b->fs));
}

void busy_mount_init(struct busy_mount *b, const struct fs *fs)
{
    *b = (struct busy_mount){.fs = fs, .fd = -1};
    (void)uv_timer_init(fs->loop, &b->timer); /* The timer functions never fail. */
    b->timer.data = b;
}

void busy_mount_update(struct busy_mount *b)
{
    bool is_wanted = b->fs->leases.n_renewed > 0 && !b->fs->options->is_unprotected &&
                     !uv_is_closing((uv_handle_t *)&b->timer);
    if (is_wanted == b->is_wanted)
        return;
    b->is_wanted = is_wanted;
    set_fd(b, is_wanted ? open_root(b->fs) : -1);
    if (is_wanted)
        (void)uv_timer_start(&b->timer, on_timer, CHECK_MS, CHECK_MS);
    else
        (void)uv_timer_stop(&b->timer);
}

void busy_mount_on_abort(struct busy_mount *b)
{
    if (b->fd >= 0)
        set_fd(b, open_root(b->fs));
    if (b->fd >= 0 && host_unmount(b->fs->dir) < 0)
        LOG_WARN("cannot unmount", "dir=%s", log_quote(bytes_str(b->fs->dir)));
    set_fd(b, -1);
    (void)uv_timer_stop(&b->timer);
}

void busy_mount_close(struct busy_mount *b)
{
    set_fd(b, -1);
    uv_close((uv_handle_t *)&b->timer, nullptr);
}
