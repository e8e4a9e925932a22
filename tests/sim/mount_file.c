/* Small file operations of simulated processes: write, read, truncate, touch, remove, rename and
 * link.  Each text is unique, so it identifies its writer. */
#include "tests/sim/mount_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* Somebody else may have removed it, hold it, or have made a directory there. */
static const int change_errors[] = {ENOENT, EPERM, ESTALE, EISDIR, EEXIST, EBUSY, 0};

/* ---- With an open file --------------------------------------------------------------------- */

/* Return the id of the file that a write through `h` goes to, or 0.  A lease that is renamed into an
 * ordinary file keeps its token as the file's id, even if this mount has not seen the rename. */
static uint64_t written_file_id(const struct handle *h)
{
    return h->inode->file_id == 0 && inode_is_lease(h->inode) ? h->inode->id : h->inode->file_id;
}

/* Return the token of another owner's lease that must block the process's write, or 0. */
static uint64_t lessee(const struct process *p)
{
    const struct app_belief all = app_belief_whole(1, LOCK_EXCLUSIVE, 0);
    struct world *w = p->mount->site.world;
    const struct handle *h = process_handle(p, &p->files[0].fi);
    char name[16];
    if (process_is_moved(p) || process_has_locks(p) ||
        (h != NULL && world_has_file_number(w, written_file_id(h))) ||
        world_has_file(w, process_path_name(p, name)))
        return 0;
    uint64_t token = world_rival(w, p->mount->site.number + p->slot, p->path, &all);
    return token != 0 && world_is_lease(w, token) ? token : 0;
}

static void on_written(struct process *p, const struct answer *a)
{
    if (a->error == 0 && !p->mount->options.files && p->rival != 0 && lessee(p) == p->rival)
        world_fail(p->mount->site.world, "process %u.%u writes to job%u, which token %llu holds",
                   p->mount->site.number, p->slot, p->path, (unsigned long long)p->rival);
    process_expects(p, "write", a->error, change_errors);
    p->mount->counts.written += a->error == 0;
    if (a->error == 0)
        world_written(p->mount->site.world, bytes_str(p->text));
}

void process_write(struct process *p)
{
    struct mount *m = p->mount;
    struct file *f = &p->files[0];
    (void)snprintf(p->text, sizeof p->text, "%u.%u wrote %llu\n", m->site.number, p->slot,
                   (unsigned long long)++m->n_texts);
    p->rival = lessee(p);
    off_t off = world_chance(m->site.world, 800) ? 0 : (off_t)world_below(m->site.world, 60);
    call_write(process_call(p, "write", on_written), f->ino, p->text, off, &f->fi);
}

static void on_changed(struct process *p, const struct answer *a)
{
    process_expects(p, "truncate, chmod or touch", a->error, change_errors);
}

static void change(struct process *p, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct world *w = p->mount->site.world;
    struct stat attr = {.st_mode = S_IFREG | (world_chance(w, 500) ? 0644 : 0600),
                        .st_size = (off_t)world_below(w, 40)};
    static const int sets[] = {FUSE_SET_ATTR_MODE, FUSE_SET_ATTR_SIZE,
                               FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW};
    call_setattr(process_call(p, "change", on_changed), ino, &attr, sets[world_below(w, 3)], fi);
}

void process_act_file(struct process *p, bool quiet)
{
    uint64_t what = quiet ? 999 : world_below(p->mount->site.world, 1000);
    if (what < 350)
        process_write(p);
    else if (what < 500)
        process_read(p);
    else if (what < 600)
        change(p, p->files[0].ino, &p->files[0].fi);
    else
        process_close_all(p);
}

static void on_opened(struct process *p, const struct answer *a)
{
    process_expects(p, "open to write", a->error, change_errors);
    if (a->error != 0 && p->made != 0)
        process_forget(p, p->made);
    if (a->error == 0) {
        p->files[0] = (struct file){p->made != 0 ? p->made : a->entry.ino, a->fi};
        p->state = WRITES;
    }
    p->made = 0;
}

static int some_flags(struct process *p)
{
    static const int more[] = {0, O_TRUNC, O_APPEND};
    return O_RDWR | more[world_below(p->mount->site.world, 3)];
}

/* ---- By its name --------------------------------------------------------------------------- */

static void on_changed_by_name(struct process *p, const struct answer *a)
{
    process_expects(p, "rename or unlink", a->error, change_errors);
    p->mount->counts.removed += a->error == 0;
}

static void on_changed_by_number(struct process *p, const struct answer *a)
{
    on_changed(p, a);
    process_forget(p, p->made);
    p->made = 0;
}

static void rename_it(struct process *p)
{
    struct mount *m = p->mount;
    struct process target = {.path = (unsigned)world_below(m->site.world, m->n_paths)};
    char from[16], to[16];
    if (target.path != p->path)
        call_rename(process_call(p, "rename a file", on_changed_by_name), INODE_ROOT,
                    process_path_name(p, from), process_path_name(&target, to));
}

static void use_file(struct process *p, fuse_ino_t ino)
{
    struct world *w = p->mount->site.world;
    uint64_t what = world_below(w, 1000);
    char name[16];
    if (what >= 500) {
        struct fuse_file_info fi = process_file(p, some_flags(p)).fi;
        p->made = ino;
        call_open(process_call(p, "open to write", on_opened), ino, &fi);
        return;
    }
    if (what < 100) {
        struct stat attr = {0};
        p->made = ino;
        call_setattr(process_call(p, "touch", on_changed_by_number), ino, &attr,
                     FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW, NULL);
        return;
    }
    process_forget(p, ino);
    if (what < 200)
        rename_it(p);
    else
        call_unlink(process_call(p, "remove", on_changed_by_name), INODE_ROOT,
                    process_path_name(p, name));
}

static void on_looked(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    char name[16];
    process_expects(p, "lookup", a->error, expected);
    if (a->error == 0 && (p->killed || !S_ISREG(a->entry.attr.st_mode))) {
        process_forget(p, a->entry.ino);
    } else if (a->error == 0) {
        use_file(p, a->entry.ino);
    } else if (a->error == ENOENT && !p->killed) {
        struct fuse_file_info fi = process_file(p, O_CREAT | some_flags(p)).fi;
        call_create(process_call(p, "open to write", on_opened), INODE_ROOT,
                    process_path_name(p, name), 0644, &fi);
    }
}

void process_begin_file(struct process *p)
{
    char name[16];
    process_look_up(p, "lookup of a file", process_path_name(p, name), on_looked);
}
