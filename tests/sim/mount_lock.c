/* The flock(2) and fcntl(2) calls of simulated processes. */
#include "tests/sim/mount_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

/* Where the parts of the range begin. */
static const off_t part_starts[APP_PARTS] = {0, 10, 20};

/* ---- What it was told ---------------------------------------------------------------------- */

bool process_has_locks(const struct process *p)
{
    enum range_mode most = p->flocked;
    for (unsigned i = 0; i < APP_PARTS; i++)
        most |= p->parts[i];
    return most != RANGE_NONE;
}

void process_unlocked(struct process *p, const struct file *f)
{
    bool first = f == NULL || f == &p->files[0];
    if (first) {
        p->flocked = RANGE_NONE;
        p->asked[LOCK_OWNER_FLOCK] = false;
    }
    /* Any close() drops the ranges of a process (POSIX); F_OFD_* are of one open file. */
    for (unsigned i = 0; i < APP_PARTS && (first || !p->ofd); i++)
        p->parts[i] = p->before[i] = RANGE_NONE;
    p->asked[LOCK_OWNER_FCNTL] &= !first && p->ofd;
}

/* While it asks for less, it has less already.  What it asks for more of, it keeps as it is; but
 * flock(2) may lose the old lock for the new one. */
static void give_less(struct process *p, const struct want *want)
{
    memcpy(p->before, p->parts, sizeof p->before);
    if (want->kind == LOCK_OWNER_FLOCK)
        p->flocked = RANGE_NONE;
    for (unsigned i = want->from; i <= want->to && want->kind == LOCK_OWNER_FCNTL; i++)
        p->parts[i] = p->parts[i] < want->mode ? p->parts[i] : want->mode;
}

static void take(struct process *p, const struct want *want)
{
    bool all = want->from == 0 && want->to == APP_PARTS - 1;
    if (want->kind == LOCK_OWNER_FLOCK)
        p->flocked = want->mode;
    for (unsigned i = want->from; i <= want->to && want->kind == LOCK_OWNER_FCNTL; i++)
        p->parts[i] = want->mode;
    p->asked[want->kind] &= !all || want->mode != RANGE_NONE;
    p->mount->counts.flocks += want->kind == LOCK_OWNER_FLOCK && want->mode != RANGE_NONE;
    p->mount->counts.ranges += want->kind == LOCK_OWNER_FCNTL && want->mode != RANGE_NONE;
}

void process_check_ranges(struct process *p)
{
    struct mount *m = p->mount;
    const struct handle *h = process_handle(p, &p->files[0].fi);
    uint64_t owner = p->ofd ? p->files[0].fi.lock_owner : process_files_name(p);
    const struct lock_owner *l = lock_owner_find(h, LOCK_OWNER_FCNTL, owner);
    uint64_t end;
    for (unsigned i = 0; i < APP_PARTS; i++) {
        uint64_t start = (uint64_t)part_starts[i];
        uint64_t last = i + 1 < APP_PARTS ? (uint64_t)part_starts[i + 1] - 1 : RANGE_END;
        enum range_mode mode =
            l != NULL ? byte_ranges_piece(&l->ranges, start, last, &end) : RANGE_NONE;
        if (l != NULL && end != last)
            world_fail(m->site.world, "process %u.%u: the mount has a piece of part %u of job%u",
                       m->site.number, p->slot, i, p->path);
        /* (It may have more: what was to become shared, and was not.) */
        if (mode < p->parts[i] || (mode != RANGE_NONE && p->parts[i] == RANGE_NONE))
            world_fail(m->site.world, "process %u.%u has part %u of job%u as %d, the mount says %d",
                       m->site.number, p->slot, i, p->path, (int)p->parts[i], (int)mode);
    }
}

/* ---- Renamed files --------------------------------------------------------------------------- */

uint64_t process_file_id(const struct process *p)
{
    const struct handle *h = process_handle(p, &p->files[0].fi);
    if (p->mount->kernel.is_down)
        return p->frozen.file_id;
    return h != NULL && h->is_of_file ? h->inode->file_id : 0;
}

bool process_is_moved(const struct process *p)
{
    char name[16];
    if (p->mount->kernel.is_down)
        return p->frozen.is_moved;
    uint64_t file_id = world_file_at(p->mount->site.world, process_path_name(p, name));
    for (unsigned i = 0; i < FILES; i++) {
        const struct handle *h = process_handle(p, &p->files[i].fi);
        const struct lock_owner *l;
        if (h == NULL)
            continue;
        if (strcmp(h->inode->path, name) != 0 ||
            (h->inode->file_id != 0 && h->inode->file_id != file_id))
            return true;
        LIST_FOREACH(l, &h->lock_owners, in_handle)
        {
            /* A waiter for a name follows the file that is renamed from there. */
            if (l->file->is_moving || (l->granted_file_id != 0 && l->granted_file_id != file_id))
                return true;
        }
    }
    return false;
}

bool process_has_two_files(const struct process *p)
{
    const struct handle *a = process_handle(p, &p->files[0].fi);
    const struct handle *b = process_handle(p, &p->files[1].fi);
    if (a == NULL || b == NULL)
        return false;
    return a->inode->file_id != b->inode->file_id ||
           (a->inode->file_id == 0 && strcmp(a->inode->path, b->inode->path) != 0);
}

/* ---- Asking -------------------------------------------------------------------------------- */

static struct want some_want(struct process *p)
{
    struct world *w = p->mount->site.world;
    enum lock_owner_kind kind = world_chance(w, 350) ? LOCK_OWNER_FLOCK : LOCK_OWNER_FCNTL;
    struct want want = {.kind = kind, .to = APP_PARTS - 1, .file = &p->files[0]};
    want.mode = world_chance(w, 300) ? RANGE_SHARED : RANGE_EXCLUSIVE;
    /* What it holds by the other call is in its own way. */
    want.sleep = world_chance(w, 600) &&
                 !p->asked[kind == LOCK_OWNER_FLOCK ? LOCK_OWNER_FCNTL : LOCK_OWNER_FLOCK];
    if (kind == LOCK_OWNER_FLOCK)
        return want;
    want.from = (unsigned)world_below(w, APP_PARTS);
    want.to = (unsigned)world_between(w, want.from, APP_PARTS - 1);
    if (!p->ofd && p->files[1].fi.fh != 0 && world_chance(w, 500))
        want.file = &p->files[1];
    return want;
}

static struct flock lock_of(const struct process *p, const struct want *want)
{
    off_t start = part_starts[want->from];
    return (struct flock){
        .l_type = want->mode == RANGE_EXCLUSIVE ? F_WRLCK
                  : want->mode == RANGE_SHARED  ? F_RDLCK
                                                : F_UNLCK,
        .l_start = start,
        .l_len = want->to == APP_PARTS - 1 ? 0 : part_starts[want->to + 1] - start,
        .l_pid = (pid_t)p->pid,
    };
}

/* Of whom the kernel says that the locks are. */
static struct fuse_file_info owned(const struct process *p, const struct want *want)
{
    struct fuse_file_info fi = want->file->fi;
    if (want->kind == LOCK_OWNER_FCNTL && !p->ofd)
        fi.lock_owner = process_files_name(p);
    return fi;
}

static void send_want(struct process *p, struct kernel_call *c)
{
    static const int ops[] = {LOCK_UN, LOCK_SH, LOCK_EX};
    const struct want *want = &p->want;
    struct fuse_file_info fi = owned(p, want);
    struct flock lock = lock_of(p, want);
    if (want->kind == LOCK_OWNER_FLOCK)
        call_flock(c, want->file->ino, &fi, ops[want->mode] | (want->sleep ? 0 : LOCK_NB));
    else
        call_setlk(c, want->file->ino, &fi, &lock, want->sleep);
}

/* A lock that is told to be there can be relied on, at least at that moment. */
static void check_locked(void *arg, const struct answer *a)
{
    const struct process *p = arg;
    (void)a;
    if (p->want.mode != RANGE_NONE && !client_session_live(p->mount->client))
        world_fail(p->mount->site.world, "process %u.%u is given a lock of a session that is over",
                   p->mount->site.number, p->slot);
}

static void on_locked(struct process *p, const struct answer *a);

static void ask(struct process *p, const struct want *want)
{
    static const char *const names[2][3] = {{"flock -u", "flock -s", "flock -x"},
                                            {"fcntl unlock", "fcntl shared", "fcntl exclusive"}};
    p->want = *want;
    p->began_ns = world_now_ns(p->mount->site.world);
    p->asked[want->kind] = true;
    give_less(p, want);
    struct kernel_call *c = process_call(p, names[want->kind][want->mode], on_locked);
    c->check = check_locked;
    world_trace(p->mount->site.world, "process %u.%u: parts %u to %u%s", p->mount->site.number,
                p->slot, want->from, want->to, want->sleep ? ", waits" : "");
    if (want->sleep) {
        p->due_ns = UINT64_MAX;
        p->mount->counts.waits++;
    }
    send_want(p, c);
}

/* Only who holds something can be waited for, and be part of a circle. */
static void check_deadlock(struct process *p)
{
    p->mount->counts.deadlocks++;
    if (!process_has_locks(p) || !p->want.sleep || p->want.kind != LOCK_OWNER_FCNTL)
        world_fail(p->mount->site.world, "process %u.%u: EDEADLK, and nobody can wait for it",
                   p->mount->site.number, p->slot);
}

/* By what is in use, or was when it asked. */
static void check_refused(struct process *p)
{
    const struct handle *h = process_handle(p, &p->want.file->fi);
    struct fuse_file_info fi = owned(p, &p->want);
    const struct lock_owner *l = h != NULL ? lock_owner_find(h, p->want.kind, fi.lock_owner) : NULL;
    if (l != NULL && !p->want.sleep)
        p->mount->counts.refused += world_refused(p->mount->site.world, l->text, p->began_ns);
}

static void on_locked(struct process *p, const struct answer *a)
{
    static const int expected[] = {EAGAIN, EDEADLK, ESTALE, 0};
    struct world *w = p->mount->site.world;
    process_expects(p, "flock or fcntl", a->error, expected);
    if (process_has_two_files(p)) {
        process_close_all(p);
        return;
    }
    if (a->error == EDEADLK)
        check_deadlock(p);
    if (a->error == EAGAIN)
        check_refused(p);
    if (a->error == 0)
        take(p, &p->want);
    else if (a->error == EAGAIN || a->error == EDEADLK)
        memcpy(p->parts, p->before, sizeof p->parts); /* Nothing was done, for sure. */
    process_believes(p);
    if (a->error == EINTR && !p->killed && world_chance(w, 600))
        ask(p, &p->want); /* SA_RESTART. */
    else if (a->error == ESTALE || (!process_has_locks(p) && world_chance(w, 700)))
        process_close_all(p);
}

/* ---- F_GETLK ------------------------------------------------------------------------------- */

static uint64_t rival(struct process *p)
{
    unsigned parts = ((2u << p->want.to) - 1) & ~((1u << p->want.from) - 1);
    bool exclusive = p->want.mode == RANGE_EXCLUSIVE;
    struct app_belief want = {1, exclusive ? 0 : parts, exclusive ? parts : 0, 0};
    if (process_is_moved(p))
        return 0;
    return world_rival(p->mount->site.world, p->mount->site.number + p->slot, p->path, &want);
}

static void on_told(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    struct mount *m = p->mount;
    process_expects(p, "F_GETLK", a->error, expected);
    if (a->error != 0)
        return;
    if (a->lock.l_type == F_UNLCK && p->rival != 0 && rival(p) == p->rival)
        world_fail(m->site.world, "process %u.%u: F_GETLK does not see token %llu", m->site.number,
                   p->slot, (unsigned long long)p->rival);
    /* What is whole may be a lease that it left behind. */
    bool whole = a->lock.l_start == 0 && a->lock.l_len == 0;
    if (a->lock.l_type != F_UNLCK && a->lock.l_pid == (pid_t)p->pid && !whole)
        world_fail(m->site.world, "process %u.%u: F_GETLK shows it its own lock", m->site.number,
                   p->slot);
}

static void look(struct process *p)
{
    struct want want = some_want(p);
    want.kind = LOCK_OWNER_FCNTL;
    want.sleep = false;
    p->want = want;
    p->rival = rival(p);
    struct fuse_file_info fi = owned(p, &want);
    struct flock lock = lock_of(p, &want);
    call_getlk(process_call(p, "F_GETLK", on_told), want.file->ino, &fi, &lock);
}

/* ---- On the descriptor of a lease ---------------------------------------------------------- */

/* The lease stands for the lock; or, where there are files, the lock has taken its place: then it has what
 * it has locked, for as long as that is so. */
static void on_adopted(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, EAGAIN, 0};
    const struct handle *h = process_handle(p, &p->files[0].fi);
    process_expects(p, "flock or fcntl of the own lease", a->error, expected);
    if (a->error == 0 && h != NULL && h->lease != NULL && h->lease->left &&
        p->want.mode != RANGE_NONE) {
        p->mount->counts.taken_over++;
        p->state = LOCKS;
        p->keeps = false;
        p->asked[p->want.kind] = true;
        take(p, &p->want);
        process_believes(p);
    } else if (a->error == EINTR || a->error == ETIMEDOUT) {
        p->killed = p->keeps;
        process_close_all(p);
    }
}

void process_lock_lease(struct process *p)
{
    p->want = some_want(p);
    p->want.sleep = false;
    if (world_chance(p->mount->site.world, 300))
        p->want.mode = RANGE_NONE;
    send_want(p, process_call(p, "lock the lease of", on_adopted));
}

/* ---- Opening ------------------------------------------------------------------------------- */

static void on_opened(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, EISDIR, 0}; /* mkdir can follow the lookup. */
    struct file *f = p->at;
    process_expects(p, "open", a->error, expected);
    if (a->error != 0) {
        if (f->ino != 0)
            process_forget(p, f->ino);
        return;
    }
    if (f->ino == 0)
        f->ino = a->entry.ino;
    f->fi = a->fi;
    p->state = LOCKS;
    if (!p->killed && f == &p->files[0]) {
        struct want want = some_want(p);
        ask(p, &want);
    }
}

static void on_looked(struct process *p, const struct answer *a)
{
    static const int expected[] = {ENOENT, 0};
    char name[16];
    process_expects(p, "lookup", a->error, expected);
    if (a->error == 0 && (p->killed || !S_ISREG(a->entry.attr.st_mode))) {
        process_forget(p, a->entry.ino); /* EISDIR, since it is to be written. */
    } else if (p->killed) {
        return;
    } else if (a->error == 0) {
        struct fuse_file_info fi = process_file(p, O_RDWR).fi;
        p->at->ino = a->entry.ino;
        call_open(process_call(p, "open", on_opened), a->entry.ino, &fi);
    } else if (a->error == ENOENT) {
        struct fuse_file_info fi = process_file(p, O_CREAT | O_RDWR).fi;
        p->at->ino = 0;
        call_create(process_call(p, "open", on_opened), INODE_ROOT, process_path_name(p, name),
                    0644, &fi);
    }
}

static void open_file(struct process *p, struct file *f)
{
    char name[16];
    p->at = f;
    process_look_up(p, "lookup", process_path_name(p, name), on_looked);
}

void process_begin_locks(struct process *p)
{
    p->ofd = world_chance(p->mount->site.world, 150);
    open_file(p, &p->files[0]);
}

static void unlock(struct process *p)
{
    struct want want = some_want(p);
    want.mode = RANGE_NONE;
    want.sleep = false;
    ask(p, &want);
}

bool process_try(struct process *p)
{
    if (p->state != LOCKS || p->call != NULL || p->killed || process_has_two_files(p))
        return false;
    struct want want = some_want(p);
    want.sleep = false;
    ask(p, &want);
    return true;
}

void process_act_locks(struct process *p, bool quiet)
{
    struct want want;
    uint64_t what = quiet ? 0 : world_below(p->mount->site.world, 1000);
    if (what < 150) {
        process_close_all(p);
    } else if (what < 300) {
        unlock(p);
    } else if (what < 400) {
        process_fsync(p);
    } else if (what < 600) {
        want = some_want(p);
        ask(p, &want);
    } else if (what < 630) {
        process_read(p);
    } else if (what < 650) {
        process_write(p);
    } else if (what < 700) {
        look(p);
    } else if (what < 800 && p->files[1].fi.fh == 0) {
        open_file(p, &p->files[1]);
    } else if (what < 800) {
        process_close(p, &p->files[1]);
    } else if (what < 900) {
        process_change_name(p);
    }
}
