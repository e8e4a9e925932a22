/* Leases that simulated processes acquire with mkdir(2), link(2) and rename(2).  Such a lease has
 * no descriptor, so it is renewed by touch(1) and released by name. */
#include "tests/sim/mount_internal.h"

#include "fs/file/handle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

static struct lease *lease_of(const struct process *p, fuse_ino_t ino)
{
    struct fs *fs = &p->mount->fs;
    const struct inode *i = inode_get(&fs->inodes, ino);
    return i != NULL && i->kind == INODE_HOLD ? leases_find(&fs->leases, i->id) : NULL;
}

static void check_made(void *arg, const struct answer *a)
{
    const struct process *p = arg;
    const struct lease *h = lease_of(p, a->entry.ino);
    if (h == NULL || h->deadline == NULL ||
        mount_now_ns(p->mount) >= client_lease_deadline_boot_ns(h->deadline))
        world_fail(p->mount->site.world, "process %u.%u is given a lease that is over",
                   p->mount->site.number, p->slot);
}

static void has_made(struct process *p, const struct fuse_entry_param *entry)
{
    const struct lease *h = lease_of(p, entry->ino);
    p->mount->counts.leases++;
    p->made = entry->ino;
    p->is_directory = S_ISDIR(entry->attr.st_mode);
    p->token = h != NULL ? h->token : 0;
    p->state = LEASE;
    p->keeps = p->mount->options.keep;
    p->giving_up = p->killed;
    process_believes(p);
}

/* ---- mkdir ------------------------------------------------------------------------------- */

static void on_made(struct process *p, const struct answer *a)
{
    static const int expected[] = {EEXIST, 0};
    process_expects(p, "mkdir", a->error, expected);
    if (a->error == 0)
        has_made(p, &a->entry);
}

static void on_looked_mkdir(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    char name[16];
    process_expects(p, "lookup", a->error, expected);
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != ENOENT || p->killed)
        return;
    struct kernel_call *c = process_call(p, "mkdir", on_made);
    c->check = check_made;
    call_mkdir(c, INODE_ROOT, process_path_name(p, name), 0755);
}

void process_begin_mkdir(struct process *p)
{
    char name[16];
    process_look_up(p, "lookup", process_path_name(p, name), on_looked_mkdir);
}

/* ---- link -------------------------------------------------------------------------------- */

/* Of the file that it makes to link from. */
static char *own_name(const struct process *p, char *out)
{
    (void)snprintf(out, 16, "own%u.%u", p->mount->site.number, p->slot);
    return out;
}

static void on_own_unlinked(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, EPERM, ESTALE, 0};
    process_expects(p, "unlink", a->error, expected);
    if (p->state == LEASE)
        process_close(p, &p->files[0]);
    else
        process_close_all(p);
}

static void unlink_own(struct process *p)
{
    char name[16];
    if (!p->killed)
        call_unlink(process_call(p, "unlink what was linked to", on_own_unlinked), INODE_ROOT,
                    own_name(p, name));
}

static void on_linked(struct process *p, const struct answer *a)
{
    static const int expected[] = {EEXIST, ENOENT, EPERM, ESTALE, 0};
    process_expects(p, "link", a->error, expected);
    if (a->error == 0)
        has_made(p, &a->entry);
    unlink_own(p);
}

static void on_looked_link(struct process *p, const struct answer *a)
{
    char name[16];
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != ENOENT || p->killed) {
        unlink_own(p);
        return;
    }
    struct kernel_call *c = process_call(p, "link", on_linked);
    c->check = check_made;
    call_link(c, p->files[0].ino, INODE_ROOT, process_path_name(p, name));
}

static void on_own_created(struct process *p, const struct answer *a)
{
    static const int expected[] = {EEXIST, 0};
    char name[16];
    process_expects(p, "open(O_CREAT|O_EXCL)", a->error, expected);
    if (a->error != 0)
        return;
    p->files[0] = (struct file){a->entry.ino, a->fi};
    if (!p->killed)
        process_look_up(p, "lookup", process_path_name(p, name), on_looked_link);
}

void process_begin_link(struct process *p)
{
    char name[16];
    struct fuse_file_info fi = process_file(p, O_CREAT | O_EXCL | O_RDWR).fi;
    call_create(process_call(p, "create to link", on_own_created), INODE_ROOT, own_name(p, name),
                0644, &fi);
}

/* ---- rename ------------------------------------------------------------------------------ */

/* Who is not told the outcome has lost the lock.  EISDIR: where there are files, a directory has come there since it
 * was looked up. */
static void on_renamed(struct process *p, const struct answer *a)
{
    static const int expected[] = {EEXIST, EBUSY, EISDIR, ENOENT, EPERM, ESTALE, 0};
    process_expects(p, "rename", a->error, expected);
    if (a->error != 0 && a->error != EEXIST && a->error != EBUSY && a->error != EISDIR) {
        process_close_all(p);
        return;
    }
    if (a->error == 0) {
        p->mount->counts.renamed++;
        p->path = p->to;
    }
    p->giving_up = p->killed;
    process_believes(p);
}

static void on_looked_rename(struct process *p, const struct answer *a)
{
    char from[16], to[16];
    struct process target = {.path = p->to};
    /* EISDIR or ENOTDIR, by the kernel itself. */
    bool is_refused = a->error == 0 && S_ISDIR(a->entry.attr.st_mode) != p->is_directory;
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (is_refused && !p->killed) {
        p->giving_up = false;
        process_believes(p);
    } else if (!p->killed) {
        call_rename(process_call(p, "rename", on_renamed), INODE_ROOT, process_path_name(p, from),
                    process_path_name(&target, to));
    }
}

void process_rename(struct process *p)
{
    char to[16];
    struct process target = {.path =
                                 (unsigned)world_below(p->mount->site.world, p->mount->n_paths)};
    if (target.path == p->path)
        return;
    p->giving_up = true;
    p->to = target.path;
    process_look_up(p, "lookup, to rename", process_path_name(&target, to), on_looked_rename);
}

/* ---- Afterwards -------------------------------------------------------------------------- */

static void on_touched(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, EPERM, ESTALE, 0};
    process_expects(p, "touch", a->error, expected);
    p->mount->counts.renewals += a->error == 0;
    process_believes(p);
}

void process_touch(struct process *p)
{
    struct stat attr = {0};
    call_setattr(process_call(p, "touch", on_touched), p->made, &attr,
                 FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW, NULL);
}
