/* Checks that each descriptor's state agrees with its inode, lock owners and requests. */
#include "tests/sim/mount/internal.h"

#include "fs/locks/flock/request_internal.h"

#define CHECK(condition) check(m, h, condition, #condition)

static void check(struct mount *m, const struct handle *h, bool holds, const char *condition)
{
    if (!holds)
        world_fail(m->site.world, "mount %u: a descriptor of %s in state %d violates: %s",
                   m->site.number, h->inode->path, h->referent.kind, condition);
}

static bool has_request(const struct handle *h)
{
    const struct lock_request *r;
    LIST_FOREACH(r, &h->fs->flock->lock_requests, in_fs) {
        if (r->handle == h && fuse_request_waiting(&r->request))
            return true;
    }
    return false;
}

static void check_handle(struct mount *m, const struct handle *h)
{
    const struct inode *i = h->inode;
    CHECK(i->n_open > 0 && h->referent.scope != SCOPE_FILE_BY_NAME);
    /* An open in a wait directory locks the name on every kind of mount. */
    CHECK(!h->fs->options->files || handle_is_wait(h) || h->referent.scope == SCOPE_FILE);
    CHECK(h->lease == NULL || i->kind == INODE_HOLD);
    switch (h->referent.kind) {
    case REFERENT_NEW_NAME:
    case REFERENT_STORING:
    case REFERENT_NAME:
        CHECK(i->kind == INODE_FREE && i->file_id == 0);
        CHECK(referent_is(h, REFERENT_NAME) || h->is_creator);
        CHECK(!referent_is(h, REFERENT_NEW_NAME) || !h->lost);
        break;
    case REFERENT_OWN_LEASE:
    case REFERENT_OTHER_LEASE:
        CHECK(inode_is_lease(i) && (h->lease != NULL) == referent_is(h, REFERENT_OWN_LEASE));
        break;
    case REFERENT_CONVERTING: /* A restarted daemon has the request only after its replay. */
        CHECK(h->lease != NULL && (h->fs->pending_commands != NULL || has_request(h)));
        break;
    case REFERENT_FILE:
        CHECK(i->file_id != 0 && !inode_is_lease(i));
        break;
    case REFERENT_UNLINKED:
        break;
    case REFERENT_RELEASED:
        CHECK(h->was_locked);
        break;
    }
}

static void check_owner(struct mount *m, const struct handle *h, const struct lock_owner *l)
{
    CHECK(h->was_locked && !h->closed && l->handle == TAILQ_FIRST(&l->links)->handle);
    CHECK(l->handle == h || l->ranges.n > 0 || l->lost);
    CHECK(l->replacement != REPLACEMENT_DONE || l->ranges.n > 0);
    CHECK(l->covered_by == NULL || strcmp(l->text, l->covered_by->text) == 0);
    if (l->kind != LOCK_OWNER_FLOCK) /* An fcntl owner can follow any of its descriptors. */
        return;
    CHECK(l->handle == h);
    CHECK(l->scope == SCOPE_FILE_OR_NAME || h->referent.scope == SCOPE_FILE ||
          l->covered_by != NULL);
    CHECK(!lock_owner_holds(l) || l->file->file_id == h->inode->file_id);
}

static void check_request(struct mount *m, const struct handle *h, const struct lock_request *r)
{
    CHECK((h->was_locked || r->want.mode == RANGE_NONE) && r->want.kind == r->lock_owner->kind);
    if (!fuse_request_waiting(&r->request))
        return;
    CHECK(!h->closed && (r->want.mode == RANGE_NONE || !referent_is(h, REFERENT_NEW_NAME)));
    CHECK(r->want.kind != LOCK_OWNER_FLOCK || lock_request_is_dropped(r) ||
          r->lock_owner->handle == h);
    CHECK(r->lease == NULL || r->lease != h->lease || h->lease->left);
}

void mount_check_descriptors(struct mount *m)
{
    const struct fs *fs = &m->daemon->fs;
    const struct handle *h;
    const struct lock_owner *l;
    const struct lock_request *r;
    flock_check_requests(fs);
    LIST_FOREACH(h, &fs->files->handles, link) {
        if (!h->closed)
            check_handle(m, h);
        FOREACH_LINKED_OWNER(l, h)
            check_owner(m, h, l);
    }
    LIST_FOREACH(r, &fs->flock->lock_requests, in_fs)
        check_request(m, r->handle, r);
}
