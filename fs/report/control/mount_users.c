#include "fs/report/control/mount_users.h"

#include "fs/report/control/control_internal.h"
#include "fs/state/fuse/user_calls.h"

#define SAMPLED_MAX 65536u /* Only the newest open files are counted, to bound the pause. */
/* A reader of .holdfast/events that is this far behind counts as stalled. */
#define STALLED_BYTES 65536u

static bool is_stalled_reader(const struct control *control, uint64_t fh)
{
    const struct control_handle *h;
    HASH_FIND(hh, control->handles, &fh, sizeof fh, h);
    return h != NULL && h->file == CONTROL_EVENTS &&
           h->reader.next + h->reader.shift + STALLED_BYTES < control->events.log.end;
}

void mount_users_sample(void *arg)
{
    struct fs *fs = arg;
    if (fs->fuse.user_calls == NULL)
        return;
    const UT_hash_table *table = fs->fuse.user_calls->hh.tbl;
    const struct user_call *c = ELMT_FROM_HH(table, table->tail);
    for (unsigned i = 0; c != NULL && i < SAMPLED_MAX; c = c->hh.prev, i++) {
        if (c->opens)
            user_counts_add_uid(&fs->user_counts, fs->namer.host, c->uid, USER_OPEN);
        if (is_stalled_reader(fs->control, c->unique))
            user_counts_add_uid(&fs->user_counts, fs->namer.host, c->uid, USER_STALLED);
    }
}
