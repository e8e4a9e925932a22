#include "fs/locks/file/handle.h"

#define TO(state) REFERENT_##state
/* The descriptor takes the state of its inode: see kind_of_inode(). */
#define REFERENT_INODE (REFERENT_RELEASED + 1)

/* tests/lint/referents compares this table with the one in docs/internals/mount.md. */
/* clang-format off */
static const unsigned transitions[][ON_NARROW + 1] = {
    [REFERENT_NAME]        = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED), [ON_CREATE] = TO(NEW_NAME)},
    [REFERENT_NEW_NAME]    = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED), [ON_USE] = TO(NAME),
                              [ON_CLOSE] = TO(STORING)},
    [REFERENT_STORING]     = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED), [ON_STORED] = TO(NAME)},
    [REFERENT_OWN_LEASE]   = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED), [ON_CONVERT] = TO(CONVERTING)},
    [REFERENT_OTHER_LEASE] = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED)},
    [REFERENT_CONVERTING]  = {[ON_GRANT] = TO(INODE), [ON_REFUSE] = TO(INODE)},
    [REFERENT_FILE]        = {[ON_BIND] = TO(INODE), [ON_UNLINK] = TO(UNLINKED), [ON_CONVERT] = TO(CONVERTING)},
    [REFERENT_UNLINKED]    = {[ON_GRANT] = TO(INODE), [ON_CONVERT] = TO(CONVERTING), [ON_RELEASE] = TO(RELEASED)},
    [REFERENT_RELEASED]    = {[ON_GRANT] = TO(INODE), [ON_CONVERT] = TO(CONVERTING)},
};
/* clang-format on */

static enum referent_kind kind_of_inode(const struct handle *h)
{
    if (inode_is_lease(h->inode))
        return h->lease != NULL ? REFERENT_OWN_LEASE : REFERENT_OTHER_LEASE;
    return h->inode->file_id != 0 ? REFERENT_FILE : REFERENT_NAME;
}

void referent_apply(struct handle *h, enum referent_event event)
{
    unsigned next = transitions[h->referent.kind][event];
    if (event == ON_GRANT && referent_is_removed(h))
        inode_reattach(h->inode);
    if (event == ON_NARROW)
        h->referent.scope = SCOPE_FILE;
    if (next != 0)
        h->referent.kind = next == REFERENT_INODE ? kind_of_inode(h) : (enum referent_kind)next;
    if (next != 0 || event == ON_NARROW)
        handle_changed(h);
}

bool referent_is(const struct handle *h, enum referent_kind kind)
{
    return h->referent.kind == kind;
}

bool referent_is_removed(const struct handle *h)
{
    return referent_is(h, REFERENT_UNLINKED) || referent_is(h, REFERENT_RELEASED);
}

static void follow_inode(const struct inode *i)
{
    for (struct handle *h = LIST_FIRST(&i->handles); h != NULL; h = LIST_NEXT(h, in_inode))
        referent_apply(h, ON_BIND);
}

void referent_bind(struct inode *i, uint64_t file_id)
{
    inode_bind(i->table, i, file_id);
    follow_inode(i);
}

void referent_set_leased(struct inode *i, bool is_leased)
{
    bool was_lease = inode_is_lease(i);
    i->is_leased = is_leased;
    inode_changed(i);
    if (inode_is_lease(i) != was_lease)
        follow_inode(i);
}
