#include "fs/locks/flock/lock_move.h"

#include "fs/locks/flock/request_state.h"

#include <string.h>

#define UNSURE_BYTES_MAX 16384u /* The list of owners must fit into a command. */

bool lock_file_may_move(const struct lock_file *f)
{
    const struct lock_request *r;
    if (f == NULL || f->file_id != 0)
        return true;
    FOREACH_OWNER(l, f) {
        /* A holder's request by name could arrive after the rename, and lock a second file. */
        TAILQ_FOREACH(r, &l->requests, link) {
            /* A grant that is being checked is checked again, like one that arrives meanwhile. */
            bool has_grant = r->is_granted && r->doubted_token == 0;
            if (lock_owner_holds(l) || has_grant)
                return false;
        }
    }
    return true;
}

void lock_file_begin_move(struct lock_file *f)
{
    struct lock_request *r;
    f->is_moving = true;
    FOREACH_OWNER(l, f) {
        TAILQ_FOREACH(r, &l->requests, link)
            r->is_doubted = true;
    }
}

/* Return true if the mount is certain that a rename has taken the owner's file away from `name`,
 * where the last lookup found `file`. */
static bool
was_renamed_from(const struct lock_owner *l, const struct target *name, const struct inode *file)
{
    const struct inode *i = l->handle->inode;
    /* A lookup that is newer than the lock shows whether the lock is still at the name. */
    bool is_absent = l->place == PLACE_UNKNOWN && file->is_looked_up && file->former_file_id == 0;
    return (is_absent || !i->had_links) && !target_same_name(target_of_inode(i), *name);
}

bool lock_owners_stay_at(const struct fs *fs,
                         const struct target *name,
                         const struct inode *file,
                         struct buf *unsure)
{
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        bool is_other = f->file_id != 0 && f->file_id != file->file_id;
        FOREACH_OWNER(l, f) {
            bool stays = is_other && l->place != PLACE_MOVED && l->scope != SCOPE_FILE;
            if (!stays || (!lock_owner_holds(l) && TAILQ_EMPTY(&l->requests)) ||
                !target_same_name(lock_owner_target(l), *name))
                continue;
            if (unsure != NULL && unsure->size <= UNSURE_BYTES_MAX)
                buf_add(unsure, l->text, strlen(l->text) + 1);
            else if (!was_renamed_from(l, name, file))
                return true;
        }
    }
    return false;
}
