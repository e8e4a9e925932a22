/* Measures the periods without a leader, for the history.
 *
 * The log cannot tell an idle cluster from one that is down.  Each node therefore notes when it last
 * had a leader, and keeps that time across restarts as the modification time of an empty file.  Only
 * a new leader logs its measurement, so all nodes record the same outages. */
#include "raftstore/node/node_internal.h"

#include "raftstore/store/store_files.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_NAME     "leader-seen"
#define OUTAGE_MIN_NS (2 * NS_PER_S)
#define SAVE_NS       (NS_PER_S / 2)

/* Keeps a slow disk from occupying more than one thread of libuv's pool. */
static bool is_saving;

void node_outage_start(struct node *n)
{
    struct stat st;
    char *path = files_path(n->data, FILE_NAME);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0) {
        (void)futimens(fd, (struct timespec[2]){0}); /* The node has not seen a leader yet. */
        (void)close(fd);
    } else if (stat(path, &st) == 0) {
        n->history.led_wall_ns =
            (uint64_t)st.st_mtim.tv_sec * NS_PER_S + (uint64_t)st.st_mtim.tv_nsec;
    }
    free(path);
}

static void on_saved(uv_fs_t *request)
{
    is_saving = false;
    uv_fs_req_cleanup(request);
    free(request);
}

static void save(struct node *n)
{
    uv_fs_t *request = xcalloc(1, sizeof *request);
    char *path = files_path(n->data, FILE_NAME);
    double seconds = (double)n->history.led_wall_ns / (double)NS_PER_S;
    n->history.saved_wall_ns = n->history.led_wall_ns;
    is_saving = true;
    if (uv_fs_utime(n->config.loop, request, path, seconds, seconds, on_saved) < 0)
        on_saved(request);
    free(path);
}

void node_outage_term_started(struct node *n, const struct lock_command *c)
{
    struct node_history *h = &n->history;
    if (n->state != RAFT_LEADER || c->term != replica_view(n->replica).term || h->led_wall_ns == 0)
        return;
    int64_t outage_ns = (int64_t)(clock_wall_ns(n->clock) - h->led_wall_ns);
    /* While cluster time advanced, there was a leader, even if this node did not see it. */
    if (h->logged_offset_ns != 0)
        outage_ns = MIN(outage_ns, (int64_t)(c->mtime_ns - c->stamp_ns) - h->logged_offset_ns);
    h->outage_ms = outage_ns > (int64_t)OUTAGE_MIN_NS ? (uint64_t)outage_ns / NS_PER_MS : 0;
}

void node_outage_turn(struct node *n)
{
    struct node_history *h = &n->history;
    if (!node_is_alive(n))
        return;
    struct replica_view v = replica_view(n->replica);
    uint64_t now_ns = clock_mono_ns(n->clock);
    /* After a stall, a node still names its old leader until its election timer expires. */
    if (h->turn_mono_ns != 0 && now_ns - h->turn_mono_ns > OUTAGE_MIN_NS)
        h->stale_mono_ns = now_ns + OUTAGE_MIN_NS;
    h->turn_mono_ns = now_ns;
    if (now_ns < h->stale_mono_ns && v.term == h->led_term)
        return;
    if (v.state == RAFT_LEADER ? !v.ready : v.leader_id == 0)
        return;
    if (h->outage_ms != 0 && lock_level(replica_table(n->replica)) >= LOCK_LEVEL_HISTORY) {
        replica_log_outage(n->replica, now_ns, h->outage_ms);
        node_wake(n);
    }
    h->outage_ms = 0;
    h->led_term = v.term;
    h->led_wall_ns = clock_wall_ns(n->clock);
    if (h->history != NULL && !is_saving && h->led_wall_ns - h->saved_wall_ns >= SAVE_NS)
        save(n);
}
