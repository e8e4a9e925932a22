/* Simulated processes: their calls, open files and exits, and the locks that they rely on. */
#include "tests/sim/mount_internal.h"

#include "raftstore/client/internal.h"

#include "fs/file/handle.h"
#include "fs/recovery/inflight.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SLACK_NS   (1000 * NS_PER_MS) /* From timeout= to the answer. */
#define HEARD_NS   (1000 * NS_PER_MS) /* From a break to the news of it. */
#define STEPS_FEW  10u
#define NO_TOKEN   UINT64_MAX /* The process holds a lock for which the mount has no token. */
#define OWNERS_MAX 4u         /* Open files' names for the kernel: used again and again. */

/* ---- Beliefs ----------------------------------------------------------------------------- */

const struct handle *process_handle(const struct process *p, const struct fuse_file_info *fi)
{
    return p->mount->kernel.is_down ? NULL : handle_find(&p->mount->fs, fi->fh);
}

/* While there is no daemon: by the deadline that the last one had. */
static bool frozen_is_live(const struct process *p)
{
    return p->frozen.token != 0 && mount_now_ns(p->mount) < p->frozen.until_boot_ns;
}

static bool own_lease_is_live(const struct process *p)
{
    if (p->mount->kernel.is_down)
        return frozen_is_live(p);
    const struct lease *h = leases_find(&p->mount->fs.leases, p->token);
    return h != NULL && h->state == LEASE_LIVE &&
           mount_now_ns(p->mount) < client_lease_deadline_boot_ns(h->deadline);
}

/* Would a call tell it that its locks are lost?  As handle_lost() judges, but that the program does
 * not count as told; and what it holds is by its own account, not by the mount's.  Nor can it know
 * at once what others take away from it. */
static bool locks_are_lost(const struct process *p)
{
    if (p->mount->kernel.is_down)
        return !frozen_is_live(p);
    if (!client_session_live(p->mount->client))
        return true;
    for (unsigned i = 0; i < FILES; i++) {
        const struct handle *h = process_handle(p, &p->files[i].fi);
        const struct lock_owner *l;
        if (p->files[i].fi.fh == 0)
            continue;
        if (h == NULL || h->lost) /* NULL: another daemon does not know it. */
            return true;
        LIST_FOREACH(l, &h->lock_owners, in_handle)
        {
            if (l->lost || world_robbed(p->mount->site.world, l->text))
                return true;
        }
    }
    return false;
}

/* The newest token among the lockers that hold something. */
static uint64_t locks_token(const struct process *p)
{
    uint64_t token = 0;
    if (p->mount->kernel.is_down)
        return p->frozen.token;
    for (unsigned i = 0; i < FILES; i++) {
        const struct handle *h = process_handle(p, &p->files[i].fi);
        const struct lock_owner *l;
        LIST_FOREACH(l, h != NULL ? &h->lock_owners : &(struct lock_owner_list){NULL}, in_handle)
        token = l->ranges.n > 0 && l->token > token ? l->token : token;
    }
    return token != 0 ? token : NO_TOKEN;
}

/* On a default mount, a lock that a rename has tied to a file goes with the file when that is
 * removed, while the next lock through the same descriptor takes the name.  A process cannot model
 * two locks, so it relies on neither. */
static bool locks_are_apart(const struct process *p)
{
    const struct handle *first = process_handle(p, &p->files[0].fi);
    const struct lock_owner *l;
    const struct world *w = p->mount->site.world;
    for (unsigned i = 0; i < FILES && first != NULL; i++) {
        const struct handle *h = process_handle(p, &p->files[i].fi);
        if (h == NULL)
            continue;
        LIST_FOREACH(l, &h->lock_owners, in_handle)
        {
            if (l->ranges.n == 0 || !world_tokens_are_apart(w, l->token, locks_token(p)))
                continue;
            /* A lock that was taken by name before the level rose stays with that name. */
            if (!first->is_of_file || !h->is_of_file || world_token_is_of_name(w, l->token) ||
                world_token_is_of_name(w, locks_token(p)))
                return true;
        }
    }
    return false;
}

static struct app_belief locks_belief(const struct process *p)
{
    struct app_belief b = {0};
    for (unsigned i = 0; i < APP_PARTS; i++) {
        enum range_mode mode = p->parts[i] > p->flocked ? p->parts[i] : p->flocked;
        b.shared |= (unsigned)(mode == RANGE_SHARED) << i;
        b.exclusive |= (unsigned)(mode == RANGE_EXCLUSIVE) << i;
    }
    if ((b.shared | b.exclusive) != 0 && !locks_are_lost(p) && !locks_are_apart(p))
        b.token = locks_token(p);
    return b;
}

/* Locks follow their file, so they count at each of its current names. */
static struct app_belief locks_belief_at(const struct process *p, unsigned path)
{
    const struct world *w = p->mount->site.world;
    struct app_belief b = locks_belief(p);
    char name[16];
    if (b.token == 0)
        return b;
    (void)snprintf(name, sizeof name, PATH_NAME, path);
    uint64_t file_id = process_file_id(p);
    bool is_here =
        (file_id != 0 && world_file_at(w, name) == file_id) ||
        (b.token == NO_TOKEN ? path == p->path : !world_token_is_elsewhere(w, b.token, name));
    return is_here ? b : (struct app_belief){0};
}

struct app_belief
mount_believes_of_file(const struct mount *m, unsigned process, uint64_t *ret_file_id)
{
    const struct process *p = &m->processes[process];
    bool locks = (m->client != NULL || m->kernel.is_down) && p->state == LOCKS;
    *ret_file_id = locks ? process_file_id(p) : 0;
    return *ret_file_id != 0 ? locks_belief(p) : (struct app_belief){0};
}

struct app_belief mount_believes(const struct mount *m, unsigned process, unsigned path)
{
    const struct process *p = &m->processes[process];
    if ((m->client == NULL && !m->kernel.is_down) || p->state == IDLE || p->state == WRITES)
        return (struct app_belief){0};
    if (p->state == LOCKS)
        return locks_belief_at(p, path);
    if (p->path != path)
        return (struct app_belief){0};
    return app_belief_whole(!p->giving_up && own_lease_is_live(p) ? p->token : 0, LOCK_EXCLUSIVE,
                            0);
}

void process_freeze(struct process *p)
{
    const struct mount *m = p->mount;
    const struct lease *l = leases_find(&m->fs.leases, p->token);
    struct frozen f = {.file_id = process_file_id(p),
                       .is_moved = process_is_moved(p),
                       .is_unsaid =
                           m->saved_boot_ns != client_info(m->client).session_deadline_boot_ns};
    if (p->state == LEASE && own_lease_is_live(p)) {
        f.token = p->token;
        f.until_boot_ns = client_lease_deadline_boot_ns(l->deadline);
    } else if (p->state == LOCKS && !locks_are_lost(p) && !locks_are_apart(p)) {
        f.token = locks_token(p);
        f.until_boot_ns = client_info(m->client).session_deadline_boot_ns;
    }
    bool is_same = f.token != 0 && f.token == p->frozen.token;
    f.latest_boot_ns = is_same && p->frozen.latest_boot_ns > f.until_boot_ns
                           ? p->frozen.latest_boot_ns
                           : f.until_boot_ns;
    p->frozen = f;
}

void process_believes(struct process *p)
{
    struct mount *m = p->mount;
    for (unsigned path = 0; path < m->n_paths; path++)
        world_believed(m->site.world, m->site.number + p->slot, path);
    world_believed_of_file(m->site.world, m->site.number + p->slot);
}

static void process_exit(struct process *p);

/* What others took away by its token is known soon to who has heard how the log went on. */
static void check_heard(struct process *p)
{
    struct world *w = p->mount->site.world;
    const struct handle *h = process_handle(p, &p->files[0].fi);
    if (p->state != LOCKS || p->call != NULL || h->lost || !client_session_live(p->mount->client) ||
        !process_has_locks(p) || world_taken(w, locks_token(p)) == 0 ||
        world_taken(w, locks_token(p)) >= p->mount->client->watch.index)
        p->robbed_ns = 0;
    else if (p->robbed_ns == 0)
        p->robbed_ns = world_now_ns(w);
    else if (world_now_ns(w) > p->robbed_ns + world_stretch(w) * HEARD_NS)
        world_fail(w, "process %u.%u does not hear that token %llu was taken away",
                   p->mount->site.number, p->slot, (unsigned long long)locks_token(p));
}

/* ---- Calls ------------------------------------------------------------------------------- */

/* What it was told of a file: was it so at some time since it asked? */
static void check_told(const struct process *p, const struct answer *a)
{
    struct world *w = p->mount->site.world;
    struct bytes text = bytes_of(a->data, a->data != NULL ? a->size : 0);
    bool is_report = text.size > 6 && memcmp(text.data, "owner=", 6) == 0;
    if (p->looked_at[0] == '\0')
        return;
    if (!p->reads && a->error == ENOENT)
        world_was_missing(w, p->looked_at, p->since_index);
    if (!p->reads || a->error != 0 || is_report)
        return;
    const struct handle *h = process_handle(p, &p->files[0].fi);
    uint64_t file_id = h != NULL ? h->inode->file_id : p->read_file_id;
    if (file_id != 0 && world_file_had_text(w, file_id, text, p->since_index))
        return;
    if (p->read_file_id != 0 && h != NULL && h->is_of_file && p->level >= LOCK_LEVEL_IDENTITY)
        world_fail(w, "process %u.%u reads %zu bytes that are not the contents of file %llu",
                   p->mount->site.number, p->slot, text.size, (unsigned long long)file_id);
    world_was_read(w, p->looked_at, text, p->since_index);
}

static void on_done(void *arg, const struct answer *a)
{
    struct process *p = arg;
    struct mount *m = p->mount;
    void (*then)(struct process *, const struct answer *) = p->then;
    p->call = NULL;
    p->then = NULL;
    m->counts.done_after_heal += world_is_healed(m->site.world);
    m->counts.timeouts += a->error == ETIMEDOUT;
    m->counts.stale += a->error == ESTALE;
    check_told(p, a);
    then(p, a);
    if (p->killed && p->call == NULL)
        process_exit(p);
}

static void be_killed(struct process *p);

/* In the middle of its call, which mostly takes a millisecond: thoughts come too seldom for that. */
static void on_early_end(struct call *c)
{
    struct process *p = c->arg;
    struct mount *m = p->mount;
    if (p->call == NULL || p->n_call != c->a || m->asleep_ns > world_now_ns(m->site.world))
        return;
    site_enter(&m->site);
    be_killed(p);
    if (world_chance(m->site.world, 500))
        keeper_plan(m, STEPS_FEW); /* As when there is no memory. */
}

struct kernel_call *process_call(struct process *p,
                                 const char *what,
                                 void (*then)(struct process *p, const struct answer *a))
{
    struct mount *m = p->mount;
    p->then = then;
    p->due_ns = mount_now_ns(m) + m->options.timeout_ms * NS_PER_MS;
    p->call = kernel_call(&m->kernel, p->pid, on_done, p);
    p->n_call = ++m->counts.calls;
    if (!world_is_healed(m->site.world) && world_chance(m->site.world, 10))
        world_call(m->site.world, world_below(m->site.world, 2 * NS_PER_MS), on_early_end, p)->a =
            p->n_call;
    p->looked_at[0] = '\0';
    p->reads = false;
    p->since_index = world_acked_index(m->site.world);
    p->n_deaths = 0;
    if (!p->was_signaled) /* A restarted call continues the interrupted one. */
        p->called_ns = mount_now_ns(m);
    p->lost_session = p->was_signaled = false;
    p->n_busy_responses = *world_busy_responses(m->site.world);
    p->n_refused_changes = world_refused_changes(m->site.world);
    p->level = m->client != NULL ? client_level(m->client) : 0;
    world_trace(m->site.world, "process %u.%u: %s job%u", m->site.number, p->slot, what, p->path);
    return p->call;
}

void process_look_up(struct process *p,
                     const char *what,
                     const char *name,
                     void (*then)(struct process *p, const struct answer *a))
{
    struct kernel_call *c = process_call(p, what, then);
    (void)snprintf(p->looked_at, sizeof p->looked_at, "%s", name);
    call_lookup(c, INODE_ROOT, name);
}

struct kernel_call *process_nobodys(struct process *p)
{
    return kernel_call(&p->mount->kernel, 0, NULL, NULL);
}

void process_forget(struct process *p, fuse_ino_t ino)
{
    call_forget(process_nobodys(p), ino);
}

/* Return true if something that has happened during the call allows any call to fail this way. */
static bool has_cause(const struct process *p, int error)
{
    const struct mount *m = p->mount;
    struct world *w = m->site.world;
    uint64_t elapsed_ms = (mount_now_ns(m) - p->called_ns) / NS_PER_MS + 1;
    switch (error) {
    case EINTR:
        return p->was_signaled || p->killed;
    case ETIMEDOUT: /* The response can also come after the lease that it grants has expired. */
        return elapsed_ms >= m->options.timeout_ms || p->lost_session ||
               (elapsed_ms >= m->options.ttl_ms / 2);
    case EBUSY:
        return p->n_busy_responses != *world_busy_responses(w);
    case EAGAIN: /* A change in progress fails if the mount loses its session or one of its locks. */
        return p->lost_session || p->n_refused_changes != world_refused_changes(w);
    case EOPNOTSUPP: /* The mount may not know yet that the cluster is an old one. */
        return p->level < LOCK_LEVEL_IDENTITY;
    case EIO: /* The request may have caused each crash. */
        return p->n_deaths >= INFLIGHT_KILLS_MAX;
    default:
        return false;
    }
}

void process_expects(struct process *p, const char *what, int error, const int *expected)
{
    while (*expected != 0 && *expected != error)
        expected++;
    if (error != *expected && !has_cause(p, error))
        world_fail(p->mount->site.world, "process %u.%u: %s: %s", p->mount->site.number, p->slot,
                   what, strerror(error));
}

char *process_path_name(const struct process *p, char *out)
{
    (void)snprintf(out, 16, PATH_NAME, p->path);
    return out;
}

static void on_probed(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    process_expects(p, "fsync", a->error, expected);
    if (a->error == ESTALE)
        process_close_all(p);
}

void process_fsync(struct process *p)
{
    struct file *f = &p->files[0];
    call_fsync(process_call(p, "fsync", on_probed), f->ino, &f->fi);
}

static void on_read(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    process_expects(p, "read", a->error, expected);
}

void process_read(struct process *p)
{
    struct file *f = &p->files[0];
    const struct handle *h = process_handle(p, &f->fi);
    struct kernel_call *c = process_call(p, "read", on_read);
    (void)snprintf(p->looked_at, sizeof p->looked_at, "%s", h->inode->path);
    p->reads = true;
    p->read_file_id = h->inode->file_id;
    call_read(c, f->ino, 65536, 0, &f->fi);
}

/* ---- Files ------------------------------------------------------------------------------- */

/* Is the name that of a file that is open? */
static bool is_named(const struct mount *m, uint64_t name)
{
    for (unsigned i = 0; i < MOUNT_PROCESSES * FILES; i++) {
        const struct fuse_file_info *fi = &m->processes[i / FILES].files[i % FILES].fi;
        if (fi->fh != 0 && fi->lock_owner == name)
            return true;
    }
    for (unsigned i = 0; i < MOUNT_PROCESSES; i++) {
        if (m->processes[i].call != NULL && m->processes[i].naming == name)
            return true;
    }
    return false;
}

uint64_t process_files_name(const struct process *p)
{
    return 10 + p->slot;
}

struct file process_file(struct process *p, int flags)
{
    struct mount *m = p->mount;
    uint64_t name = 1 + m->n_files++ % OWNERS_MAX;
    if (is_named(m, name))
        name = 100 + m->n_files;
    p->naming = name;
    return (struct file){.fi = {.flags = flags, .lock_owner = name}};
}

/* The daemon reads what the kernel has for it. */
static void on_late(struct call *c)
{
    struct mount *m = c->arg;
    site_enter(&m->site);
    kernel_hurry(&m->kernel, c->a);
    m->kernel.on_readable(m);
}

/* What goes with an open file, unless it is another one's by now (lock_owner_move()), or holds for
 * another locker, too. */
static void tell_closed(struct process *p, const struct file *f)
{
    struct world *w = p->mount->site.world;
    const struct handle *h = process_handle(p, &f->fi);
    const struct lock_owner *l;
    LIST_FOREACH(l, h != NULL ? &h->lock_owners : &(struct lock_owner_list){NULL}, in_handle)
    {
        if (l->latest == NULL && l->covered_by == NULL && l->covers == NULL)
            world_closed(w, l->text);
    }
    if (p->flushed != NULL)
        world_closed(w, p->flushed);
    free(p->flushed);
    p->flushed = NULL;
}

/* RELEASE: nobody waits for it, and the kernel's name of the file may be another one's before. */
static void release(struct process *p, struct file *f)
{
    struct world *w = p->mount->site.world;
    struct kernel_call *c = process_nobodys(p), *forget = process_nobodys(p);
    c->state = forget->state = CALL_LATE;
    call_release(c, f->ino, &f->fi);
    call_forget(forget, f->ino);
    f->fi.fh = 0;
    world_call(w, world_chance(w, 300) ? world_below(w, 3 * NS_PER_MS) : 0, on_late, p->mount)->a =
        p->mount->kernel.last_unique;
}

static void on_flushed(struct process *p, const struct answer *a)
{
    (void)a;
    tell_closed(p, p->at);
    release(p, p->at);
    if (world_chance(p->mount->site.world, 500))
        world_hand_over(p->mount->site.world, p->mount->site.number, p->path);
    if (p->closes_all)
        process_close_all(p);
}

static void flush(struct kernel_call *c, struct process *p, const struct file *f)
{
    struct fuse_file_info fi = f->fi;
    fi.lock_owner = process_files_name(p);
    call_flush(c, f->ino, &fi);
}

void process_close(struct process *p, struct file *f)
{
    process_unlocked(p, f);
    p->at = f;
    p->closes_all = false;
    const struct handle *h = process_handle(p, &f->fi);
    const struct lock_owner *l =
        h != NULL ? lock_owner_find(h, LOCK_OWNER_FCNTL, process_files_name(p)) : NULL;
    if (l != NULL && l->covered_by == NULL && l->covers == NULL)
        p->flushed = xstrdup(l->text);
    flush(process_call(p, "close", on_flushed), p, f);
}

void process_close_beside(struct process *p, struct file *f)
{
    world_trace(p->mount->site.world, "process %u.%u: close, by another thread",
                p->mount->site.number, p->slot);
    process_unlocked(p, f);
    p->asked[p->want.kind] = true; /* For that it waits on. */
    flush(process_nobodys(p), p, f);
    release(p, f);
    if (f == &p->files[0]) { /* The other one is its first now. */
        p->files[0] = p->files[1];
        p->files[1] = (struct file){0};
        p->want.file = &p->files[0];
    }
}

void process_close_all(struct process *p)
{
    p->giving_up = true;
    process_unlocked(p, NULL);
    for (unsigned i = 0; i < FILES; i++) {
        if (p->files[i].fi.fh == 0)
            continue;
        process_close(p, &p->files[i]);
        p->closes_all = true;
        return;
    }
    if (p->made != 0)
        process_forget(p, p->made);
    p->made = 0;
    p->keeps = false;
    p->state = IDLE;
}

/* The kernel closes what it has open; then a new process of the same shell comes in its place. */
static void process_exit(struct process *p)
{
    struct mount *m = p->mount;
    process_close_all(p);
    if (p->call != NULL)
        return; /* And again from on_done(). */
    world_trace(m->site.world, "process %u.%u ends", m->site.number, p->slot);
    site_readable(&m->site, kernel_pidfd(p->pid));
    p->killed = false;
    p->pid = ++m->last_pid;
}

/* ---- What it does ------------------------------------------------------------------------ */

static void on_looked(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    if (a->error == 0)
        process_forget(p, a->entry.ino);
    else
        process_expects(p, "stat", a->error, expected);
}

static void begin(struct process *p)
{
    struct mount *m = p->mount;
    struct world *w = m->site.world;
    char name[16];
    p->path = (unsigned)world_below(w, m->n_paths);
    uint64_t what = world_below(w, 100);
    if (what < 30)
        process_begin_lease(p);
    else if (what < 36)
        process_begin_mkdir(p);
    else if (what < 42)
        process_begin_link(p);
    else if (what < 77)
        process_begin_locks(p);
    else if (what < 90)
        process_begin_file(p);
    else if (what < 95)
        process_change_name(p);
    else
        process_look_up(p, "stat", process_path_name(p, name), on_looked);
}

static void check_answered(struct process *p)
{
    struct mount *m = p->mount;
    uint64_t due_ns = p->due_ns > m->awake_ns ? p->due_ns : m->awake_ns;
    if (p->call != NULL && p->due_ns != UINT64_MAX && mount_now_ns(m) > due_ns + SLACK_NS)
        world_fail(m->site.world, "process %u.%u: a call does not return", m->site.number, p->slot);
}

/* Whoever is interrupted waits for no lock any more, whichever daemon hears of it. */
static void expect_return(struct process *p)
{
    if (p->due_ns == UINT64_MAX)
        p->due_ns = mount_now_ns(p->mount) + p->mount->options.timeout_ms * NS_PER_MS;
}

static void be_killed(struct process *p)
{
    struct mount *m = p->mount;
    world_trace(m->site.world, "process %u.%u is killed", m->site.number, p->slot);
    m->counts.kills++;
    p->killed = true;
    p->giving_up = true;
    if (p->call != NULL) {
        expect_return(p);
        kernel_kill(p->call);
    } else {
        process_exit(p);
    }
}

/* Signals come, and another thread closes a file. */
static void disturb(struct process *p)
{
    struct mount *m = p->mount;
    struct world *w = m->site.world;
    struct file *other = &p->files[p->want.file == &p->files[0]];
    if (world_chance(w, 30)) {
        m->counts.interrupts++;
        p->was_signaled = true;
        expect_return(p);
        kernel_interrupt(p->call);
    } else if (world_chance(w, 15) && !world_is_healed(w)) {
        be_killed(p);
    } else if (p->due_ns == UINT64_MAX && other->fi.fh != 0 && p->call->state != CALL_ANSWERED &&
               !m->kernel.is_down && /* Else the lock may have been granted before. */
               world_chance(w, 100)) {
        process_close_beside(p, other);
    }
}

/* There is no daemon: it can begin something, and has to wait then. */
static void think_alone(struct process *p)
{
    struct world *w = p->mount->site.world;
    if (p->call != NULL)
        disturb(p);
    else if (p->state == IDLE && !world_is_quiet(w))
        begin(p);
    else if (p->state != IDLE && world_chance(w, 50))
        be_killed(p);
    else if (p->files[0].fi.fh != 0 && world_chance(w, 200))
        process_fsync(p);
    else if (p->state != IDLE && !p->keeps && world_chance(w, 100))
        process_close_all(p);
}

/* Has it a file open that the daemon does not know? */
static bool is_stranded(const struct process *p)
{
    for (unsigned i = 0; i < FILES; i++) {
        if (p->files[i].fi.fh != 0 && process_handle(p, &p->files[i].fi) == NULL)
            return true;
    }
    return false;
}

void process_think(struct process *p)
{
    if (p->mount->kernel.is_down) {
        think_alone(p);
        return;
    }
    if (p->call == NULL && p->killed) { /* It had no file to close. */
        process_exit(p);
        return;
    }
    if (p->call == NULL && is_stranded(p)) {
        world_fail(p->mount->site.world,
                   "process %u.%u has a file open that the daemon does not know",
                   p->mount->site.number, p->slot);
        return;
    }
    struct world *w = p->mount->site.world;
    /* What waits then is served because the others give back, or it is not served at all. */
    bool quiet = world_is_quiet(w);
    check_answered(p);
    check_heard(p);
    if (p->call == NULL && process_has_two_files(p))
        process_close_all(p);
    if (p->call == NULL && p->state == LOCKS && !locks_are_lost(p))
        process_check_ranges(p);
    if (p->call != NULL) {
        if (!quiet)
            disturb(p);
    } else if (!world_is_healed(w) && p->state != IDLE && world_chance(w, 15)) {
        be_killed(p);
    } else if (p->state == LEASE) {
        process_act_lease(p, quiet);
    } else if (p->state == LOCKS) {
        process_act_locks(p, quiet);
    } else if (p->state == WRITES) {
        process_act_file(p, quiet);
    } else if (!quiet) {
        begin(p);
    }
}

bool process_is_idle(const struct process *p)
{
    return p->call == NULL && p->state == IDLE;
}

/* ---- Beginning and end ------------------------------------------------------------------- */

void process_cut_off(struct process *p)
{
    free(p->flushed);
    *p = (struct process){
        .mount = p->mount, .slot = p->slot, .shell = p->shell, .pid = ++p->mount->last_pid};
}

void process_init(struct process *p, struct mount *m, unsigned slot)
{
    *p = (struct process){.mount = m, .slot = slot, .shell = ++m->last_pid};
    p->pid = ++m->last_pid;
}
