/* Small file operations of simulated processes: write, read, truncate, chmod, touch and remove.
 * Each text is unique, so it identifies its writer. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* Another process may have made a directory at the file's name. */
static const int change_errors[] = {EISDIR, 0};

/* ---- With an open file --------------------------------------------------------------------- */

/* Return the token of another host's lease that must block the process's write, or 0. */
static uint64_t lessee(struct process *p)
{
    const struct want all = {.mode = EXCLUSIVE, .to = APP_PARTS - 1, .file = &p->files[0]};
    if (p->mount->options.files || p->state != WRITES ||
        world_file_at(p->mount->site.world, world_path(p->path)) != 0)
        return 0;
    return process_rival(p, &all, true);
}

static void on_written(struct process *p, const struct answer *a)
{
    if (a->error == 0 && p->rival != 0 && process_rival(p, &p->want, true) == p->rival)
        process_fail(p, "it writes to %s, which token %llu holds", world_path(p->path),
                     (unsigned long long)p->rival);
    process_expects(p, "write", a->error, change_errors);
    p->mount->counts.written += a->error == 0;
    process_wrote_text(p, a);
}

void process_write(struct process *p)
{
    struct mount *m = p->mount;
    struct file *f = &p->files[0];
    enum fence fence = process_fence(p, f);
    (void)snprintf(p->text, sizeof p->text, "%u.%u wrote %llu\n", m->site.number, p->slot,
                   (unsigned long long)++m->n_texts);
    off_t off = process_chance(p, 800) ? 0 : (off_t)world_below(m->site.world, WRITE_OFFSETS);
    struct kernel_call *c = process_call(p, "write", on_written);
    process_changes(p, CHANGE_WRITE, p->text, NULL, true);
    process_set_fence(p, fence);
    p->want = (struct want){.mode = EXCLUSIVE, .to = APP_PARTS - 1, .file = f};
    p->rival = lessee(p);
    call_write(c, f->ino, p->text, off, &f->fi);
}

/* A long write turns a plain lease into a file, unless a command has pinned the lease. */
static void on_long_written(struct process *p, const struct answer *a)
{
    static const int too_long[] = {EFBIG, EISDIR, 0};
    bool may_be_note = process_may_be_pinned(p) || p->lease_text.file_id == 0 ||
                       mount_now_ns(p->mount) >= p->lease_until_ns || p->broken_ns != 0;
    process_expects(p, "a long write", a->error, may_be_note ? too_long : change_errors);
    if (a->error == 0 && p->is_pinned && mount_now_ns(p->mount) < p->lease_until_ns &&
        p->broken_ns == 0)
        process_fail(p, "a long write to a pinned lease succeeds");
    process_wrote_text(p, a);
    p->is_moving = false;
    if (a->error == 0 && !p->is_lock_file && p->lease_text.may_be_stored) {
        process_close_all(p); /* A lease whose text is already stored does not become a file. */
    } else if (a->error == 0 && !p->is_lock_file) {
        process_check_saved(p, "a long write");
        p->has_lease = false;
    } else if (a->error != EFBIG && (a->error != 0 || process_may_be_pinned(p))) {
        p->has_lease = false;
        process_close_all(p);
    }
}

void process_write_long(struct process *p)
{
    struct mount *m = p->mount;
    struct file *f = &p->files[0];
    enum fence fence = process_fence(p, f);
    (void)snprintf(p->text, sizeof p->text, "%u.%u wrote %llu", m->site.number, p->slot,
                   (unsigned long long)++m->n_texts);
    off_t off = process_chance(p, 500) ? 0 : (off_t)world_below(m->site.world, WRITE_OFFSETS);
    p->is_moving = !p->is_lock_file && !p->is_pinned;
    struct kernel_call *c = process_call(p, "write a long text to", on_long_written);
    process_changes(p, CHANGE_WRITE, p->text, NULL, true);
    process_set_fence(p, fence);
    call_write_long(c, f->ino, p->text, off, &f->fi);
}

static void on_read(struct process *p, const struct answer *a)
{
    process_expects(p, "read", a->error, NULL);
    if (a->error == 0)
        process_check_read(p, p->rival, bytes_of(a->data, a->data != NULL ? a->size : 0));
}

void process_read(struct process *p)
{
    struct file *f = &p->files[0];
    p->rival = process_file_id(p, f);
    call_read(process_call(p, "read", on_read), f->ino, 65536, 0, &f->fi);
}

static void on_changed(struct process *p, const struct answer *a)
{
    process_expects(p, "truncate, chmod or touch", a->error, change_errors);
    /* The process has renewed a lease that it does not rely on, and leaves it to expire. */
    if ((p->source & LEASE_INODE) != 0 && (a->error == 0 || a->error == ETIMEDOUT)) {
        uint64_t token = p->source - LEASE_INODE;
        buf_add(&p->mount->lost_leases, &token, sizeof token);
    }
    process_put(p, &p->source);
}

/* @f: the descriptor of ftruncate(2), or NULL. */
static void change(struct process *p, fuse_ino_t ino, const struct file *f, int to_set)
{
    struct world *w = p->mount->site.world;
    struct stat attr = {.st_mode = S_IFREG | (world_chance(w, 500) ? 0644 : 0600),
                        .st_size = (off_t)world_below(w, 40)};
    enum fence fence = process_fence(p, f);
    struct kernel_call *c = process_call(p, "change the attributes of", on_changed);
    attr.st_mtim.tv_sec = process_changes_attributes(p);
    process_set_fence(p, fence);
    call_setattr(c, ino, &attr, to_set | FUSE_SET_ATTR_MTIME, f != NULL ? &f->fi : NULL);
}

void process_set_attributes(struct process *p)
{
    struct file *f = &p->files[0];
    if (process_chance(p, 400))
        change(p, f->ino, f, FUSE_SET_ATTR_SIZE);
    else
        change(p, f->ino, NULL, process_chance(p, 500) ? FUSE_SET_ATTR_MODE : 0);
}

void process_act_file(struct process *p, bool quiet)
{
    uint64_t what = quiet ? 999 : world_below(p->mount->site.world, 1000);
    if (what < 350)
        process_write(p);
    else if (what < 500)
        process_read(p);
    else if (what < 600)
        process_set_attributes(p);
    else if (what < 650)
        process_change_name(p);
    else
        process_close_all(p);
}

/* ---- By name ------------------------------------------------------------------------------- */

/* open(2) succeeds even if another process removes the file after the lookup. */
static void on_opened(struct process *p, const struct answer *a)
{
    static const int expected[] = {EISDIR, 0};
    process_expects(p, "open to write", a->error, expected);
    if (a->error != 0)
        return;
    if (p->source == 0)
        process_created(p, a);
    p->files[0] = process_opened(p, p->source != 0 ? p->source : a->entry.ino, a);
    p->source = 0;
    p->state = WRITES;
}

/* Open `p->source`, or create the name if that is 0. */
static void open_to_write(struct process *p)
{
    static const int more[] = {0, O_TRUNC, O_APPEND};
    int flags = O_RDWR | more[world_below(p->mount->site.world, 3)];
    struct fuse_file_info fi = process_new_file(p, flags | (p->source == 0 ? O_CREAT : 0));
    struct kernel_call *c = process_call(p, "open to write", on_opened);
    if ((flags & O_TRUNC) != 0)
        process_changes(p, CHANGE_TRUNCATE, NULL, NULL, false);
    if (p->source != 0)
        call_open(c, p->source, &fi);
    else
        call_create(c, process_parent(p, p->path), world_name(p->path), 0644, &fi);
}

static void on_removed(struct process *p, const struct answer *a)
{
    static const int expected[] = {EISDIR, ENOTDIR, 0};
    process_expects(p, "unlink or rmdir", a->error, expected);
    p->mount->counts.removed += a->error == 0;
}

static void on_looked_up(struct process *p, const struct answer *a)
{
    uint64_t what = world_below(p->mount->site.world, 1000);
    if (a->error == 0)
        p->source = a->entry.ino;
    if (p->killed || (a->error != 0 && a->error != ENOENT))
        return;
    if (a->error == 0 && S_ISDIR(a->entry.attr.st_mode))
        process_rmdir(p, on_removed);
    else if (a->error == 0 && S_ISLNK(a->entry.attr.st_mode))
        process_unlink(p, on_removed);
    else if (a->error == ENOENT || what < 500)
        open_to_write(p);
    else if (what < 600)
        change(p, p->source, NULL, 0);
    else
        process_unlink(p, on_removed);
}

void process_begin_file(struct process *p)
{
    process_look_up_to_change(p, p->path, on_looked_up);
}
