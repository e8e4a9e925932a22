/* Stops the job of a `holdfast run` that is connected through the mount. */
#include "fs/host/job/stopping.h"

#include <signal.h>
#include <stdlib.h>

bool stopping_terminate_run(struct stopping *s,
                            struct process_id run,
                            uint32_t uid,
                            struct stop_plan plan)
{
    if (run.pid == 0 || stopping_deadline_boot_ns(s) == 0 || journal_has_signaled(s->journal, run))
        return false;
    if (process_signal(run, uid, SIGTERM) != 0)
        return false;
    journal_receipt(s->journal, run, 0, plan.event_boot_ns)->until_boot_ns = STOP_NEVER;
    return true;
}

static void kill_children(uint32_t pid, uint32_t uid)
{
    struct id_list children = {0};
    (void)process_list_children(pid, SIZE_MAX, &children);
    for (size_t i = 0; i < children.n; i++)
        (void)process_signal(process_seen_now(children.ids[i]), uid, SIGKILL);
    free(children.ids);
}

/* `holdfast run` forwards SIGTERM, and must survive to release its locks and record the result.  Its
 * child is the parent of the command and of the job's orphans, so repeated calls kill the whole job. */
void stopping_kill_run_job(uint32_t pid, uint32_t uid)
{
    struct id_list children = {0};
    (void)process_list_children(pid, SIZE_MAX, &children);
    for (size_t i = 0; i < children.n; i++)
        kill_children(children.ids[i], uid);
    free(children.ids);
}
