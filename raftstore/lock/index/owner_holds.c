/* Finds a session's holds by the hash of their owner, for fence lists (precondition.c).
 *
 * Few sessions need the index, so it is built on first use.  It is derived state.  Addresses order
 * the holds of one owner, which is harmless because only the sum of their sizes is used. */
#include "raftstore/lock/layer_index.h"

#include <assert.h>
#include <stdlib.h>

struct owned_hold {
    RB_ENTRY(owned_hold) entry;
    uint64_t owner_hash;
    const struct hold *hold;
};

static int owned_order(const struct owned_hold *a, const struct owned_hold *b)
{
    if (a->owner_hash != b->owner_hash)
        return a->owner_hash < b->owner_hash ? -1 : 1;
    return ((uintptr_t)a->hold > (uintptr_t)b->hold) - ((uintptr_t)a->hold < (uintptr_t)b->hold);
}

RB_HEAD(owned_tree, owned_hold);
RB_PROTOTYPE(owned_tree, owned_hold, entry, owned_order)
RB_GENERATE(owned_tree, owned_hold, entry, owned_order)

static struct owned_hold key_of(const struct hold *h)
{
    return (struct owned_hold){.owner_hash = bytes_hash(BYTES_HASH_BEGIN, hold_owner(h)),
                               .hold = h};
}

void owner_holds_add(struct session *s, const struct hold *h)
{
    if (s->by_owner == NULL)
        return;
    struct owned_hold *e = xmalloc(sizeof *e);
    *e = key_of(h);
    RB_INSERT(owned_tree, s->by_owner, e);
}

void owner_holds_remove(struct session *s, const struct hold *h)
{
    if (s->by_owner == NULL)
        return;
    struct owned_hold key = key_of(h), *e = RB_FIND(owned_tree, s->by_owner, &key);
    assert(e != NULL);
    RB_REMOVE(owned_tree, s->by_owner, e);
    free(e);
}

bool owner_holds_span(struct session *s, uint64_t owner_hash, uint64_t span)
{
    if (s->by_owner == NULL) {
        s->by_owner = xcalloc(1, sizeof *s->by_owner);
        for (const struct hold *h = s->holds; h != NULL; h = hold_extra(h)->session_next)
            owner_holds_add(s, h);
    }
    struct owned_hold first = {.owner_hash = owner_hash};
    for (struct owned_hold *e = RB_NFIND(owned_tree, s->by_owner, &first);
         e != NULL && e->owner_hash == owner_hash; e = RB_NEXT(owned_tree, s->by_owner, e)) {
        uint64_t held = hold_extra(e->hold)->end - hold_extra(e->hold)->start;
        if (held >= span)
            return true;
        span -= held + 1;
    }
    return false;
}

void owner_holds_free(struct session *s)
{
    struct owned_hold *e;
    while (s->by_owner != NULL && (e = RB_MIN(owned_tree, s->by_owner)) != NULL) {
        RB_REMOVE(owned_tree, s->by_owner, e);
        free(e);
    }
    free(s->by_owner);
}
