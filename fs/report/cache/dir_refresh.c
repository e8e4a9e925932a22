#include "fs/report/cache/dir_refresh.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/state.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"

#define TIMER_SLACK_NS (2 * NS_PER_MS) /* A libuv timer has a resolution of 1 ms. */
#define READ_COST_NS   (NS_PER_S / DIR_REFRESH_PER_S)

struct tracked_dir {
    struct dir_refresh *refresh;
    uint64_t number; /* FUSE node number; 0 if the slot is empty. */
    /* The first and the last use since the directory was last idle. */
    uint64_t first_use_mono_ns, last_use_mono_ns;
    uint64_t asked_mono_ns; /* When the last refresh was sent. */
    uint64_t changed_ns;    /* The inode's ctime at that time. */
    bool is_in_flight;
};

struct dir_refresh {
    struct fs *fs;
    uv_timer_t timer;
    uint64_t wake_mono_ns; /* When the timer fires; UINT64_MAX while it is stopped. */
    uint64_t latency_ns;   /* Moving average over all reads. */
    /* The rate limit: each read advances this time by READ_COST_NS, and it may be ahead of the
     * clock by the cost of one read per slot. */
    uint64_t paid_mono_ns;
    struct tracked_dir dirs[DIR_REFRESH_MAX];
};

static void on_timer(uv_timer_t *timer);

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t period_ns(const struct tracked_dir *d)
{
    return dircache_period_ns(&d->refresh->fs->dircache, d->refresh->fs->options);
}

static bool is_idle(const struct tracked_dir *d, uint64_t now)
{
    return d->number == 0 || now - d->last_use_mono_ns > DIR_REFRESH_IDLE_PERIODS * period_ns(d);
}

/* Return the time of a directory's next refresh, or UINT64_MAX if none is planned.
 * @is_shared: the query would share its packets with another one, so half the interval suffices. */
static uint64_t due_mono_ns(const struct tracked_dir *d, uint64_t now, bool is_shared)
{
    const struct dir_refresh *r = d->refresh;
    if (d->is_in_flight || is_idle(d, now))
        return UINT64_MAX;
    uint64_t period = period_ns(d), span = d->last_use_mono_ns - d->first_use_mono_ns;
    uint64_t lead = 2 * r->latency_ns + TIMER_SLACK_NS;
    if (span < period || lead > period)
        return UINT64_MAX;
    const struct inode *inode = inode_get(&r->fs->inodes, d->number);
    /* After a local change, a background read could overtake the command and cache the old times. */
    if (inode == NULL || inode->asked_mono_ns == 0)
        return UINT64_MAX;
    /* A quarter of the period absorbs a delay that the average does not predict. */
    uint64_t interval = max_of(period - max_of(lead, period / 4), period / 4);
    uint64_t due = max_of(d->asked_mono_ns + (is_shared ? interval / 2 : interval), now);
    if (r->paid_mono_ns > due + DIR_REFRESH_MAX * READ_COST_NS)
        due = r->paid_mono_ns - DIR_REFRESH_MAX * READ_COST_NS;
    return due <= d->last_use_mono_ns + 2 * span ? due : UINT64_MAX;
}

static bool may_refresh(const struct fs *fs)
{
    return !fs->closed && !fs->failed && !fs->cache->root_stale && client_in_touch(fs->client);
}

/* Return the directory with the earliest refresh, or NULL.  Among overdue directories, that is the
 * one that has waited longest. */
static struct tracked_dir *find_next(struct dir_refresh *r, uint64_t now, uint64_t *ret_due)
{
    struct tracked_dir *next = NULL;
    *ret_due = UINT64_MAX;
    if (!may_refresh(r->fs))
        return NULL;
    for (struct tracked_dir *d = r->dirs; d < r->dirs + DIR_REFRESH_MAX; d++) {
        uint64_t due = due_mono_ns(d, now, false);
        if (due < *ret_due ||
            (due == *ret_due && next != NULL && d->asked_mono_ns < next->asked_mono_ns)) {
            next = d;
            *ret_due = due;
        }
    }
    return next;
}

/* Make the timer fire at `due` or earlier.  UINT64_MAX means never. */
static void wake_by(struct dir_refresh *r, uint64_t due, uint64_t now)
{
    if (due >= r->wake_mono_ns)
        return;
    r->wake_mono_ns = due;
    (void)uv_timer_start(&r->timer, on_timer, (due - now + NS_PER_MS - 1) / NS_PER_MS, 0);
}

static void update_inode(const struct tracked_dir *d, struct inode *inode, const Hf__Node *node)
{
    uint64_t time_ns = inode->time_ns, changed_ns = inode->changed_ns;
    if (inode->asked_mono_ns == 0)
        return;
    attr_update_directory(inode, node, d->asked_mono_ns);
    /* The response may predate an entry that this mount has created or removed since. */
    if (changed_ns != d->changed_ns && changed_ns > inode->changed_ns)
        inode_set_times(inode, time_ns, changed_ns);
}

static void on_response(void *arg, const struct client_reply *reply)
{
    struct tracked_dir *d = arg;
    struct dir_refresh *r = d->refresh;
    struct inode *inode = inode_get(&r->fs->inodes, d->number);
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    d->is_in_flight = false;
    if (node != NULL && inode != NULL && node->type == LOCK_NODE_DIRECTORY &&
        node->directory_id == inode->id) {
        dir_refresh_on_read(r, d->asked_mono_ns);
        update_inode(d, inode, node);
    } else {
        d->number = 0;
    }
    uint64_t now = clock_mono_ns(clock_system());
    wake_by(r, due_mono_ns(d, now, false), now);
}

static void send_refresh(struct tracked_dir *d, uint64_t now)
{
    struct dir_refresh *r = d->refresh;
    const struct inode *inode = inode_get(&r->fs->inodes, d->number);
    struct target target = target_of_inode(inode);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    target_query(&target, &query);
    r->paid_mono_ns = max_of(r->paid_mono_ns, now) + READ_COST_NS;
    d->asked_mono_ns = now;
    d->changed_ns = inode->changed_ns;
    /* No caller waits for this read, so an outage should not report it as a failed request. */
    d->is_in_flight =
        client_query(r->fs->client, &query, CLIENT_NO_TIMEOUT, false, on_response, d) == 0;
    if (!d->is_in_flight)
        d->number = 0;
}

static void on_timer(uv_timer_t *timer)
{
    struct dir_refresh *r = timer->data;
    uint64_t now = clock_mono_ns(clock_system()), due;
    struct tracked_dir *d;
    r->wake_mono_ns = UINT64_MAX;
    while ((d = find_next(r, now, &due)) != NULL && due <= now)
        send_refresh(d, now);
    wake_by(r, due, now);
}

/* Return the slot of a directory, or else a reusable one, or NULL. */
static struct tracked_dir *find_slot(struct dir_refresh *r, uint64_t number, uint64_t now)
{
    struct tracked_dir *spare = NULL;
    for (struct tracked_dir *d = r->dirs; d < r->dirs + DIR_REFRESH_MAX; d++) {
        if (d->number == number)
            return d;
        if (spare == NULL && !d->is_in_flight && is_idle(d, now))
            spare = d;
    }
    return spare;
}

void dir_refresh_on_use(struct dir_refresh *r, const struct inode *directory, bool sends_query)
{
    if (directory->kind != INODE_DIRECTORY || r->fs->options->dircache_ms == 0)
        return;
    uint64_t now = clock_mono_ns(clock_system());
    uint64_t period = dircache_period_ns(&r->fs->dircache, r->fs->options);
    if (directory->looked_up_mono_ns != 0 && now - directory->looked_up_mono_ns < period)
        return;
    struct tracked_dir *d = find_slot(r, directory->number, now);
    if (d == NULL)
        return;
    if (d->number != directory->number)
        *d = (struct tracked_dir){.refresh = r, .number = directory->number};
    if (d->last_use_mono_ns == 0 || is_idle(d, now))
        d->first_use_mono_ns = now;
    /* After a pause, the directory may not be used again, and an early refresh would be wasted. */
    bool may_share = sends_query && now - d->last_use_mono_ns < period;
    d->last_use_mono_ns = now;
    if (may_share && may_refresh(r->fs) && due_mono_ns(d, now, true) <= now) {
        send_refresh(d, now);
        (void)uv_timer_stop(&r->timer);
        on_timer(&r->timer);
    } else {
        wake_by(r, due_mono_ns(d, now, false), now);
    }
}

void dir_refresh_on_read(struct dir_refresh *r, uint64_t asked_mono_ns)
{
    uint64_t now = clock_mono_ns(clock_system());
    dircache_on_read(&r->fs->dircache, asked_mono_ns, now);
    /* The limit keeps one stalled read from suspending the refresh for long. */
    uint64_t sample =
        min_of(now - asked_mono_ns, dircache_period_ns(&r->fs->dircache, r->fs->options));
    r->latency_ns = r->latency_ns == 0 ? sample : (7 * r->latency_ns + sample) / 8;
}

struct dir_refresh *dir_refresh_new(struct fs *fs)
{
    struct dir_refresh *r = xcalloc(1, sizeof *r);
    r->fs = fs;
    r->wake_mono_ns = UINT64_MAX;
    (void)uv_timer_init(fs->loop, &r->timer);
    r->timer.data = r;
    return r;
}

void dir_refresh_close(struct dir_refresh *r)
{
    uv_close((uv_handle_t *)&r->timer, NULL);
}
