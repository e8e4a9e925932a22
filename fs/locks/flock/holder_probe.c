/* Responds when the leader asks whether a flock or fcntl lock of this mount is still in use
 * (raftstore/listener/holder_probe.h). */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

/* Timeout for sending the response to a probe. The leader has stopped waiting by then. */
#define RESPONSE_TIMEOUT_MS 200u

/* The leader has a limited number of probes in flight, and each waits for a limited number of
 * requests. */
struct pending_probe {
    struct pending_probe *next;
    uint64_t goal; /* See fs.driver.take_requests. */
    uint32_t kind;
    char *path;
    char *owner;
};

static void on_response(void *arg, const struct client_result *result)
{
    (void)arg;
    (void)result; /* The leader proceeds even without a response. */
}

static void respond(struct fs *fs, const struct pending_probe *p)
{
    struct send_options options = {.timeout_ms = RESPONSE_TIMEOUT_MS, .is_upkeep = true};
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str(p->path));
    /* Respond with a renewal if the lock owner still exists, and with a release otherwise. Never
     * release for an existing owner, even an idle one: the release could hit the owner's next
     * lock. */
    command.op =
        lock_owner_with_text(fs, bytes_str(p->owner)) != NULL ? LOCK_OP_RENEW : LOCK_OP_RELEASE;
    command.paths = &path;
    command.n_paths = 1;
    command.owner = pack_binary(bytes_str(p->owner));
    command.kind = p->kind;
    /* Best effort: the leader proceeds even without a response. */
    (void)cluster_send(fs, &command, options, on_response, NULL, NULL);
}

static bool is_mounted(const struct fs *fs)
{
    return !fs->closed && fs->driver.take_requests != NULL;
}

static void complete(struct fs *fs, void *arg)
{
    struct pending_probe *p = arg;
    if (is_mounted(fs))
        respond(fs, p);
    free(p->path);
    free(p->owner);
    free(p);
}

/* Remove the probe at `*at`, and respond when the use of its lock is known.
 * Return: false if it must wait for a later turn. */
static bool finish(struct fs *fs, struct pending_probe **at)
{
    struct pending_probe *p = *at;
    if (is_mounted(fs) &&
        !fs->driver.take_requests(fs->driver.take_arg, &p->goal)) /* close(2) queues RELEASE. */
        return false;
    *at = p->next;
    if (!interrupted_grant_await(fs, bytes_str(p->owner), complete, p))
        complete(fs, p);
    return true;
}

void holder_probe_respond(struct fs *fs, const Hf__Event *event)
{
    struct pending_probe *p = xmalloc(sizeof *p);
    *p = (struct pending_probe){fs->flock->pending_probes, 0, event->kind, pack_text(event->path),
                                pack_text(event->owner)};
    fs->flock->pending_probes = p;
    (void)finish(fs, &fs->flock->pending_probes);
}

void holder_probe_resume(struct fs *fs)
{
    for (struct pending_probe **at = &fs->flock->pending_probes; *at != NULL;) {
        if (!finish(fs, at))
            at = &(*at)->next;
    }
}
