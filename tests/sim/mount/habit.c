/* Leases that simulated processes acquire with mkdir(2), symlink(2), link(2) and rename(2).  Such a lease has
 * no descriptor, so it is renewed by touch(1) and released by name.  On a `persist` mount, the same
 * calls create ordinary names. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

/* ---- mkdir ------------------------------------------------------------------------------- */

static void on_made(struct process *p, const struct answer *a)
{
    process_expects(p, "mkdir or symlink", a->error, NULL);
    if (a->error != 0)
        return;
    p->made = a->entry.ino;
    p->is_lock_file = !p->mount->options.files;
    if (!p->mount->options.persist)
        process_leased(p, !p->is_symlink);
    else if (!p->killed)
        process_begin_file(p); /* Removes the directory. */
}

static void on_looked_up_mkdir(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != ENOENT || p->killed)
        return;
    struct kernel_call *c = process_call(p, "mkdir", on_made);
    if (p->mount->options.persist)
        process_changes(p, CHANGE_MKDIR, world_name(p->path), NULL, true);
    else
        process_asks_for_lease(p);
    call_mkdir(c, process_parent(p, p->path), world_name(p->path), 0755);
}

void process_begin_mkdir(struct process *p)
{
    process_look_up_to_change(p, p->path, on_looked_up_mkdir);
}

/* ---- symlink ----------------------------------------------------------------------------- */

static void on_looked_up_symlink(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != ENOENT || p->killed)
        return;
    struct kernel_call *c = process_call(p, "symlink", on_made);
    p->is_symlink = true;
    process_asks_for_lease(p);
    call_symlink(c, process_parent(p, p->path), world_name(p->path), "user@host");
}

void process_begin_symlink(struct process *p)
{
    process_look_up_to_change(p, p->path, on_looked_up_symlink);
}

/* ---- link -------------------------------------------------------------------------------- */

/* Return the name of the process's claim file, which it links to the lock's name. */
static const char *claim_name(struct process *p)
{
    (void)snprintf(p->text, sizeof p->text, "own%u.%u", p->mount->site.number, p->slot);
    return p->text;
}

static void close_claim(struct process *p)
{
    if (p->state == LEASE)
        process_close(p, &p->files[0]);
    else
        process_close_all(p);
}

static void on_claim_unlinked(struct process *p, const struct answer *a)
{
    process_expects(p, "unlink of the claim", a->error, NULL);
    close_claim(p);
}

static void on_claim_found(struct process *p, const struct answer *a)
{
    process_expects(p, "lookup of the claim", a->error, NULL);
    if (a->error == ENOENT)
        world_was_missing(p->mount->site.world, claim_name(p), p->call.since_index);
    if (a->error == 0)
        p->source = a->entry.ino;
    if (a->error != 0 || p->killed) {
        close_claim(p);
        return;
    }
    struct kernel_call *c = process_call(p, "unlink the claim for", on_claim_unlinked);
    process_changes(p, CHANGE_REMOVE, claim_name(p), NULL, p->mount->options.persist);
    call_unlink(c, FUSE_ROOT_ID, claim_name(p));
}

static void unlink_claim(struct process *p)
{
    if (p->killed)
        return;
    struct kernel_call *c = process_call(p, "look up the claim for", on_claim_found);
    c->locked[0] = FUSE_ROOT_ID;
    call_lookup(c, FUSE_ROOT_ID, claim_name(p));
}

static void on_linked(struct process *p, const struct answer *a)
{
    process_expects(p, "link", a->error, NULL);
    if (a->error == 0)
        p->made = a->entry.ino;
    p->is_lock_file = a->error == 0 && !p->mount->options.files;
    if (a->error == 0 && !p->mount->options.persist)
        process_leased(p, false);
    unlink_claim(p);
}

static void on_looked_up_link(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != ENOENT || p->killed) {
        unlink_claim(p);
        return;
    }
    struct kernel_call *c = process_call(p, "link the claim to", on_linked);
    if (p->mount->options.persist)
        process_changes(p, CHANGE_LINK, world_name(p->path), NULL, true);
    else
        process_asks_for_lease(p);
    if (!p->mount->options.files)
        process_may_make_lock_file(p);
    call_link(c, p->files[0].ino, process_parent(p, p->path), world_name(p->path));
}

static void on_claim_created(struct process *p, const struct answer *a)
{
    process_expects(p, "open(O_CREAT|O_EXCL) of the claim", a->error, NULL);
    if (a->error == EEXIST) /* An earlier process has left it behind. */
        unlink_claim(p);
    if (a->error != 0)
        return;
    p->files[0] = (struct file){.ino = a->entry.ino, .fi = a->fi};
    if (!p->killed)
        process_look_up_to_change(p, p->path, on_looked_up_link);
}

void process_begin_link(struct process *p)
{
    const struct options *o = &p->mount->options;
    struct fuse_file_info fi = process_new_file(p, O_CREAT | O_EXCL | O_RDWR);
    struct kernel_call *c = process_call(p, "create the claim for", on_claim_created);
    if (o->persist)
        process_changes(p, CHANGE_CREATE, claim_name(p), NULL, true);
    else
        process_asks_for_lease(p);
    call_create(c, FUSE_ROOT_ID, claim_name(p), o->persist ? PERSIST_MODE : 0644, &fi);
}

/* ---- rename ------------------------------------------------------------------------------ */

static void end_rename(struct process *p)
{
    process_put(p, &p->source);
    p->is_moving = false;
    process_believes(p);
}

/* Record a rename of the lease.  Return: false if the process cannot tell what it has become. */
static bool take_new_name(struct process *p)
{
    p->mount->counts.renamed++;
    p->path = p->to;
    if (p->is_directory || p->is_pinned || !p->has_lease)
        return true;
    if (p->mount->options.files) { /* The rename makes the lease an ordinary file. */
        p->has_lease = false;
        return true;
    }
    if (process_may_be_pinned(p) || p->replaces_lease)
        return false;
    if (world_is_lock_name(p->path)) {
        p->is_lock_file = true;
        return true;
    }
    process_check_saved(p, "a rename to an ordinary name");
    p->has_lease = false;
    return true;
}

/* After an unknown outcome, the lease is lost under both names. */
static void on_renamed(struct process *p, const struct answer *a)
{
    static const int expected[] = {EISDIR, ENOTDIR, ENOTEMPTY, 0};
    process_expects(p, "rename", a->error, expected);
    if (a->error != 0 && a->error != EEXIST && a->error != EBUSY && a->error != EISDIR) {
        process_close_all(p);
        return;
    }
    if (a->error == 0 && !take_new_name(p))
        process_close_all(p);
    else
        end_rename(p);
}

static void on_target(struct process *p, const struct answer *a)
{
    /* The kernel itself refuses a target of another type, and ignores one of the same inode. */
    bool is_handled = a->error == 0 && (S_ISDIR(a->entry.attr.st_mode) != p->is_directory ||
                                        a->entry.ino == p->source);
    /* A rename onto the caller's own lock file replaces only the text of that. */
    p->replaces_lease = a->error == 0 && (a->entry.ino & LEASE_INODE) != 0;
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (is_handled || p->killed || (a->error != 0 && a->error != ENOENT))
        end_rename(p);
    else
        process_send_rename(p, on_renamed);
}

static void on_source(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        p->source = a->entry.ino;
    if (a->error != 0 || p->killed || p->source != (p->made != 0 ? p->made : p->files[0].ino))
        process_close_all(p);
    else
        process_look_up_to_change(p, p->to, on_target);
}

void process_rename_lease(struct process *p)
{
    p->to = process_other_path(p);
    if (p->to == p->path)
        return;
    if (world_is_lock_name(p->to))
        process_may_make_lock_file(p);
    p->is_moving = p->lease_text.may_be_stored = true;
    process_look_up_to_change(p, p->path, on_source);
}

/* ---- Renewal ----------------------------------------------------------------------------- */

static void on_touched(struct process *p, const struct answer *a)
{
    process_expects(p, "touch", a->error, NULL);
    if (a->error == 0 && p->has_lease)
        process_renewed(p);
}

void process_touch_lease(struct process *p)
{
    struct stat attr = {0};
    call_setattr(process_call(p, "touch", on_touched), p->made != 0 ? p->made : p->files[0].ino,
                 &attr, FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW, NULL);
}
