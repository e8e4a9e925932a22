#include "fs/locks/cluster/quota_log.h"

#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/quota.h"

void quota_log(struct fs *fs, const struct client_result *r)
{
    char message[QUOTA_MESSAGE_BYTES];
    if (r->status != 0 || r->result->code != LOCK_LIMIT ||
        (r->result->exceeded_limit == 0 && r->result->exceeded_user.len == 0))
        return;
    uint64_t now_ns = clock_mono_ns(clock_system());
    if (now_ns < fs->quota_log_due_ns)
        return;
    fs->quota_log_due_ns = now_ns + NS_PER_S;
    quota_message(r->result, message);
    LOG_WARN("request refused by a quota", "why=%s", log_quote(bytes_str(message)));
}
