/* After a certificate reload, close the connections whose peer is no longer trusted. */
#include "raftstore/stream/stream_internal.h"

#include "raftstore/base/log.h"

#include <errno.h>
#include <stdlib.h>

void stream_hub_refuse(struct stream_hub *hub,
                       const char *(*refusal)(void *arg, const struct stream *s),
                       void *arg)
{
    struct stream *s;
    char name[64];
    LIST_FOREACH(s, &hub->streams, hub_link) {
        const char *why = s->closing || s->ops == NULL || s->tls == NULL ? NULL : refusal(arg, s);
        if (why == NULL)
            continue;
        const struct identity *peer = tls_session_peer(s->tls);
        LOG_WARN("connection closed: the peer's certificate is no longer trusted",
                 "from=%s certificate=%s/%s why=%s", stream_peer_name(s, name, sizeof name),
                 identity_kind_name(peer->kind), peer->name, log_quote(bytes_str(why)));
        stream_end(s, -EACCES);
    }
}

/* @arg: points to the previous message, which this call replaces. */
static const char *verify_again(void *arg, const struct stream *s)
{
    char **why = arg;
    free(*why);
    *why = NULL;
    return tls_session_recheck(s->tls, s->hub->tls, why) == 0 ? NULL : *why;
}

void stream_hub_recheck(struct stream_hub *hub)
{
    char *why = NULL;
    stream_hub_refuse(hub, verify_again, (void *)&why);
    free(why);
}
