/* A restore ends all sessions and waits, because a resumed session could rely on locks that the
 * backup lacks.  It renews all leases, because their holders may have done so.
 *
 * The new cluster id is derived from the members and the state, so the initial members compute
 * it without communicating.  A sole member adds the time, so that two restores of one backup
 * differ, and merges the registry from its old data and revoked.json.  Several members must
 * compute the same state, so each leaves its own revocations for its node to repeat
 * (node_revocations.c). */
#include "raftstore/node/node_restore.h"

#include "raftstore/auth/login.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/durable_file.h"
#include "raftstore/base/json_set.h"
#include "raftstore/base/log.h"
#include "raftstore/history/history.h"
#include "raftstore/lock/restore.h"
#include "raftstore/node/checksum.h"
#include "raftstore/node/node_internal.h"
#include "raftstore/node/node_trust.h"
#include "raftstore/node/restore/source.h"
#include "raftstore/node/restore/trust.h"
#include "raftstore/node/restore/users.h"
#include "raftstore/store/snapshot_file.h"
#include "raftstore/store/store_files.h"
#include "raftstore/tls/certificate.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

/* The Raft log of a restored cluster continues this many indexes above the last entry of the
 * backup. That exceeds any index of the old cluster, so a resuming event subscriber learns that it
 * missed events. */
#define INDEX_GAP UINT64_C(1000000000000)

/* The state from which the new cluster starts. */
struct recovered {
    struct restore_source source;
    /* The table that gets the registry of the old data: that of `source` for a sole member, and
     * otherwise a second copy of it. */
    struct lock_table *merged;
    char *history; /* Owned: the newest directory of the old cluster, or NULL. */
    uint64_t history_index;
    uint64_t skip_ms;  /* Cluster time to skip, so that the history stays in order. */
    bool knows_leases; /* Some data is at least as new as the source, or the source is a node's. */
    uint64_t index;    /* First index of the new cluster. */
    uint64_t gap;      /* Distance from any index of the data that the new cluster replaces. */
    uint64_t newest;   /* Highest index of the source and of the old data that was merged. */
    bool has_old_data; /* The data of the replaced cluster was found. */
    uint64_t ttl_ms;   /* Longest known TTL of the old cluster. */
};

static int visit_ttl(void *arg, const struct lock_row *row)
{
    uint64_t *longest = arg;
    uint64_t ttl_ms = row->type == LOCK_ROW_SESSION ? row->session.ttl_ms
                      : row->type == LOCK_ROW_HOLD  ? row->hold.ttl_ms + row->hold.lock_delay_ms
                      : row->type == LOCK_ROW_WAITER
                          ? row->waiter.ttl_ms + row->waiter.lock_delay_ms
                          : 0;
    *longest = ttl_ms > *longest ? ttl_ms : *longest;
    return 0;
}

/* Return true if a data directory is known to lack entries (node_reverted.c). */
static bool is_reverted(const char *directory)
{
    char *reverted = files_path(directory, "reverted"),
         *diverged = files_path(directory, "diverged");
    bool found = files_exist(reverted) || files_exist(diverged);
    free(diverged);
    free(reverted);
    return found;
}

static void merge_related(const char *path, const struct restore_source *old, struct recovered *r)
{
    bool is_newer = old->index > r->source.index;
    json_t *records =
        restore_trust_records(old->table, is_newer ? REGISTRY_RECORDED : REGISTRY_REMOVED);
    restore_trust_merge(r->merged, records, path);
    restore_users_merge(r->merged, records, old->index > r->newest, path);
    r->newest = old->index > r->newest ? old->index : r->newest;
    json_decref(records);
    r->has_old_data = true;
    r->knows_leases |= old->index >= r->source.index && !is_reverted(path);
    if (is_newer)
        (void)lock_export(old->table, visit_ttl, &r->ttl_ms); /* visit_ttl() cannot fail. */
    if (r->history == nullptr || old->index > r->history_index) {
        free(r->history);
        r->history = xstrdup(path);
        r->history_index = old->index;
    }
    uint64_t old_ns = lock_counts(old->table).stamp_ns,
             source_ns = lock_counts(r->source.table).stamp_ns;
    if (r->merged == r->source.table && old_ns > source_ns &&
        old_ns + NS_PER_MS > source_ns + r->skip_ms * NS_PER_MS)
        r->skip_ms = (old_ns - source_ns) / NS_PER_MS + 2;
}

/* Learn from an old data directory what has happened since the backup.  Only corrupt data is
 * skipped, because any other failure would revive what a readable disk has revoked. */
static int merge_directory(uv_loop_t *loop,
                           const struct node_config *config,
                           const char *path,
                           struct recovered *r,
                           char **ret_message)
{
    struct restore_source old;
    char *message = NULL;
    int rv = restore_source_peek(loop, path, config->data, &old, &message);
    if (rv == -EBADMSG || rv == -ENOTSUP)
        LOG_WARN("cannot read revocations from the old data", "why=%s",
                 log_quote(bytes_str(message)));
    else if (rv < 0)
        *ret_message = xasprintf("cannot read revocations from the old data: %s.  Correct that, or "
                                 "move %s away to do without them",
                                 message, path);
    else if (restore_trust_is_related(r->source.table, old.table) ||
             bytes_equal(buf_bytes(&old.members), buf_bytes(&r->source.members)))
        merge_related(path, &old, r);
    /* Old nodes and clients yield only to a later era than their own. */
    if (rv == 0 && config->n_members == 1 && old.index + r->gap > r->index)
        r->index = old.index + r->gap;
    restore_source_deinit(&old);
    free(message);
    return rv == -EBADMSG || rv == -ENOTSUP ? 0 : rv;
}

/* Merge the directories to which old data is usually moved, the newest first. */
static int merge_old_data(uv_loop_t *loop,
                          const struct node_config *config,
                          const char *old_data,
                          struct recovered *r,
                          char **ret_message)
{
    glob_t found = {0};
    int rv = 0;
    char *pattern =
        xasprintf("%s{/left-*,.*,}/meta.db", old_data != NULL ? old_data : config->data);
    (void)glob(pattern, GLOB_BRACE, NULL, &found);
    for (size_t i = found.gl_pathc; i-- > 0 && rv == 0;) {
        const char *path = dirname(found.gl_pathv[i]);
        if (strcmp(path, config->data) != 0)
            rv = merge_directory(loop, config, path, r, ret_message);
    }
    globfree(&found);
    free(pattern);
    return rv;
}

static void merge_revoked_file(const char *tls, struct recovered *r)
{
    char *path = files_path(tls, CERTIFICATE_REVOKED_FILE);
    json_t *records = json_load_file(path, 0, NULL);
    if (!json_is_array(records) && files_exist(path))
        LOG_WARN("cannot read revocations: the file is unreadable or corrupt", "file=%s",
                 log_quote(bytes_str(path)));
    restore_trust_merge(r->merged, records, path);
    restore_users_merge(r->merged, records, false, path);
    json_decref(records);
    free(path);
}

static void report_trust(const struct node_config *config, const struct recovered *r)
{
    struct buf list = BUF_INIT;
    json_t *names = restore_trust_administrators(r->merged, config->policy);
    for (size_t i = 0; i < json_array_size(names); i++)
        buf_printf(&list, "%s%s", i > 0 ? " " : "", json_string_value(json_array_get(names, i)));
    buf_add(&list, "", 1);
    LOG_WARN("later revocations and removals are undone, unless a surviving file records them",
             "remedy=\"check 'holdfast cert list', and repeat them with 'holdfast cert revoke'\"");
    LOG_WARN("the new cluster trusts these administrators, and unrecorded certificates of its CA",
             "administrators=\"%s\"", (const char *)list.data);
    buf_deinit(&list);
    json_decref(names);
}

/* Sleep on CLOCK_BOOTTIME, because client leases also expire while this host is suspended. */
static void wait_until(uint64_t boot_ns)
{
    struct timespec until = {.tv_sec = (time_t)(boot_ns / 1000000000),
                             .tv_nsec = (long)(boot_ns % 1000000000)};
    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &until, NULL) == EINTR)
        ;
}

static void wait_for_clients(const struct recovered *r, const struct node_restore_options *opt)
{
    uint64_t now_ns = clock_boot_ns(clock_system());
    uint64_t wait_ms = opt->wait_ms == NODE_RESTORE_WAIT_AUTO ? r->ttl_ms : opt->wait_ms;
    if (wait_ms == 0)
        return;
    if (wait_ms > LOCK_TTL_MS_MAX) /* No lease or session lasts longer. */
        wait_ms = LOCK_TTL_MS_MAX;
    time_t until_s = (time_t)(clock_wall_ns(clock_system()) / NS_PER_S + (wait_ms + 999) / 1000);
    struct tm tm;
    char until[32] = "";
    if (gmtime_r(&until_s, &tm) != NULL)
        (void)strftime(until, sizeof until, "%Y-%m-%dT%H:%M:%SZ", &tm);
    LOG_INFO("waiting for locks granted after the backup to expire",
             "seconds=%" PRIu64 " until=%s remedy=\"if the old cluster has already been down for "
             "this long, skip the wait with %s 0\"",
             (wait_ms + 999) / 1000, until, opt->take_over ? "--wait" : "--restore-wait");
    wait_until(now_ns + wait_ms * NS_PER_MS);
}

/* Derive a new cluster id, so that old nodes reject the new cluster even if it has the same
 * members. Several members must agree on the id. A sole member adds the time, so that the nodes of
 * an earlier restore of the same backup reject it too. */
static uint64_t cluster_id(const struct lock_table *t, struct bytes conf, unsigned n_members)
{
    struct lock_digest d = lock_digest(t);
    uint64_t id =
        checksum_add(n_members == 1 ? clock_wall_ns(clock_system()) : 0, conf.data, conf.size);
    id = checksum_add(id, &d.lo, sizeof d.lo);
    id = checksum_add(id, &d.hi, sizeof d.hi);
    return id != 0 ? id : 1;
}

static int bootstrap(const struct node_config *config,
                     struct store *s,
                     const struct recovered *r,
                     struct bytes conf,
                     char **ret_message)
{
    char path[PATH_MAX];
    struct lock_effects effects;
    struct lock_command command = {.op = LOCK_OP_EPOCH, .run_ms = r->skip_ms};
    uint64_t index = r->index;
    struct replica_snapshot_info image = {
        .index = index, .term = r->source.term, .conf_index = index, .conf = conf};
    lock_step(r->source.table, index, &command, &effects);
    store_snapshot_temp_path(s, index, false, path, sizeof path);
    int64_t wall_offset_ns =
        (int64_t)clock_wall_ns(clock_system()) - (int64_t)effects.result.stamp_ns;
    uint64_t id = cluster_id(r->source.table, conf, config->n_members);
    int rv = snapshot_file_write(path, r->source.table, &image, wall_offset_ns, ret_message);
    if (rv == 0)
        rv = store_bootstrap_from_snapshot(s, config->id, id, &image, path, ret_message);
    if (rv == 0)
        LOG_INFO("restored: the node can be started",
                 "cluster=%016" PRIx64 " members=%u index=%" PRIu64, id, config->n_members, index);
    return rv;
}

static int
save_revocations(const struct node_config *config, struct recovered *r, char **ret_message)
{
    json_auto_t *records = restore_trust_revocations(r->merged, r->source.table, config);
    if (json_array_size(records) == 0)
        return 0;
    char *path = files_path(config->data, NODE_REVOCATIONS_FILE), *text = json_dumps(records, 0);
    int rv = durable_file_replace(path, bytes_str(text), 0600, nullptr);
    if (rv < 0)
        *ret_message = xasprintf("cannot write %s: %s", path, strerror(-rv));
    free(text);
    free(path);
    return rv;
}

/* Add what this host's files know to the source, and tell the operator what they do not. */
static int merge(uv_loop_t *loop,
                 const struct node_config *config,
                 struct recovered *r,
                 const struct node_restore_options *opt,
                 char **ret_message)
{
    int rv = merge_old_data(loop, config, opt->old_data, r, ret_message);
    if (rv < 0)
        return rv;
    if (!r->knows_leases && opt->wait_ms == NODE_RESTORE_WAIT_AUTO) {
        *ret_message =
            xasprintf("%s is required, because " NODE_RESTORE_WAIT_ADVICE,
                      opt->take_over && opt->old_data != nullptr ? "--wait" : "--restore-wait");
        return -EINVAL;
    }
    if (config->tls != NULL) {
        merge_revoked_file(config->tls, r);
        report_trust(config, r);
    }
    restore_users_report(r->merged);
    if (!r->has_old_data)
        LOG_WARN("fencing tokens can decrease if the cluster was restored or taken over after "
                 "this source was written",
                 "source=%s remedy=\"use the newest source, or reset the tokens that resources "
                 "have recorded\"",
                 log_quote(bytes_str(opt->source)));
    return r->merged != r->source.table ? save_revocations(config, r, ret_message) : 0;
}

/* Create the new data directory from the recovered state, waiting for old leases to
 * expire. The directory is locked before the wait, so that no other process bootstraps a cluster in
 * it. */
[[nodiscard]] static int restore(uv_loop_t *loop,
                                 const struct node_config *config,
                                 struct recovered *r,
                                 const struct node_restore_options *opt,
                                 struct bytes conf,
                                 char **ret_message)
{
    const struct store_loaded *loaded;
    struct store *s;
    int rv = restore_open_store(loop, config->data, &s, &loaded, ret_message);
    if (rv < 0)
        return rv;
    if (!loaded->fresh) {
        *ret_message = xasprintf("%s already belongs to a cluster, as node %" PRIu64
                                 ": move the directory away, or specify a new one",
                                 config->data, loaded->node_id);
        rv = -EEXIST;
    } else if ((rv = merge(loop, config, r, opt, ret_message)) == 0) {
        wait_for_clients(r, opt);
        uint64_t incarnation = loaded->incarnation;
        rv = bootstrap(config, s, r, conf, ret_message);
        if (rv == 0 && r->history != nullptr)
            history_inherit(r->history, config->data, incarnation, r->history_index,
                            r->skip_ms > 0 ? lock_counts(r->source.table).stamp_ns : 0);
    }
    store_loaded_free(s);
    store_close(s);
    return rv;
}

static void close_loop(uv_loop_t *loop)
{
    (void)uv_run(loop, UV_RUN_DEFAULT); /* Finish closing the handles of the stores. */
    (void)uv_loop_close(loop);          /* All handles are closed. */
}

int node_restore(const struct node_config *config,
                 const struct node_restore_options *opt,
                 char **ret_message)
{
    struct recovered r = {.ttl_ms = NODE_RESTORE_WAIT_MS_MIN};
    struct restore_source copy = {};
    struct bytes conf = {0};
    struct stat st;
    uv_loop_t loop;
    int rv = uv_loop_init(&loop);
    if (rv < 0)
        return rv;
    rv = node_first_members(config, &conf, ret_message);
    if (rv == 0)
        rv = restore_source_read(&loop, opt->source, &r.source, ret_message);
    if (rv == 0 && config->n_members > 1)
        rv = restore_source_read(&loop, opt->source, &copy, ret_message);
    if (rv == 0) {
        r.merged = config->n_members > 1 ? copy.table : r.source.table;
        bool is_directory = stat(opt->source, &st) == 0 && S_ISDIR(st.st_mode);
        r.knows_leases = is_directory && !is_reverted(opt->source);
        r.history = is_directory ? xstrdup(opt->source) : nullptr;
        r.history_index = r.source.index;
        r.skip_ms = is_directory ? 0 : 1;
        r.gap = opt->take_over ? REPLICA_ERA_GAP : INDEX_GAP;
        r.index = r.source.index + r.gap;
        r.newest = r.source.index;
        (void)lock_export(r.source.table, visit_ttl, &r.ttl_ms); /* visit_ttl() cannot fail. */
        rv = restore(&loop, config, &r, opt, conf, ret_message);
    }
    restore_source_deinit(&copy);
    restore_source_deinit(&r.source);
    free(r.history);
    free((void *)(uintptr_t)conf.data);
    close_loop(&loop);
    return rv;
}

static json_t *members_of(const struct restore_source *source)
{
    struct raft_configuration c;
    json_t *members = json_array();
    if (codec_configuration_decode(buf_bytes(&source->members), &c) != 0)
        return members;
    for (unsigned i = 0; i < c.n; i++)
        (void)json_array_append_new(members,
                                    json_pack("{s:I, s:s}", "id", (json_int_t)c.servers[i].id,
                                              "client", node_client_address(c.servers[i].address)));
    raft_configuration_close(&c);
    return members;
}

/* The summary often reaches a terminal or a job's log, which must not show a password's digest. */
static void hide_digests(json_t *records)
{
    for (size_t i = 0; i < json_array_size(records); i++) {
        json_t *row = json_array_get(records, i);
        if (login_user_of(node_request_field(row, "name")) != NULL &&
            node_request_field(row, "key")[0] != '\0')
            json_set(row, "key", json_string(LOGIN_DIGEST_HIDDEN));
    }
}

int node_inspect(const char *path, const char *policy, bool shows_digests, char **ret_message)
{
    struct restore_source s;
    uv_loop_t loop;
    int rv = uv_loop_init(&loop);
    if (rv < 0)
        return rv;
    rv = restore_source_peek(&loop, path, "/tmp", &s, ret_message);
    if (rv == 0) {
        json_t *o = json_pack("{s:I, s:i, s:o, s:o, s:o}", "index", (json_int_t)s.index, "level",
                              (int)lock_level(s.table), "members", members_of(&s), "administrators",
                              restore_trust_administrators(s.table, policy), "identities",
                              restore_trust_records(s.table, REGISTRY_RECORDED));
        if (!shows_digests)
            hide_digests(json_object_get(o, "identities"));
        if (json_dumpf(o, stdout, 0) < 0 || putchar('\n') == EOF || fflush(stdout) != 0)
            rv = -EIO;
        json_decref(o);
    }
    restore_source_deinit(&s);
    close_loop(&loop);
    return rv;
}
