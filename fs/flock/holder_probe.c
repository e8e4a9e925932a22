/* What is said to the cluster when it asks whether a lock is still in use: see
 * raftstore/listener/holder_probe.h. */
#include "fs/flock/request_internal.h"

#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"

#define ANSWER_MS 200u /* Later nobody waits for it. */

static void on_told(void *arg, const struct client_result *result)
{
    (void)arg;
    (void)result; /* Who asked goes on without an answer, too. */
}

void locking_on_inquiry(struct fs *fs, const Hf__Event *event)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = event->path;
    if (fs->closed || fs->take_requests == NULL)
        return;
    fs->take_requests(fs->take_arg); /* RELEASE is there before close(2) returns. */
    /* A locker need not hold anything: a release must not meet its next request. */
    command.op =
        locker_with_text(fs, pack_bytes(event->owner)) != NULL ? WIRE_OP_RENEW : WIRE_OP_RELEASE;
    command.paths = &path;
    command.n_paths = 1;
    command.owner = event->owner;
    command.kind = event->kind;
    (void)client_upkeep(fs->client, &command, ANSWER_MS, on_told, NULL, NULL); /* As above. */
}
