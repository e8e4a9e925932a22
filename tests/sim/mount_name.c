/* Renames, links and unlinks of ordinary files that simulated processes may hold or await.
 *
 * The calling process keeps its locks, and the exclusion checks follow them to the new names. */
#include "tests/sim/mount_internal.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

static char *target_name(const struct process *p, char *out)
{
    (void)snprintf(out, 16, PATH_NAME, p->to);
    return out;
}

/* Drop the kernel's reference to the source. */
static void finish(struct process *p)
{
    process_forget(p, p->made);
    p->made = 0;
    process_believes(p);
}

static void on_changed(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, EPERM, ESTALE, EISDIR, EEXIST, EBUSY, 0};
    process_expects(p, "rename, link or unlink", a->error, expected);
    p->mount->counts.removed += a->error == 0;
    if (a->error == 0 && a->entry.ino != 0)
        process_forget(p, a->entry.ino);
    finish(p);
}

static void on_target(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    char from[16], to[16];
    process_expects(p, "lookup", a->error, expected);
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    bool is_free = a->error == ENOENT, is_file = a->error == 0 && S_ISREG(a->entry.attr.st_mode);
    /* The kernel itself completes a rename between two names of one inode. */
    if (p->killed || (!is_free && (!is_file || a->entry.ino == p->made)))
        finish(p);
    else if (is_free && world_chance(p->mount->site.world, 500))
        call_link(process_call(p, "link a file", on_changed), p->made, INODE_ROOT,
                  target_name(p, to));
    else
        call_rename(process_call(p, "rename a file", on_changed), INODE_ROOT,
                    process_path_name(p, from), target_name(p, to));
}

static void on_source(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    struct mount *m = p->mount;
    char name[16];
    process_expects(p, "lookup", a->error, expected);
    if (a->error != 0)
        return;
    p->made = a->entry.ino;
    p->to = (unsigned)world_below(m->site.world, m->n_paths);
    bool is_file = (p->made & INODE_FREE_BIT) != 0 && p->level >= LOCK_LEVEL_IDENTITY;
    /* A holder's unlink also unlocks, which a process does not model. */
    if (p->killed || !is_file || (p->to == p->path && p->state == LOCKS))
        finish(p);
    else if (p->to == p->path)
        call_unlink(process_call(p, "remove", on_changed), INODE_ROOT, process_path_name(p, name));
    else
        process_look_up(p, "lookup of the new name of", target_name(p, name), on_target);
}

void process_change_name(struct process *p)
{
    char name[16];
    process_look_up(p, "lookup of a file", process_path_name(p, name), on_source);
}
