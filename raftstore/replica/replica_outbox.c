#include "raftstore/replica/replica_impl.h"

#include <stdlib.h>
#include <string.h>

/* Holds outgoing frames, in order, while a write of the term or vote is in flight. A message may
 * carry a term or vote only once it is durable (Raft, section 5.1). */
void outbox_send(struct replica *r, uint64_t to, const Hf__PeerFrame *frame)
{
    if (r->writes.ticket_vote <= r->writes.ticket_durable || !replica_rule(r, RULE_VOTE_FIRST)) {
        r->io->send(r->io_arg, to, frame);
        return;
    }
    if (r->outbox.n == REPLICA_OUTBOX_MAX)
        return; /* Raft tolerates loss; requests are retried. */
    ARRAY_RESERVE(r->outbox.frames, r->outbox.n, r->outbox.n_alloc);
    struct outbox_frame *f = &r->outbox.frames[r->outbox.n++];
    *f = (struct outbox_frame){.ticket = r->writes.ticket_vote, .to = to};
    pack_add(&f->packed, &frame->base);
}

void outbox_release(struct replica *r)
{
    size_t i = 0;
    for (; i < r->outbox.n && r->outbox.frames[i].ticket <= r->writes.ticket_durable; i++) {
        struct outbox_frame *f = &r->outbox.frames[i];
        arena_reset(&r->arena);
        ProtobufCMessage *m =
            pack_parse(&r->arena, &hf__peer_frame__descriptor, buf_bytes(&f->packed));
        if (m != NULL)
            r->io->send(r->io_arg, f->to, (const Hf__PeerFrame *)m);
        buf_deinit(&f->packed);
    }
    if (i == 0)
        return;
    memmove(r->outbox.frames, r->outbox.frames + i, (r->outbox.n - i) * sizeof *r->outbox.frames);
    r->outbox.n -= i;
}

void outbox_free(struct replica *r)
{
    for (size_t i = 0; i < r->outbox.n; i++)
        buf_deinit(&r->outbox.frames[i].packed);
    free(r->outbox.frames);
}
