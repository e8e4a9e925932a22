/* Responds when the leader asks whether a flock or fcntl lock of this mount is still in use
 * (raftstore/listener/holder_probe.h). */
#include "fs/flock/request_internal.h"

#include "fs/core/cluster_rpc.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

/* Timeout for sending the response to a probe. The leader has stopped waiting by then. */
#define RESPONSE_TIMEOUT_MS 200u

static void on_response(void *arg, const struct client_result *result)
{
    (void)arg;
    (void)result; /* The leader proceeds even without a response. */
}

void holder_probe_respond(struct fs *fs, const Hf__Event *event)
{
    struct send_options options = {.timeout_ms = RESPONSE_TIMEOUT_MS, .is_upkeep = true};
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = event->path;
    if (fs->closed || fs->take_requests == NULL)
        return;
    fs->take_requests(fs->take_arg); /* RELEASE is queued before close(2) returns. */
    /* Respond with a renewal if the lock owner still exists, and with a release otherwise. Never
     * release for an existing owner, even an idle one: the release could hit the owner's next
     * lock. */
    command.op = lock_owner_with_text(fs, pack_bytes(event->owner)) != NULL ? LOCK_OP_RENEW
                                                                            : LOCK_OP_RELEASE;
    command.paths = &path;
    command.n_paths = 1;
    command.owner = event->owner;
    command.kind = event->kind;
    /* Best effort: the leader proceeds even without a response. */
    (void)cluster_send(fs, &command, options, on_response, NULL, NULL);
}
