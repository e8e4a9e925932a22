/* Leases that simulated processes acquire with O_EXCL, and the life of any lease. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

/* The mount's deadline precedes the cluster's by 1/128 of the TTL plus 5 ms. */
uint64_t lease_span_ns(uint64_t ttl_ms)
{
    uint64_t margin_ns = ttl_ms * NS_PER_MS / 128 + 6 * NS_PER_MS;
    return ttl_ms * NS_PER_MS > margin_ns ? ttl_ms * NS_PER_MS - margin_ns : 0;
}

void process_renewed(struct process *p)
{
    uint64_t until_ns = p->call.began_ns + lease_span_ns(p->ttl_ms);
    p->lease_until_ns = until_ns > p->lease_until_ns ? until_ns : p->lease_until_ns;
    p->mount->counts.renewals++;
    process_believes(p);
}

void process_leased(struct process *p, bool is_directory)
{
    struct mount *m = p->mount;
    m->counts.leases++;
    m->counts.lock_files += p->is_lock_file;
    p->state = LEASE;
    p->has_lease = true;
    p->is_pinned = p->may_be_pinned = false;
    p->is_directory = is_directory;
    p->lease_until_ns = p->call.began_ns + lease_span_ns(m->options.ttl_ms);
    world_acknowledged(m->site.world, p->granted_index);
    process_believes(p);
}

/* ---- O_EXCL ------------------------------------------------------------------------------ */

static void on_created(struct process *p, const struct answer *a)
{
    process_expects(p, "open(O_CREAT|O_EXCL)", a->error, NULL);
    if (a->error != 0)
        return;
    process_created(p, a);
    p->files[0] = process_opened(p, a->entry.ino, a);
    if (p->mount->options.persist) {
        p->state = WRITES;
        return;
    }
    p->is_lock_file = !p->mount->options.files && world_is_lock_name(p->path);
    process_begin_text(p, a->entry.ino);
    process_leased(p, false);
}

static void on_looked_up(struct process *p, const struct answer *a)
{
    const struct options *o = &p->mount->options;
    if (a->error == 0)
        process_forget(p, a->entry.ino); /* EEXIST */
    if (a->error != ENOENT || p->killed)
        return;
    struct fuse_file_info fi = process_new_file(p, O_CREAT | O_EXCL | O_RDWR);
    struct kernel_call *c = process_call(p, "create", on_created);
    if (o->persist)
        process_changes(p, CHANGE_CREATE, world_name(p->path), NULL, true);
    else
        process_asks_for_lease(p);
    call_create(c, process_parent(p, p->path), world_name(p->path),
                o->persist ? PERSIST_MODE : 0644, &fi);
}

void process_asks_for_lease(struct process *p)
{
    p->call.grants_lease = true;
    p->call.pending->check = process_check_grant;
    p->ttl_ms = p->mount->options.ttl_ms;
    p->must_exit |= p->mount->options.keep;
    if (world_is_lock_name(p->path))
        process_may_make_lock_file(p);
}

void process_begin_lease(struct process *p)
{
    process_look_up_to_change(p, p->path, on_looked_up);
}

/* ---- Commands ---------------------------------------------------------------------------- */

static void write_command(struct process *p, const char *text, process_step then)
{
    struct file *f = &p->files[0];
    p->may_be_pinned = true;
    call_write(process_call(p, text, then), f->ino, text, 0, &f->fi);
}

static void on_renewed(struct process *p, const struct answer *a)
{
    process_expects(p, "renew", a->error, NULL);
    if (a->error != 0)
        return;
    p->is_pinned = true;
    p->may_be_renewed = p->is_kept; /* A command makes a lock file a plain lease. */
    if (p->asked_ttl_ms != 0 && !p->may_hold_more)
        p->ttl_ms = p->asked_ttl_ms;
    process_renewed(p);
}

static void on_ttl_set(struct process *p, const struct answer *a)
{
    p->may_hold_more |= a->error != 0; /* The TTL may still change. */
    on_renewed(p, a);
    p->asked_ttl_ms = 0;
}

/* A shorter TTL applies from the start of the call, because the response may be lost. */
static void set_ttl(struct process *p)
{
    char text[32];
    uint64_t ttl_ms = p->asked_ttl_ms = world_lasting(p->mount->site.world, 100, 1500);
    uint64_t until_ns = mount_now_ns(p->mount) + lease_span_ns(ttl_ms);
    p->ttl_ms = ttl_ms < p->ttl_ms ? ttl_ms : p->ttl_ms;
    p->lease_until_ns = until_ns < p->lease_until_ns ? until_ns : p->lease_until_ns;
    (void)snprintf(text, sizeof text, "renew %llums", (unsigned long long)ttl_ms);
    write_command(p, text, on_ttl_set);
}

static void renew(struct process *p)
{
    if (p->mount->options.files) /* The commands are ordinary text. */
        process_touch_lease(p);
    else if (process_chance(p, 500))
        set_ttl(p);
    else
        write_command(p, "renew", on_renewed);
}

static void keep(struct process *p)
{
    p->must_exit = p->is_kept = p->may_be_renewed = true; /* Even if the call fails. */
    write_command(p, "keep", on_renewed);
}

/* ---- Release ----------------------------------------------------------------------------- */

static void on_released(struct process *p, const struct answer *a)
{
    /* The lease may have ended, and another entry may have its name. */
    static const int expected[] = {EISDIR, ENOTDIR, 0};
    process_expects(p, "unlink", a->error, expected);
    process_close_all(p);
}

static void on_looked_up_to_remove(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        p->source = a->entry.ino;
    if (a->error != 0 || p->killed)
        process_close_all(p);
    else if (S_ISDIR(a->entry.attr.st_mode))
        process_rmdir(p, on_released);
    else
        process_unlink(p, on_released);
}

static void remove_name(struct process *p)
{
    p->has_lease = false;
    p->to = p->path;
    process_look_up_to_change(p, p->path, on_looked_up_to_remove);
}

static void act_by_name(struct process *p, uint64_t what)
{
    if (what < 350)
        process_touch_lease(p);
    else if (what < 600)
        return;
    else if (what < 650)
        process_close_all(p); /* The lease stays until it expires or the process exits. */
    else if (what < 750 && !p->is_symlink)
        process_rename_lease(p);
    else
        remove_name(p);
}

static void act_by_descriptor(struct process *p, uint64_t what)
{
    bool has_commands = !p->mount->options.files;
    if (what < 500 && process_locks_first(p)) {
        process_lock_lease(p);
    } else if (has_commands && !process_may_be_pinned(p) && p->lease_text.size == 0 &&
               process_chance(p, 300)) {
        process_write(p); /* As most programs do after O_EXCL. */
    } else if (what < 40 && has_commands && p->has_lease) {
        process_write_long(p);
    } else if (what < 200) {
        renew(p);
    } else if (what < 320) {
        process_fsync(p);
    } else if (what < 400) {
        process_read(p);
    } else if (what < 470 || (what < 520 && !has_commands)) {
        process_write(p);
    } else if (what < 520) {
        keep(p);
    } else if (what < 550) {
        process_lock_lease(p);
    } else if (what < 620) {
        process_rename_lease(p);
    } else if (what < 700) {
        return;
    } else if (what < 800) {
        process_close_all(p);
    } else if (what < 900 || !has_commands) {
        remove_name(p);
    } else {
        p->has_lease = false;
        write_command(p, "release", on_released);
    }
}

void process_act_lease(struct process *p, bool quiet)
{
    uint64_t what = quiet ? 800 : world_below(p->mount->site.world, 1000);
    /* Some holders outlast the TTL, which only a lock file survives. */
    if (!quiet && mount_now_ns(p->mount) < p->busy_until_ns)
        return;
    if (!quiet && !p->mount->options.files && process_chance(p, 30))
        p->busy_until_ns = mount_now_ns(p->mount) + 3 * p->ttl_ms * NS_PER_MS / 2;
    else if (p->made == 0)
        act_by_descriptor(p, what);
    else
        act_by_name(p, what);
}
