/* Tracks the replica's writes from their submission to the store until they are durable. */
#include "raftstore/replica/replica_impl.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define PENDING_NS (2 * NS_PER_S)  /* A shorter wait for one write is a hiccup. */
#define RECENT_NS  (15 * NS_PER_S) /* Older syncs say nothing about the disk. */

void write_persist(struct replica *r,
                   struct replica_write *w,
                   uint64_t report_index,
                   struct log_chunk *chunk)
{
    ARRAY_RESERVE(r->writes.list, r->writes.n, r->writes.n_alloc);
    w->ticket = ++r->writes.ticket;
    if (w->set_vote)
        r->writes.ticket_vote = w->ticket;
    r->writes.list[r->writes.n++] = (struct pending_write){
        .ticket = w->ticket,
        .report_index = report_index,
        .issued_ns = r->now_ns,
        .chunk = chunk != NULL ? log_chunk_ref(chunk) : NULL,
    };
    r->io->persist(r->io_arg, w);
}

void write_cap(struct replica *r, uint64_t index)
{
    for (size_t i = 0; i < r->writes.n; i++) {
        if (r->writes.list[i].report_index > index)
            r->writes.list[i].report_index = index;
    }
}

static void note_sync(struct replica *r, uint64_t ticket)
{
    struct replica_writes *w = &r->writes;
    uint64_t began_ns = w->list[0].issued_ns > w->synced_ns ? w->list[0].issued_ns : w->synced_ns;
    memmove(w->took_ns + 1, w->took_ns, sizeof w->took_ns - sizeof w->took_ns[0]);
    w->took_ns[0] = r->now_ns - began_ns;
    w->synced_ns = r->now_ns;
    if (w->ticket_durable < w->ticket_vote && w->ticket_vote <= ticket)
        w->vote_stored_ns = r->now_ns;
}

uint64_t write_duration_ms(const struct replica *r)
{
    const struct replica_writes *w = &r->writes;
    uint64_t pending_ns = w->n > 0 ? r->now_ns - w->list[0].issued_ns : 0;
    uint64_t ns = r->now_ns - w->synced_ns < RECENT_NS ? UINT64_MAX : 0;
    for (size_t i = 0; i < sizeof w->took_ns / sizeof w->took_ns[0]; i++)
        ns = w->took_ns[i] < ns ? w->took_ns[i] : ns;
    return (pending_ns >= PENDING_NS && pending_ns > ns ? pending_ns : ns) / NS_PER_MS;
}

const struct pending_write *write_oldest_committed(struct replica *r)
{
    struct pending_write *list = r->writes.list;
    for (size_t i = r->writes.n; i-- > 0 && list[i].committed_ns == 0;) {
        if (list[i].report_index != 0 && list[i].report_index <= r->commit)
            list[i].committed_ns = r->now_ns;
    }
    for (size_t i = 0; i < r->writes.n; i++) {
        if (list[i].committed_ns != 0)
            return &list[i];
    }
    return NULL;
}

uint64_t write_complete(struct replica *r, uint64_t ticket)
{
    uint64_t report = 0;
    size_t i = 0;
    if (r->writes.n > 0 && r->writes.list[0].ticket <= ticket)
        note_sync(r, ticket);
    for (; i < r->writes.n && r->writes.list[i].ticket <= ticket; i++) {
        if (r->writes.list[i].report_index > report)
            report = r->writes.list[i].report_index;
        log_chunk_unref(r->writes.list[i].chunk);
    }
    if (i > 0)
        memmove(r->writes.list, r->writes.list + i, (r->writes.n - i) * sizeof *r->writes.list);
    r->writes.n -= i;
    if (ticket > r->writes.ticket_durable)
        r->writes.ticket_durable = ticket;
    return report;
}

void write_free(struct replica *r)
{
    for (size_t i = 0; i < r->writes.n; i++)
        log_chunk_unref(r->writes.list[i].chunk);
    free(r->writes.list);
}
