#include "fs/report/cache/absent_name.h"

#include "fs/report/cache/state.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/buf.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A collision in either table only costs a read. */
#define NAMES       1024u
#define DIRECTORIES 64u
/* A call can end between its LOOKUPs, by SIGKILL or ENOMEM, so a result expires. */
#define REPEAT_MS 250u
/* The time for a caller to be scheduled and to send its CREATE, in addition to its read. */
#define CREATE_SLACK_MS 5u

/* The result of a revalidation, for the second LOOKUP of its thread. */
struct absent_name {
    char *name; /* Owned; NULL if the slot is empty. */
    uint64_t parent;
    uint32_t thread;
    uint64_t since_ms; /* Loop time. */
};

/* The kernel's request IDs increase, so they show which requests were in flight at an event. */
struct directory_events {
    uint64_t number;
    uint64_t create_unique; /* The ID of the latest CREATE. */
    uint64_t absent_unique; /* The mount's newest request when a LOOKUP last got ENOENT. */
};

struct absent_names {
    uv_timer_t timer;                    /* Runs while `delayed` is not empty. */
    TAILQ_HEAD(, absent_lookup) delayed; /* Each blocks a thread, which bounds the queue. */
    struct directory_events directories[DIRECTORIES];
    struct absent_name names[NAMES];
};

static struct directory_events *events_of(const struct fs *fs, uint64_t directory)
{
    struct directory_events *d = &fs->cache->absent_names->directories[directory % DIRECTORIES];
    if (d->number != directory)
        *d = (struct directory_events){.number = directory};
    return d;
}

/* A directory can be renamed between two LOOKUPs, so the key is not the whole path. */
static struct absent_name *slot_of(const struct fs *fs, uint64_t parent, const char *path)
{
    uint64_t hash = bytes_hash(BYTES_HASH_BEGIN, bytes_str(path_name(path)));
    return &fs->cache->absent_names->names[(hash + parent) % NAMES];
}

static struct absent_name *find(const struct fs *fs, uint64_t parent, const char *path)
{
    struct absent_name *slot = slot_of(fs, parent, path);
    bool matches =
        slot->name != NULL && slot->parent == parent && strcmp(slot->name, path_name(path)) == 0;
    return matches ? slot : NULL;
}

static void clear(struct absent_name *slot)
{
    free(slot->name);
    slot->name = NULL;
}

/* Return true if a CREATE has proved that a LOOKUP without a reply is a revalidation. */
static bool is_proved(const struct absent_lookup *l)
{
    const struct fuse_request *r = l->request;
    /* A replayed request may have had its reply from the previous daemon before the CREATE. */
    return r->unique > r->fs->fuse.replayed_unique &&
           r->unique < events_of(r->fs, l->parent)->create_unique;
}

/* Return true if the LOOKUP is probably a revalidation, and a CREATE is likely to prove that soon.  A
 * wrong guess only delays the reply. */
static bool expects_proof(const struct absent_lookup *l)
{
    const struct fs *fs = l->request->fs;
    if (fs->closed || l->request->caller.pid == 0 ||
        l->request->unique > events_of(fs, l->parent)->absent_unique)
        return false;
    const struct inode *cached = inode_free_lock_at(&fs->inodes, l->path);
    return cached != NULL && cached->n_lookups > 0 && cached->n_open == 0;
}

/* Resume the delayed LOOKUPs in the directory `parent`, or all if it is 0. */
static void resume_delayed(struct absent_names *a, uint64_t parent)
{
    struct absent_lookup *l, *next;
    TAILQ_FOREACH_SAFE(l, &a->delayed, link, next) {
        if (parent == 0 || l->parent == parent) {
            TAILQ_REMOVE(&a->delayed, l, link);
            l->reply(l->request);
        }
    }
    if (TAILQ_EMPTY(&a->delayed))
        (void)uv_timer_stop(&a->timer); /* Never fails. */
}

static void on_timer(uv_timer_t *timer)
{
    resume_delayed(timer->data, 0);
}

void absent_name_on_create(struct fs *fs, uint64_t parent)
{
    events_of(fs, parent)->create_unique = fs->fuse.current.unique;
    resume_delayed(fs->cache->absent_names, parent);
}

void absent_name_await_proof(struct absent_lookup *l, uint64_t asked_mono_ns)
{
    struct absent_names *a = l->request->fs->cache->absent_names;
    if (is_proved(l) || !expects_proof(l)) {
        l->reply(l->request);
        return;
    }
    /* The CREATE follows one more read, which may take longer than this one did. */
    uint64_t read_ms = (clock_mono_ns(clock_system()) - asked_mono_ns) / NS_PER_MS;
    if (TAILQ_EMPTY(&a->delayed))
        (void)uv_timer_start(&a->timer, on_timer, MIN(2 * read_ms + CREATE_SLACK_MS, REPEAT_MS), 0);
    TAILQ_INSERT_TAIL(&a->delayed, l, link);
}

void absent_name_note(const struct absent_lookup *l)
{
    const struct fs *fs = l->request->fs;
    uint32_t thread = (uint32_t)l->request->caller.pid;
    if (!fuse_request_waiting(l->request))
        return;
    events_of(fs, l->parent)->absent_unique = fs->fuse.newest_unique;
    /* All threads outside the daemon's PID namespace have the ID 0. */
    if (thread == 0 || !is_proved(l))
        return;
    struct absent_name *slot = slot_of(fs, l->parent, l->path);
    clear(slot);
    *slot = (struct absent_name){xstrdup(path_name(l->path)), l->parent, thread, uv_now(fs->loop)};
}

/* Return true if a local call has created the name since the read, or renamed something to it.  ENOENT
 * would still be linearizable, but the kernel would drop an entry that may be in use. */
static bool is_taken(struct fs *fs, const char *path)
{
    const struct inode *i = inode_free_lock_at(&fs->inodes, path);
    return (i != NULL && (i->n_open > 0 || i->file_id != 0)) ||
           inode_directory_at(&fs->inodes, path) != NULL ||
           leases_find_live(&fs->leases, path) != NULL;
}

bool absent_name_take(fuse_req_t req, uint64_t parent, const char *path)
{
    struct fs *fs = fuse_request_fs(req);
    struct absent_name *slot = find(fs, parent, path);
    if (slot == NULL || slot->thread != (uint32_t)fuse_req_ctx(req)->pid)
        return false;
    clear(slot);
    return uv_now(fs->loop) - slot->since_ms < REPEAT_MS && !is_taken(fs, path);
}

void absent_name_forget(struct fs *fs, const struct inode *inode)
{
    struct absent_name *slot =
        inode->parent != NULL ? find(fs, inode->parent->number, inode->path) : NULL;
    if (slot != NULL)
        clear(slot);
}

struct absent_names *absent_names_new(struct fs *fs)
{
    struct absent_names *a = xcalloc(1, sizeof *a);
    TAILQ_INIT(&a->delayed);
    (void)uv_timer_init(fs->loop, &a->timer); /* Never fails. */
    a->timer.data = a;
    return a;
}

void absent_names_close(struct absent_names *a)
{
    resume_delayed(a, 0);
    uv_close((uv_handle_t *)&a->timer, NULL);
}

void absent_names_free(struct absent_names *a)
{
    for (unsigned i = 0; i < NAMES; i++)
        clear(&a->names[i]);
    free(a);
}
