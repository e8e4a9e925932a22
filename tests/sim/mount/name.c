/* Renames, links and unlinks of files that simulated processes may hold or await.
 *
 * The calling process keeps its locks, and the exclusion checks follow them to the new names. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <sys/stat.h>

static void finish(struct process *p)
{
    process_put(p, &p->source);
    process_believes(p);
    if (p->is_closing)
        process_close_all(p);
}

static void on_changed(struct process *p, const struct answer *a)
{
    static const int expected[] = {EISDIR, ENOTDIR, 0};
    process_expects(p, "rename, link or unlink", a->error, expected);
    p->mount->counts.removed += a->error == 0;
    if (a->error == 0 && a->entry.ino != 0)
        process_forget(p, a->entry.ino);
    finish(p);
}

static void send_link(struct process *p)
{
    enum fence fence = process_fence(p, NULL);
    struct kernel_call *c = process_call(p, "link", on_changed);
    process_changes(p, CHANGE_LINK, world_name(p->to), NULL, false);
    process_set_fence(p, fence);
    /* The source may be a lease that the process has left behind. */
    p->call.grants_lease = true;
    p->must_exit |= p->mount->options.keep;
    call_link(c, p->source, process_parent(p, p->to), world_name(p->to));
}

static void on_target(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    bool is_free = a->error == ENOENT, is_file = a->error == 0 && S_ISREG(a->entry.attr.st_mode);
    /* The kernel itself completes a rename between two names of one inode. */
    process_may_adopt_lease(p);
    if (p->killed || (!is_free && (!is_file || a->entry.ino == p->source)))
        finish(p);
    else if (is_free && process_chance(p, 500))
        send_link(p);
    else
        process_send_rename(p, on_changed);
}

static void on_source(struct process *p, const struct answer *a)
{
    if (a->error != 0)
        return;
    p->source = a->entry.ino;
    if (p->killed || !S_ISREG(a->entry.attr.st_mode))
        finish(p);
    else if (p->to == p->path)
        process_unlink(p, on_changed);
    else
        process_look_up_to_change(p, p->to, on_target);
}

void process_change_name(struct process *p)
{
    p->to = process_other_path(p);
    process_look_up_to_change(p, p->path, on_source);
}
