/* Decides which ancestor of a process may act on its locks or inherit them.  Declared in process.h;
 * this file makes no system calls itself. */
#include "fs/host/sys/process.h"

bool lineage_contains(const struct lineage *l, struct process_id id)
{
    for (unsigned i = 0; i < l->n; i++)
        if (process_equal(l->ids[i], id))
            return true;
    return false;
}

/* A provisional ID may belong to a later process with the same pid, so it authorizes nothing. */
static bool lineage_proves(const struct lineage *l, struct process_id id)
{
    for (unsigned i = 0; i < l->n; i++)
        if (process_equal(l->ids[i], id) &&
            (!process_is_provisional(l->ids[i]) || l->ids[i].start == id.start))
            return true;
    return false;
}

bool successors_authorize(struct process_table *t,
                          const struct process_id *successors,
                          unsigned n_successors,
                          const struct lineage *caller)
{
    for (unsigned i = 0; i < n_successors; i++) {
        /* An ancestor of the caller is alive, or the caller would have been reparented. */
        if (lineage_proves(caller, successors[i]))
            return true;
        if (process_alive(t, successors[i]))
            return false;
    }
    return false;
}

struct process_id
successors_first_alive(struct process_table *t, const struct process_id *successors, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (process_alive(t, successors[i]))
            return successors[i];
    return (struct process_id){0, 0};
}

bool process_inherits(struct process_job successor, struct process_job ended, enum process_end end)
{
    if (end == PROCESS_KILLED)
        return false;
    /* A group or session that began outside the PID namespace has the ID 0.  A process cannot join
     * such a group, so it has got it from its ancestors. */
    return successor.group == ended.group ||
           (end == PROCESS_ENDED_WELL && successor.session == ended.session);
}
