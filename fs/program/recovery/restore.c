#include "fs/program/recovery/restore.h"

#include "fs/calls/wait/wait.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/file/dir_handle.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/request.h"
#include "fs/program/recovery/restore_leases.h"
#include "fs/program/recovery/restore_locks.h"
#include "fs/program/recovery/unclaimed_commands.h"
#include "fs/report/control/control.h"
#include "fs/report/loss/holder_leave.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/report/loss/stop_confirm.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/log.h"

void fs_save(struct fs *fs)
{
    loss_queue_drain(fs);
    if (fs->saved.records == NULL)
        return;
    mount_state_check(fs);
    saved_write(&fs->saved);
    if (fs->jobs.stopping.journal->n_saved != fs->jobs.stopping.position)
        fs->jobs.stopping.journal->n_saved = fs->jobs.stopping.position;
    if (!records_ok(fs->saved.records) && !fs->mount_state.forgotten) {
        fs->mount_state.forgotten = true;
        LOG_ERROR(
            "cannot save the mount's state: out of memory; the mount will end with its daemon, "
            "because a daemon cannot be restarted without that state",
            "%s", "");
    }
}

static int jobs_restore(struct fs *fs)
{
    stopping_restore(&fs->jobs.stopping, fs->saved.records);
    stop_confirm_restore(fs);
    return 0;
}

int fs_restore(struct fs *fs)
{
    /* Order matters: each step may reference objects that earlier steps restore, and
     * `.holdfast/events` must exist before lost locks are reported there. */
    static int (*const parts[])(struct fs *fs) = {
        mount_state_restore, request_progress_restore, jobs_restore,    control_restore,
        inodes_restore,      leases_restore,           handles_restore, dir_handles_restore,
        lockers_restore,     inotify_restore,          wait_restore,
    };
    int r = 0;
    for (size_t i = 0; r == 0 && i < sizeof parts / sizeof parts[0]; i++)
        r = parts[i](fs);
    if (r == 0)
        inodes_restored(fs);
    return r;
}

void fs_restored(struct fs *fs)
{
    poll_restored(fs);
    control_restored(fs);
    wait_restored(fs);
    inotify_restored(fs);
    subscriptions_restored(&fs->subscriptions);
    flock_resume_rollbacks(fs);
    lock_lost_by_reinstatement(fs, UINT64_MAX);
    unclaimed_commands_settle(fs);
    loss_queue_drain(fs);
    flock_resume_rollbacks(fs); /* Settling can add rollbacks. */
    fs_on_gap(fs);              /* Revalidate all locks, and notify the holders of lost ones. */
    holder_leave_after_checks(fs);
    stop_confirm_check(fs);
}
