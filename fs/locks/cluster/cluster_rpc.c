#include "fs/locks/cluster/cluster_rpc.h"

#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/cluster/quota_log.h"
#include "fs/locks/fence/fence.h"
#include "fs/state/fuse/fuse_request.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/fence_list.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/session_retry.h"
#include "raftstore/wire/pack.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

/* How long an interrupted request for a lease waits for its result.  A later grant is released, but
 * until then the caller's retry finds the name taken. */
#define ACQUIRE_INTERRUPT_MS 1000u

struct cluster_command {
    struct fs *fs;
    struct fuse_request *request; /* NULL for a command in the background. */
    uint32_t op;
    bool grants_lease;      /* The command can be undone, by releasing that lease. */
    struct buf packed;      /* The serialized command, for retries. */
    uint64_t until_mono_ns; /* Deadline; UINT64_MAX: none. */
    unsigned n_tries;
    bool canceled;
    uint64_t handle; /* For client_cancel(). */
    client_result_cb cb;
    void *arg;
};

int cluster_send(struct fs *fs,
                 const Hf__Command *command,
                 struct send_options options,
                 client_result_cb cb,
                 void *arg,
                 uint64_t *ret_handle)
{
    if (options.is_lock && (fs->failed || fs->closed))
        return -EIO;
    struct pending_command *old = options.is_lock ? pending_commands_find_lock(fs, command) : NULL;
    if (old != NULL && pending_commands_claim(fs, old, options.timeout_ms, cb, arg) == 0) {
        if (ret_handle != NULL)
            *ret_handle = old->handle;
        return 0;
    }
    if (options.is_upkeep)
        return client_upkeep(fs->client, command, options.timeout_ms, cb, arg, ret_handle);
    return client_command_for_call(fs->client, options.call_id, command, options.timeout_ms, cb,
                                   arg, ret_handle);
}

static void on_result(void *arg, const struct client_result *r);

static uint64_t remaining_ms(const struct cluster_command *c)
{
    if (c->until_mono_ns == UINT64_MAX)
        return CLIENT_NO_TIMEOUT;
    uint64_t now = clock_mono_ns(clock_system());
    return now < c->until_mono_ns ? (c->until_mono_ns - now) / NS_PER_MS + 1 : 1;
}

/* Return true if the command must fail once its caller has lost a lock.  Unlike the command table's
 * `is_change`, this includes commands that can be undone, such as the link of a lease. */
static bool needs_fence(uint32_t op)
{
    return op != LOCK_OP_ACQUIRE && op != LOCK_OP_RENEW && op != LOCK_OP_RELEASE;
}

static int send_command(struct cluster_command *c, const Hf__Command *command)
{
    Hf__Command fenced = *command;
    struct fence_list list = {0};
    if (needs_fence(c->op) && c->request != NULL) {
        int status = fence_change(c->request, &fenced, &list);
        if (status != 0) /* The previous daemon may have run a replayed request. */
            return c->request->unique <= c->fs->fuse.replayed_unique ? -ETIMEDOUT : status;
    }
    c->n_tries++;
    struct send_options options = {.timeout_ms = remaining_ms(c),
                                   .call_id = c->request != NULL ? c->request->unique : 0};
    return cluster_send(c->fs, &fenced, options, on_result, c, &c->handle);
}

/* Release the lease that an acquire with an unknown outcome may have got.  Its owner is unique. */
static void release_by_owner(struct fs *fs, const Hf__Command *acquire)
{
    Hf__Command command = HF__COMMAND__INIT;
    command.op = LOCK_OP_RELEASE;
    command.paths = acquire->paths;
    command.n_paths = 1;
    command.parent_id = acquire->parent_id;
    command.owner = acquire->owner;
    /* After a failure, the lease expires at its deadline. */
    (void)cluster_command(fs, &command, CLIENT_NO_TIMEOUT, NULL, NULL);
}

/* Handle the end of a command's session.
 * Return: 0 if the command was sent again; otherwise the status with which it fails. */
static int on_session_ended(struct cluster_command *c, const struct client_result *r)
{
    /* A second renewal or release is harmless.  But if the response to a release may have been lost
     * until the session expired, a second one would tell its caller that the lease was lost. */
    bool is_repeatable = c->op == LOCK_OP_RENEW ||
                         (c->op == LOCK_OP_RELEASE && (c->request == NULL || r->ended_early));
    Hf__Command *command = hf__command__unpack(NULL, c->packed.size, c->packed.data);
    int status = -EAGAIN;
    assert(command != NULL); /* This module packed it. */
    if ((!r->may_have_run || is_repeatable) && !c->canceled &&
        client_should_retry(r->result->code, c->n_tries))
        status = send_command(c, command);
    if (status != 0 && r->may_have_run)
        status = -ETIMEDOUT;
    if (status == -ETIMEDOUT && c->op == LOCK_OP_ACQUIRE)
        release_by_owner(c->fs, command);
    hf__command__free_unpacked(command, NULL);
    return status;
}

static void on_result(void *arg, const struct client_result *r)
{
    struct cluster_command *c = arg;
    struct client_result result = *r;
    if (r->status == 0 && client_is_session_loss(r->result->code)) {
        result.status = on_session_ended(c, r);
        result.result = NULL;
        if (result.status == 0)
            return;
    } else if (r->status != 0 && r->may_have_run) {
        result.status = -ETIMEDOUT;
    }
    if (c->request != NULL) {
        c->request->command = NULL;
        c->request->try_cancel = NULL;
        if (result.status != 0 || r->result->code != LOCK_OK)
            fuse_request_uncommit(c->request, FUSE_REQUEST_INTERRUPT_GRACE_MS);
    }
    quota_log(c->fs, &result);
    client_result_cb cb = c->cb;
    void *cb_arg = c->arg;
    buf_deinit(&c->packed);
    free(c);
    if (cb != NULL)
        cb(cb_arg, &result);
}

/* Send the first attempt.  Return: 0, or a positive errno after freeing `c`. */
static int start(struct cluster_command *c, const Hf__Command *command)
{
    c->op = command->op;
    c->grants_lease =
        c->op == LOCK_OP_ACQUIRE || (c->op == LOCK_OP_LINK && (command->flags & LOCK_F_FILE) == 0);
    pack_add(&c->packed, &command->base);
    int r = c->fs->failed ? -EIO : send_command(c, command);
    if (r < 0) {
        buf_deinit(&c->packed);
        free(c);
    }
    return errno_of_status(r);
}

static void try_cancel(struct fuse_request *request)
{
    struct cluster_command *c = request->command;
    if (c->op == LOCK_OP_RELEASE)
        return; /* The mount has already given up the lock. */
    c->canceled = true;
    client_cancel(c->fs->client, c->handle);
    if (c->grants_lease)
        fuse_request_uncommit(request, ACQUIRE_INTERRUPT_MS);
}

int cluster_request(struct fuse_request *request,
                    const Hf__Command *command,
                    client_result_cb cb,
                    void *arg)
{
    struct fs *fs = request->fs;
    if (!fuse_request_waiting(request))
        return EINTR;
    if (request->walk == WALK_TIMED_OUT)
        return ETIMEDOUT;
    struct cluster_command *c = xmalloc(sizeof *c);
    *c = (struct cluster_command){.fs = fs,
                                  .request = request,
                                  .until_mono_ns = request->until_mono_ns,
                                  .cb = cb,
                                  .arg = arg};
    int error = start(c, command);
    if (error == 0) {
        request->command = c;
        if (!request->is_committed) /* Otherwise the call has already had an effect. */
            fuse_request_commit(request, try_cancel);
    }
    return error;
}

int cluster_command(
    struct fs *fs, const Hf__Command *command, uint64_t timeout_ms, client_result_cb cb, void *arg)
{
    struct cluster_command *c = xmalloc(sizeof *c);
    *c = (struct cluster_command){.fs = fs, .until_mono_ns = UINT64_MAX, .cb = cb, .arg = arg};
    if (timeout_ms != CLIENT_NO_TIMEOUT)
        c->until_mono_ns = clock_mono_ns(clock_system()) + timeout_ms * NS_PER_MS;
    return start(c, command);
}

struct release {
    struct fs *fs;
    char *path;
    uint64_t token;
};

static void on_released(void *arg, const struct client_result *r)
{
    struct release *release = arg;
    struct lease *h = leases_find(&release->fs->leases, release->token);
    bool gone = r->status == 0 && (r->result->code == LOCK_OK || r->result->code == LOCK_NOT_HELD ||
                                   r->result->code == LOCK_NOT_OWNER);
    if (!gone)
        LOG_WARN("the cluster did not confirm the release of a lock",
                 "path=%s token=%" PRIu64 " status=%d code=%s", log_quote(bytes_str(release->path)),
                 release->token, r->status,
                 r->result != NULL ? lock_code_name(r->result->code) : "none");
    if (gone && r->result->code != LOCK_OK)
        lease_effect_add_late_release(&release->fs->leases, release->path, release->token);
    if (h != NULL)
        lease_end(h, loss_cause(LOSS_NONE));
    free(release->path);
    free(release);
}

static void release_hold(struct fs *fs, const char *path, uint64_t token, uint32_t flags)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData target = pack_binary(bytes_str(path));
    struct lease *h = leases_find(&fs->leases, token);
    struct release *release = xcalloc(1, sizeof *release);
    release->fs = fs;
    release->path = xstrdup(path);
    release->token = token;
    command.op = LOCK_OP_RELEASE;
    command.paths = &target;
    command.n_paths = 1;
    command.token = token;
    /* Find the hold by its token, because a rename in flight may change its path. */
    command.flags = flags | LOCK_F_ANYWHERE;
    if (h != NULL && h->deadline != NULL)
        client_lease_keep(h->deadline, false);
    int error = cluster_command(fs, &command, CLIENT_NO_TIMEOUT, on_released, release);
    if (error != 0) {
        LOG_WARN("cannot send the release of a lease; it stays held until it expires",
                 "path=%s error=%d", log_quote(bytes_str(path)), error);
        free(release->path);
        free(release);
        return; /* The lease expires at its deadline. */
    }
    if (h != NULL) {
        leases_releasing(h, false);
        leases_for_request(h, false);
    }
}

void cluster_release(struct fs *fs, const char *path, uint64_t token)
{
    release_hold(fs, path, token, 0);
}

void cluster_leave(struct fs *fs, const char *path, uint64_t token)
{
    release_hold(fs, path, token, LOCK_F_LEAVE);
}

void cluster_query(struct fuse_request *r, const Hf__Query *query, client_reply_cb cb)
{
    uint64_t timeout_ms = fuse_request_timeout_ms(r);
    int status =
        r->fs->failed ? -EIO : client_query(r->fs->client, query, timeout_ms, false, cb, r);
    if (status != 0)
        cb(r, &(struct client_reply){.status = status});
}

void cluster_show(struct fuse_request *r, struct target t, enum show_detail d, client_reply_cb cb)
{
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    target_query(&t, &query);
    query.brief = d != SHOW_WAITERS;
    query.with_text = d == SHOW_TEXT;
    if (r->walk == WALK_TIMED_OUT && !r->fs->failed)
        cb(r, &(struct client_reply){.status = -ETIMEDOUT});
    else
        cluster_query(r, &query, cb);
}

bool cluster_event_is_of_file(const Hf__Event *e)
{
    return e->type == LOCK_EFFECT_FILE || e->type == LOCK_EFFECT_REMOVED;
}

bool cluster_did_to_file(const struct fs *fs, const Hf__Event *e)
{
    return cluster_event_is_of_file(e) && e->session_id != 0 &&
           e->session_id == client_info(fs->client).session_id;
}

const Hf__Node *cluster_shown_node(const struct client_reply *reply, int *ret_error)
{
    *ret_error = errno_of_status(reply->status);
    if (*ret_error != 0)
        return NULL;
    if (reply->query == NULL || reply->query->n_nodes == 0) {
        *ret_error = EIO;
        return NULL;
    }
    return reply->query->nodes[0];
}

void cluster_command_set_names(struct fs *fs,
                               Hf__Command *command,
                               uint32_t uid,
                               struct process_id process)
{
    command->user = pack_binary(bytes_str(user_names_get(fs->user_names, uid)));
    command->program = pack_binary(bytes_str(process_name(fs->processes, process)));
}
