#include "fs/flock/stale_hold.h"

#include "fs/core/cluster_rpc.h"
#include "fs/core/target.h"
#include "fs/flock/lock_owner.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <inttypes.h>

static void on_released(void *arg, const struct client_result *result)
{
    (void)arg;
    (void)result; /* If the release fails, the hold lasts until the session closes or expires. */
}

static void release(struct fs *fs, const Hf__Node *node, const Hf__Hold *h)
{
    struct send_options options = {.timeout_ms = CLIENT_NO_TIMEOUT, .is_upkeep = true};
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = node->path;
    LOG_INFO("releasing a stale lock that no process holds", "path=%s token=%" PRIu64,
             log_quote(pack_bytes(node->path)), h->token);
    command.op = LOCK_OP_RELEASE;
    command.paths = &path;
    command.n_paths = 1;
    command.token = h->token;
    /* Find the hold by its token, because its file may have been renamed since the query. */
    command.flags = LOCK_F_ANYWHERE;
    (void)cluster_send(fs, &command, options, on_released, NULL, NULL);
}

void stale_holds_release(struct fs *fs, const Hf__QueryReply *reply)
{
    for (size_t i = 0; i < reply->n_nodes && !fs->closed; i++) {
        const Hf__Node *node = reply->nodes[i];
        const Hf__Hold *h = node->n_holds > 0 ? node->holds[0] : NULL;
        if (h != NULL && h->session_bound && owner_is_of(&fs->namer, pack_bytes(h->owner)) &&
            lock_owner_with_text(fs, pack_bytes(h->owner)) == NULL)
            release(fs, node, h);
    }
}
