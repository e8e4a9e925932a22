/* Simulates the kernel's side of /dev/fuse and the kernel's state of a mount.  A call waits here
 * until a daemon replies, which need not be the daemon that read the call.
 *
 * fs/program/recovery/inflight.c uses a real descriptor, so the linker redirects read(2) and related calls
 * to this file (--wrap in meson.build). */
#include "tests/sim/kernel.h"

#include "fs/state/core/fs.h"
#include "tests/sim/outage.h"

#include "raftstore/base/buf.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/uio.h>
#include <unistd.h>
#include <uthash.h>

#define UNIQUE_STEP   2u
#define INTERRUPT_BIT UINT64_C(1) /* Set in `unique` in a reply to an INTERRUPT. */

/* ---- Inodes ------------------------------------------------------------------------------ */

struct kernel_inode {
    uint64_t ino;
    uint64_t n_lookups;
    mode_t type; /* S_IFMT of its mode. */
    uint64_t file_id;
    UT_hash_handle hh;
};

/* The kernel gives up an inode whose type changes. */
static void inode_seen(struct kernel *k, uint64_t ino, mode_t type)
{
    struct kernel_inode *i;
    HASH_FIND(hh, k->inodes, &ino, sizeof ino, i);
    if (i == NULL) {
        i = xcalloc(1, sizeof *i);
        i->ino = ino;
        i->type = type;
        HASH_ADD(hh, k->inodes, ino, sizeof i->ino, i);
    }
    i->n_lookups++;
    if (i->type != type)
        world_fail(k->site->world, "inode %llx was of type %o, and is of type %o",
                   (unsigned long long)ino, (unsigned)i->type, (unsigned)type);
}

static void inode_forgotten(struct kernel *k, uint64_t ino, uint64_t n)
{
    struct kernel_inode *i;
    HASH_FIND(hh, k->inodes, &ino, sizeof ino, i);
    if (i == NULL || i->n_lookups < n) {
        world_fail(k->site->world, "inode %llx is forgotten once too often",
                   (unsigned long long)ino);
        return;
    }
    i->n_lookups -= n;
    if (i->n_lookups > 0)
        return;
    HASH_DEL(k->inodes, i);
    free(i);
}

uint64_t kernel_lookups(const struct kernel *k, fuse_ino_t ino)
{
    uint64_t number = ino;
    const struct kernel_inode *i;
    HASH_FIND(hh, k->inodes, &number, sizeof number, i);
    return i != NULL ? i->n_lookups : 0;
}

uint64_t *kernel_file_id(const struct kernel *k, fuse_ino_t ino)
{
    uint64_t number = ino;
    struct kernel_inode *i;
    HASH_FIND(hh, k->inodes, &number, sizeof number, i);
    assert(i != NULL);
    return &i->file_id;
}

void kernel_visit_inodes(const struct kernel *k,
                         void (*visit)(void *arg, uint64_t ino, uint64_t n_lookups),
                         void *arg)
{
    const struct kernel_inode *i;
    for (i = k->inodes; i != NULL; i = i->hh.next)
        visit(arg, i->ino, i->n_lookups);
}

/* ---- Calls ------------------------------------------------------------------------------- */

struct kernel_call *kernel_call(struct kernel *k,
                                uint32_t pid,
                                void (*done)(void *arg, const struct answer *a),
                                void *arg)
{
    struct kernel_call *c = xcalloc(1, sizeof *c);
    c->kernel = k;
    c->state = CALL_UNREAD;
    c->done = done;
    c->arg = arg;
    c->message.head.len = sizeof c->message;
    c->message.head.pid = pid;
    return c;
}

/* A directory is opened by OPENDIR, and its locks never come to the daemon. */
static void check_opened(const struct kernel *k, uint64_t ino)
{
    const struct kernel_inode *i;
    HASH_FIND(hh, k->inodes, &ino, sizeof ino, i);
    if (i == NULL || !S_ISREG(i->type))
        world_fail(k->site->world, "inode %llx is opened as a file", (unsigned long long)ino);
}

/* Return true if `a` has locked a directory that `b` uses. */
static bool excludes(const struct kernel_call *a, const struct kernel_call *b)
{
    bool shares = b->message.head.opcode == FUSE_LOOKUP && !b->is_revalidation;
    fuse_ino_t shared = shares ? b->message.head.nodeid : 0;
    for (unsigned i = 0; i < 2; i++) {
        fuse_ino_t d = a->locked[i];
        if (d != 0 && (d == b->locked[0] || d == b->locked[1] || d == shared))
            return true;
    }
    return false;
}

static bool must_queue(const struct kernel_call *c)
{
    const struct kernel_call *other;
    TAILQ_FOREACH(other, &c->kernel->calls, link) {
        if (other->state != CALL_QUEUED && (excludes(other, c) || excludes(c, other)))
            return true;
    }
    return false;
}

static void enqueue(struct kernel_call *c)
{
    struct kernel *k = c->kernel;
    c->message.head.unique = k->last_unique += UNIQUE_STEP;
    c->sent_ns = clock_boot_ns(&k->site->clock.clock);
    TAILQ_INSERT_TAIL(&k->calls, c, link);
    if (c->state == CALL_UNREAD)
        k->on_readable(k->arg);
}

void kernel_send(struct kernel_call *c)
{
    struct kernel *k = c->kernel;
    if (c->message.head.opcode == FUSE_FORGET)
        inode_forgotten(k, c->message.head.nodeid, (uint64_t)c->message.number);
    if (c->message.head.opcode == FUSE_OPEN)
        check_opened(k, c->message.head.nodeid);
    if (must_queue(c))
        c->state = CALL_QUEUED;
    enqueue(c);
}

static struct kernel_call *next_to_admit(const struct kernel *k)
{
    struct kernel_call *c;
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->state == CALL_QUEUED && !must_queue(c))
            return c;
    }
    return NULL;
}

static void admit_queued(struct kernel *k)
{
    struct kernel_call *c;
    while ((c = next_to_admit(k)) != NULL) {
        TAILQ_REMOVE(&k->calls, c, link);
        c->state = CALL_UNREAD;
        enqueue(c);
    }
}

bool kernel_is_releasing(const struct kernel *k, uint64_t lock_owner)
{
    const struct kernel_call *c;
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->message.head.opcode == FUSE_RELEASE && c->state != CALL_ANSWERED &&
            c->message.fi.lock_owner == lock_owner)
            return true;
    }
    return false;
}

static void call_free(struct kernel_call *c)
{
    TAILQ_REMOVE(&c->kernel->calls, c, link);
    free(c);
}

static void on_return(struct call *call)
{
    struct kernel_call *c = call->arg;
    if (c->kernel->is_down &&
        !c->abandoned) { /* The process stays blocked; the mount's checks cover it. */
        world_call(c->kernel->site->world, NS_PER_MS, on_return, c);
        return;
    }
    struct answer a = c->answer;
    void (*done)(void *arg, const struct answer *answer) = c->abandoned ? NULL : c->done;
    void *arg = c->arg;
    struct kernel *k = c->kernel;
    a.sent_ns = c->sent_ns;
    struct message request = c->message;
    a.request = &request;
    call_free(c);
    site_enter(k->site);
    if (done != NULL)
        done(arg, &a);
    admit_queued(k); /* After `done`, so that a lookup and its change are one critical section. */
    free(a.data);
}

static void call_return(struct kernel_call *c)
{
    struct world *w = c->kernel->site->world;
    c->state = CALL_ANSWERED;
    c->answer.outage_ms = outage_delay_ms(w, c->kernel->site->number);
    c->answer.was_unbound = kernel_lookups(c->kernel, c->message.head.nodeid) > 0 &&
                            *kernel_file_id(c->kernel, c->message.head.nodeid) == 0;
    /* A caller that is preempted after its lookup lets other hosts change the name first. */
    bool is_preempted = c->message.head.opcode == FUSE_LOOKUP && c->locked[0] != 0 &&
                        !world_is_healed(w) && world_chance(w, 100);
    world_call(w, is_preempted ? world_lasting(w, 0, 200 * NS_PER_MS) : world_below(w, 50000),
               on_return, c);
}

void kernel_interrupt(struct kernel_call *c)
{
    if (c->state == CALL_ANSWERED)
        return;
    c->interrupted = c->interrupt_unread = true;
    c->kernel->on_readable(c->kernel->arg);
}

/* Follows the kernel's request_wait_answer(). close(2) is never aborted. */
void kernel_kill(struct kernel_call *c)
{
    if (c->state != CALL_UNREAD || c->message.head.opcode == FUSE_FLUSH) {
        kernel_interrupt(c);
        return;
    }
    c->answer.error = EINTR;
    call_return(c);
}

void kernel_hurry(struct kernel *k, uint64_t unique)
{
    struct kernel_call *c;
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->state == CALL_LATE && c->message.head.unique <= unique)
            c->state = CALL_UNREAD;
    }
}

void kernel_abort(struct kernel *k)
{
    struct kernel_call *c, *next;
    struct kernel_inode *i, *next_inode;
    TAILQ_FOREACH_SAFE(c, &k->calls, link, next) {
        c->abandoned = true;
        if (c->state != CALL_ANSWERED)
            call_free(c);
    }
    HASH_ITER(hh, k->inodes, i, next_inode)
    {
        HASH_DEL(k->inodes, i);
        free(i);
    }
}

/* ---- The device -------------------------------------------------------------------------- */

static ssize_t give(void *data, size_t size, const struct message *m)
{
    assert(size >= sizeof *m);
    memcpy(data, m, sizeof *m);
    return sizeof *m;
}

static ssize_t give_interrupt(struct kernel_call *c, void *data, size_t size)
{
    struct message m = {.head = {.len = sizeof m, .opcode = FUSE_INTERRUPT},
                        .other = c->message.head.unique};
    m.head.unique = c->message.head.unique | INTERRUPT_BIT;
    c->interrupt_unread = false;
    return give(data, size, &m);
}

static ssize_t device_read(struct kernel *k, void *data, size_t size)
{
    struct kernel_call *c;
    if (k->site->is_dead)
        return -ENODEV;
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->state == CALL_READ && c->interrupt_unread)
            return give_interrupt(c, data, size);
    }
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->state != CALL_UNREAD)
            continue;
        ssize_t n = give(data, size, &c->message);
        c->state = CALL_READ;
        c->read_ns = clock_boot_ns(&k->site->clock.clock);
        if (c->message.head.opcode == FUSE_FORGET)
            call_free(c);
        site_step(k->site);
        return n;
    }
    return -EAGAIN;
}

static struct kernel_call *find_read(const struct kernel *k, uint64_t unique)
{
    struct kernel_call *c;
    TAILQ_FOREACH(c, &k->calls, link) {
        if (c->state == CALL_READ && c->message.head.unique == unique)
            return c;
    }
    return NULL;
}

/* Like the kernel, resend the INTERRUPT after an EAGAIN reply. */
static int interrupt_answered(struct kernel_call *c, int error)
{
    if (error != -EAGAIN)
        return 0;
    c->interrupt_unread = c->interrupted;
    return c->interrupted ? 0 : -EINVAL;
}

static bool tells_of_inode(const struct kernel_call *c)
{
    uint32_t opcode = c->message.head.opcode;
    return c->answer.error == 0 &&
           (opcode == FUSE_LOOKUP || opcode == FUSE_CREATE || opcode == FUSE_MKDIR ||
            opcode == FUSE_LINK || opcode == FUSE_SYMLINK);
}

void kernel_note_cause(struct kernel *k, uint64_t unique, int error)
{
    /* The simulator frees a killed daemon by closing its client, which fails the open requests. */
    struct kernel_call *c = k->site->is_dead ? NULL : find_read(k, unique);
    if (c != NULL)
        c->cause = error;
}

/* A non-blocking flock(2) reports every failure as a busy lock, except for a lost lock on a default
 * mount.  Its caller then receives the real cause, so that a refusal still needs a conflicting lock,
 * and a timeout an outage. */
static void take_cause_of_try(struct kernel_call *c)
{
    const struct kernel *k = c->kernel;
    int error = c->answer.error;
    if (c->message.head.opcode != FUSE_SETLK ||
        (c->message.number & (LOCK_NB | LOCK_UN)) != LOCK_NB)
        return;
    if (error != 0 && error != EAGAIN && error != EINTR && (error != ESTALE || k->has_files))
        world_fail(k->site->world, "a non-blocking flock fails with %s, and not with EAGAIN",
                   strerrorname_np(error));
    if (error == EAGAIN) /* Without a cause, a new daemon has withheld its predecessor's grant. */
        c->answer.error = c->cause != 0 ? c->cause : ETIMEDOUT;
}

void device_check_losses(const struct site *s, const char *what)
{
    if (s->kernel != NULL && !s->is_dead && !STAILQ_EMPTY(&s->kernel->fs->leases.losses))
        world_fail(s->world, "mount %u %s before it has reported a loss", s->number, what);
}

static ssize_t device_write(struct kernel *k, const void *data, size_t size)
{
    struct fuse_out_header head;
    const uint8_t *body = (const uint8_t *)data + sizeof head;
    memcpy(&head, data, sizeof head);
    struct kernel_call *c = find_read(k, head.unique & ~INTERRUPT_BIT);
    if (c != NULL && head.error == 0 && c->check != NULL)
        k->on_lock(k->arg);
    site_step(k->site);
    if (k->site->is_dead)
        return -ENODEV;
    device_check_losses(k->site, "replies");
    assert(size >= sizeof head);
    assert(head.len == size);
    if (c == NULL)
        return -ENOENT;
    if ((head.unique & INTERRUPT_BIT) != 0) {
        int error = interrupt_answered(c, head.error);
        return error < 0 ? error : (ssize_t)size;
    }
    if (head.error == 0) {
        assert(size >= sizeof head + sizeof c->answer);
        memcpy(&c->answer, body, sizeof c->answer);
        size_t rest = size - sizeof head - sizeof c->answer;
        c->answer.data = rest > 0 ? xmemdup(body + sizeof c->answer, rest) : NULL;
    }
    c->answer.error = -head.error;
    take_cause_of_try(c);
    c->answer.was_immediate = c->read_ns == clock_boot_ns(&k->site->clock.clock);
    if (c->answer.error == 0 && c->message.head.opcode == FUSE_CREATE &&
        !S_ISREG(c->answer.entry.attr.st_mode))
        world_fail(k->site->world, "CREATE gives inode %llx, which is not a file",
                   (unsigned long long)c->answer.entry.ino);
    if (tells_of_inode(c))
        inode_seen(k, c->answer.entry.ino, c->answer.entry.attr.st_mode & S_IFMT);
    if (head.error == 0 && c->check != NULL)
        c->check(c->arg, &c->answer);
    call_return(c);
    site_step(k->site);
    return (ssize_t)size;
}

/* ---- System calls ------------------------------------------------------------------------ */

ssize_t __real_read(int fd, void *data, size_t size);
ssize_t __real_write(int fd, const void *data, size_t size);
ssize_t __wrap_read(int fd, void *data, size_t size);
ssize_t __wrap_write(int fd, const void *data, size_t size);

static ssize_t result(ssize_t n)
{
    if (n >= 0)
        return n;
    errno = (int)-n;
    return -1;
}

ssize_t __wrap_read(int fd, void *data, size_t size)
{
    if (fd != DEVICE_FD)
        return __real_read(fd, data, size);
    return result(device_read(site_current()->kernel, data, size));
}

ssize_t __wrap_write(int fd, const void *data, size_t size)
{
    if (fd != DEVICE_FD)
        return __real_write(fd, data, size);
    return result(device_write(site_current()->kernel, data, size));
}
