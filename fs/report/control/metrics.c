/* Formats the mount's Prometheus metrics. Other modules maintain the counters. */
#include "fs/report/control/control_internal.h"

#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/request.h"
#include "raftstore/base/prometheus.h"
#include "raftstore/base/version.h"
#include "raftstore/telemetry/user_counts.h"

#include <errno.h>
#include <string.h>

struct control_counts control_count(struct fs *fs)
{
    return (struct control_counts){
        .leases = fs->leases.n_live,
        .locks = {[LOCK_OWNER_FLOCK] = fs->flock->n_held[LOCK_OWNER_FLOCK],
                  [LOCK_OWNER_FCNTL] = fs->flock->n_held[LOCK_OWNER_FCNTL]},
        .waiting = flock_n_waiting(fs),
    };
}

/* ---- FUSE requests ---- */

static void add_operation(struct prometheus *p, uint32_t opcode, int error, uint64_t n)
{
    const char *name = error != 0 ? strerrorname_np(error) : "ok";
    prometheus_sample(p, "");
    prometheus_label(p, "operation", bytes_str(fuse_stats_name(opcode)));
    prometheus_label(p, "result", bytes_str(name != NULL ? name : "other"));
    prometheus_u64(p, n);
}

/* Append the counts of FUSE requests by operation and result.  An operation that has occurred
 * always gets an "ok" sample, even if 0, because rate() needs a starting value. */
static void add_operations(const struct fuse_stats *t, struct buf *out)
{
    struct prometheus p = prometheus_begin(out, "holdfast_mount_operations_total", "counter",
                                           "FUSE requests, by operation and result.");
    for (uint32_t i = 0; i < FUSE_STATS_OPCODES; i++) {
        for (uint32_t e = 0; t->kinds[i] != NULL && e < FUSE_STATS_ERRNOS; e++)
            if (t->kinds[i]->counts[e] > 0 || e == 0)
                add_operation(&p, i, (int)e, t->kinds[i]->counts[e]);
    }
    p = prometheus_begin(out, "holdfast_mount_operation_duration_seconds", "histogram",
                         "Time from a FUSE request to its reply, including any wait for a lock.");
    for (uint32_t i = 0; i < FUSE_STATS_OPCODES; i++) {
        const struct prometheus_label labels[] = {{"operation", fuse_stats_name(i)}, {0}};
        if (t->kinds[i] != NULL)
            prometheus_buckets(&p, labels, &t->kinds[i]->took);
    }
    prometheus_single(out, "holdfast_mount_operations_pending", "gauge",
                      "FUSE requests that await a reply.", t->n_pending);
}

/* An outage always has a sample, even if 0, because rate() needs a starting value. */
static void add_try_flock_errors(const struct fuse_stats *t, struct buf *out)
{
    struct prometheus p = prometheus_begin(
        out, "holdfast_mount_try_flock_errors_total", "counter",
        "Failed non-blocking flock calls that reported a busy lock, by real error.");
    for (uint32_t e = 1; e < FUSE_STATS_ERRNOS; e++) {
        const char *name = strerrorname_np((int)e);
        if (t->try_flock_errors[e] > 0 || e == ETIMEDOUT)
            prometheus_labelled(&p, "error", name != NULL ? name : "other", t->try_flock_errors[e]);
    }
}

/* ---- Session and holds ------------------------------------------------------------------ */

static void add_session(const struct control *c, const struct client_info *info, struct buf *out)
{
    static const char *const events[CONTROL_SESSION_EVENTS] = {
        [CLIENT_SESSION_OPENED] = "opened",   [CLIENT_SESSION_JEOPARDY] = "jeopardy",
        [CLIENT_SESSION_SAFE] = "safe",       [CLIENT_SESSION_LOST] = "lost",
        [CLIENT_SESSION_RESUMED] = "resumed", [CLIENT_SESSION_ENDED] = "ended",
    };
    unsigned state = control_session_state(info);
    struct prometheus p = prometheus_begin(out, "holdfast_mount_session_state", "gauge",
                                           "1 for the current session state, 0 for the others.");
    for (unsigned i = 0; i < 4; i++)
        prometheus_labelled(&p, "state", control_session_states[i], i == state);
    p = prometheus_begin(out, "holdfast_mount_session_events_total", "counter",
                         "Session state changes, by event.");
    for (unsigned i = CLIENT_SESSION_OPENED; i < CONTROL_SESSION_EVENTS; i++)
        prometheus_labelled(&p, "event", events[i], c->n_session_events[i]);
    prometheus_single_seconds(out, "holdfast_mount_session_remaining_seconds", "gauge",
                              "Time until the session is lost unless it is renewed.",
                              control_left_ns(info->session_deadline_boot_ns));
}

void control_real_loss(struct fs *fs, uid_t uid, enum loss_reason reason)
{
    struct user_label user;
    if (reason == LOSS_UNMOUNTED) /* The operator has ended the mount, and its metrics with it. */
        return;
    user_label_set_uid(&user, bytes_str(fs->namer.host), uid);
    struct lock_loss loss = {
        .user = user_label_bytes(&user),
        .host = bytes_str(fs->namer.host),
        .holder = LOSER_MOUNT,
        .is_broken = reason == LOSS_BROKEN || reason == LOSS_RELEASED || reason == LOSS_RENAMED,
        .wall_ns = control_wall_ms() * NS_PER_MS,
    };
    lock_losses_add(&fs->control->losses, &loss);
}

static void add_holds(struct fs *fs, struct buf *out)
{
    const struct control *c = fs->control;
    struct control_counts n = control_count(fs);
    struct prometheus p = prometheus_begin(out, "holdfast_mount_holds", "gauge",
                                           "Locks held through this mount, by kind.");
    prometheus_labelled(&p, "kind", "lease", n.leases);
    prometheus_labelled(&p, "kind", "flock", n.locks[LOCK_OWNER_FLOCK]);
    prometheus_labelled(&p, "kind", "fcntl", n.locks[LOCK_OWNER_FCNTL]);
    prometheus_single(out, "holdfast_mount_rate_limited_total", "counter",
                      "Lock requests delayed or refused by rate=.", fs->fuse.stats.n_rate_limited);
    prometheus_single(out, "holdfast_mount_waiters", "gauge",
                      "Blocking lock calls that are waiting.", n.waiting);
    p = prometheus_begin(out, "holdfast_mount_lost_holds_total", "counter",
                         "Holds lost because they expired or were broken.");
    prometheus_labelled(&p, "kind", "lease", c->n_leases_lost);
    prometheus_labelled(&p, "kind", "flock", c->n_locks_lost[LOCK_OWNER_FLOCK]);
    prometheus_labelled(&p, "kind", "fcntl", c->n_locks_lost[LOCK_OWNER_FCNTL]);
    lock_losses_metrics(&c->losses, "holdfast_mount_lock_loss_timestamp_seconds",
                        control_wall_ms() * NS_PER_MS, out);
}

static void add_events(const struct control_events *e, struct buf *out)
{
    prometheus_single(out, "holdfast_mount_event_lines_total", "counter",
                      "Lines written to .holdfast/events.", e->n_lines);
    prometheus_single(out, "holdfast_mount_event_readers", "gauge",
                      "Open handles on .holdfast/events.", e->n_open);
}

/* ---- All metrics ---- */

static void add_info(const struct fs *fs, struct buf *out)
{
    struct prometheus p = prometheus_begin(out, "holdfast_mount_info", "gauge",
                                           "Version, source, mount point and host of this mount.");
    prometheus_sample(&p, "");
    prometheus_label(&p, "version", bytes_str(version_text()));
    prometheus_label(&p, "source", bytes_str(fs->options->source));
    prometheus_label(&p, "mount", bytes_str(fs->dir));
    prometheus_label(&p, "host", bytes_str(fs->namer.host));
    prometheus_u64(&p, 1);
}

void control_metrics(struct fs *fs, bool with_totals, struct buf *out)
{
    struct client_info info = client_info(fs->client);
    add_info(fs, out);
    add_operations(&fs->fuse.stats, out);
    add_try_flock_errors(&fs->fuse.stats, out);
    client_metrics(fs->client, out);
    add_session(fs->control, &info, out);
    if (!with_totals)
        return;
    add_holds(fs, out);
    add_events(&fs->control->events, out);
}
