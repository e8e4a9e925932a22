/* Converts the trace of an open file to and from the saved record of its handle. */
#ifndef HOLDFAST_FS_HOST_JOB_SAVED_TRACE_H
#define HOLDFAST_FS_HOST_JOB_SAVED_TRACE_H

#include "fs/host/job/open_trace.h"

#include "saved.pb-c.h"

/* `t` may be NULL. */
static inline void saved_trace_fill(Saved__Handle *m, const struct open_trace *t)
{
    if (t == NULL)
        return;
    m->trace_node = t->node;
    m->opener = t->opener;
    m->opened_ticks = t->opened.ticks;
    m->opened_last_pid = t->opened.last_pid;
    m->closers = t->closers.ids;
    m->n_closers = t->closers.n;
    m->is_in_use = t->is_in_use;
}

static inline void
saved_trace_restore(struct open_traces *all, const Saved__Handle *m, const struct id_list *heirs)
{
    struct open_trace t = {.handle = m->number,
                           .ino = m->opened_ino,
                           .node = m->trace_node,
                           .opener = m->opener,
                           .opened = {.ticks = m->opened_ticks, .last_pid = m->opened_last_pid},
                           .heirs = heirs,
                           .closers = {.ids = m->closers, .n = m->n_closers},
                           .is_in_use = m->is_in_use};
    if (t.node != 0)
        open_trace_add(all, &t);
}

#endif
