/* Tracks the replica's writes from their submission to the store until they are durable. */
#include "raftstore/replica/replica_impl.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void write_persist(struct replica *r,
                   struct replica_write *w,
                   uint64_t report_index,
                   struct log_chunk *chunk)
{
    if (r->writes.n == r->writes.n_alloc) {
        r->writes.n_alloc = r->writes.n_alloc == 0 ? 16 : r->writes.n_alloc * 2;
        r->writes.list = xrealloc(r->writes.list, r->writes.n_alloc * sizeof *r->writes.list);
    }
    w->ticket = ++r->writes.ticket;
    if (w->set_vote)
        r->writes.ticket_vote = w->ticket;
    r->writes.list[r->writes.n++] = (struct pending_write){
        .ticket = w->ticket,
        .report_index = report_index,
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

uint64_t write_complete(struct replica *r, uint64_t ticket)
{
    uint64_t report = 0;
    size_t i = 0;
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
