/* Tests the result of a lock call whose grant a dead daemon has saved but not sent. */
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/request.h"
#include "fs/program/recovery/reply_replay.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdlib.h>

static bool is_session_live;

bool client_session_live(const struct client *c)
{
    (void)c;
    return is_session_live;
}

bool lease_check(struct lease *h)
{
    return h->state == LEASE_LIVE;
}

struct lock_owner *lock_file_first(const struct lock_file *f)
{
    return LIST_FIRST(&f->lock_owners);
}

/* The tests save no grant of a lease and undo no reply, so they never reach these functions. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* clang-format off */
struct lease *leases_find(const struct lease_table *t, uint64_t token) { abort(); }
bool lock_owner_check(struct lock_owner *l) { abort(); }
struct handle *handle_find(const struct fs *fs, uint64_t number) { abort(); }
void flock_drop_handle(struct handle *h) { abort(); }
uint64_t inode_hold_number(uint64_t token) { abort(); }
void inode_forget(struct inode_table *t, uint64_t number, uint64_t n_lookups) { abort(); }
/* clang-format on */

/* Return the error for a saved grant to lock owner 1, on a mount whose only lock owner is `l`. */
static int error_with(struct lock_owner l, bool has_session)
{
    static struct flock_state flock;
    static struct fs fs = {.flock = &flock};
    struct lock_file file = {0};
    LIST_INSERT_HEAD(&file.lock_owners, &l, in_file);
    fs.flock->lock_files = &file;
    is_session_live = has_session;
    int error = reply_replay_error(&fs, &(struct reply_grant){.lock_owner = 1});
    fs.flock->lock_files = NULL;
    return error;
}

TEST(lock_that_is_still_held_is_granted)
{
    struct lease lease = {.state = LEASE_LIVE};
    assert_int_equal(error_with((struct lock_owner){.number = 1}, true), 0);
    assert_int_equal(error_with((struct lock_owner){.number = 1, .adopted = &lease}, false), 0);
}

TEST(lock_that_was_lost_before_its_reply_times_out)
{
    struct lease lease = {.state = LEASE_ENDED};
    assert_int_equal(error_with((struct lock_owner){.number = 1, .adopted = &lease}, true),
                     ETIMEDOUT);
    assert_int_equal(error_with((struct lock_owner){.number = 1, .lost = true}, true), ETIMEDOUT);
    assert_int_equal(error_with((struct lock_owner){.number = 1}, false), ETIMEDOUT);
    assert_int_equal(error_with((struct lock_owner){.number = 2}, true), ETIMEDOUT);
}

TEST(lost_grant_of_a_try_lock_on_a_files_mount_is_busy)
{
    struct handle h = {.has_tried_flock = true};
    assert_int_equal(error_with((struct lock_owner){.number = 1, .handle = &h}, false),
                     EWOULDBLOCK);
}
