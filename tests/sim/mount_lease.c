/* Leases that simulated processes acquire with O_EXCL. */
#include "tests/sim/mount_internal.h"

#include "fs/file/handle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static void on_created(struct process *p, const struct answer *a)
{
    static const int expected[] = {EEXIST, 0};
    struct mount *m = p->mount;
    if (a->error != 0) {
        process_expects(p, "open(O_CREAT|O_EXCL)", a->error, expected);
        return;
    }
    m->counts.leases++;
    p->files[0] = (struct file){a->entry.ino, a->fi};
    const struct handle *h = process_handle(p, &a->fi);
    p->token = h != NULL && h->lease != NULL ? h->lease->token : 0; /* 0: lost since then. */
    p->state = LEASE;
    p->is_directory = false;
    p->keeps = m->options.keep;
    p->giving_up = p->killed;
    world_trace(m->site.world, "process %u.%u has job%u", m->site.number, p->slot, p->path);
    if (!m->kernel.is_down) /* A later response can lower the deadline without being saved. */
        process_freeze(p);
    process_believes(p);
}

/* A lock that is told to be there can be relied on, at least at that moment. */
static void check_created(void *arg, const struct answer *a)
{
    const struct process *p = arg;
    const struct handle *h = handle_find(&p->mount->fs, a->fi.fh); /* Another daemon may tell it. */
    if (h == NULL || h->lease == NULL || h->lease->deadline == NULL ||
        mount_now_ns(p->mount) >= client_lease_deadline_boot_ns(h->lease->deadline))
        world_fail(p->mount->site.world, "process %u.%u is given a lease that is over",
                   p->mount->site.number, p->slot);
}

static void on_looked(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    char name[16];
    if (a->error == 0) {
        process_forget(p, a->entry.ino); /* EEXIST. */
    } else if (a->error != ENOENT) {
        process_expects(p, "lookup", a->error, expected);
    } else if (!p->killed) {
        struct fuse_file_info fi = process_file(p, O_CREAT | O_EXCL | O_RDWR).fi;
        struct kernel_call *c = process_call(p, "create", on_created);
        c->check = check_created;
        call_create(c, INODE_ROOT, process_path_name(p, name), 0644, &fi);
    }
}

void process_begin_lease(struct process *p)
{
    char name[16];
    process_look_up(p, "lookup", process_path_name(p, name), on_looked);
}

static void on_renewed(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    process_expects(p, "renew", a->error, expected);
    if (a->error != 0)
        return;
    p->mount->counts.renewals++;
    process_believes(p);
}

static void write_text(struct process *p,
                       const char *text,
                       void (*then)(struct process *p, const struct answer *a))
{
    struct file *f = &p->files[0];
    call_write(process_call(p, text, then), f->ino, text, 0, &f->fi);
}

/* The mount renews it from now on, so it can only be left behind by who ends. */
static void keep(struct process *p)
{
    p->keeps = true; /* Also if it is not told. */
    write_text(p, "keep", on_renewed);
}

static void leave(struct process *p)
{
    p->killed = p->keeps;
    process_close_all(p); /* The lease stays till its end, or goes with the process. */
}

/* Released, or lost before; or nobody knows. */
static void on_unlinked(struct process *p, const struct answer *a)
{
    /* EBUSY: the name is now one of several links, and a holder has locked the file by name. */
    static const int expected[] = {ENOENT, EPERM, ESTALE, EBUSY, 0};
    process_expects(p, "unlink", a->error, expected);
    process_close_all(p);
}

static void on_looked_unlink(struct process *p, const struct answer *a)
{
    char name[16];
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    if (a->error != 0)
        leave(p);
    else if (p->killed)
        return;
    else if (S_ISDIR(a->entry.attr.st_mode))
        call_rmdir(process_call(p, "rmdir", on_unlinked), INODE_ROOT, process_path_name(p, name));
    else
        call_unlink(process_call(p, "unlink", on_unlinked), INODE_ROOT, process_path_name(p, name));
}

static void remove_name(struct process *p)
{
    char name[16];
    p->giving_up = true;
    process_look_up(p, "lookup", process_path_name(p, name), on_looked_unlink);
}

static void renew(struct process *p)
{
    struct world *w = p->mount->site.world;
    char text[32];
    (void)snprintf(text, sizeof text, "renew %ums", (unsigned)world_lasting(w, 100, 1500));
    /* Record the current deadline.  A daemon lowers it before it saves and sends a shorter TTL, so
     * after a crash in between, its successor correctly starts from this value. */
    if (!p->mount->kernel.is_down)
        process_freeze(p);
    write_text(p, world_chance(w, 500) ? text : "renew", on_renewed);
}

static void lease_change_by_name(struct process *p, uint64_t what)
{
    if (what < 350)
        process_touch(p);
    else if (what < 600)
        return;
    else if (what < 650)
        leave(p);
    else if (what < 750)
        process_rename(p);
    else
        remove_name(p);
}

static void lease_change_by_file(struct process *p, uint64_t what)
{
    if (what < 200) {
        renew(p);
    } else if (what < 350) {
        process_fsync(p);
    } else if (what < 450) {
        process_read(p);
    } else if (what < 470) {
        write_text(p, "a note", on_renewed);
    } else if (what < 520) {
        keep(p);
    } else if (what < 550) {
        process_lock_lease(p);
    } else if (what < 620) {
        process_rename(p);
    } else if (what < 700) {
        return;
    } else if (what < 800) {
        leave(p);
    } else if (what < 900 || p->mount->options.files) {
        remove_name(p);
    } else {
        p->giving_up = true;
        write_text(p, "release", on_unlinked);
    }
}

void process_act_lease(struct process *p, bool quiet)
{
    uint64_t what = quiet ? 800 : world_below(p->mount->site.world, 1000);
    if (p->files[0].fi.fh != 0)
        lease_change_by_file(p, what);
    else
        lease_change_by_name(p, what);
}
