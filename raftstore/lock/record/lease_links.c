/* Hard links between leases: leases on several paths that are shown as one file.
 *
 * Each lease is a separate lock.  Up to LOCK_LINKS_MAX of them form a ring of tokens and share the
 * token that identifies the file.  A linked hold covers the whole range and is not a POSIX hold, so
 * its token is unique. */
#include "raftstore/lock/layer_record.h"

#include <assert.h>

uint64_t file_token(const struct hold *h)
{
    uint64_t token = h->has_file ? hold_file(h)->file_token : 0;
    return token != 0 ? token : h->token;
}

unsigned file_links(const struct lock_table *t, const struct hold *h)
{
    unsigned n = 1;
    const struct hold *at = h;
    while (hold_twin(at) != 0 && hold_twin(at) != h->token) {
        at = tokens_find(&t->tokens, hold_twin(at));
        n++;
    }
    return n;
}

static void set(struct lock_table *t, struct hold *h, uint64_t file_token, uint64_t twin)
{
    struct hold_file *f = hold_file(h);
    assert(f != NULL && twin != h->token);
    digest_hold(t, h, false);
    f->file_token = file_token;
    f->twin = twin;
    digest_hold(t, h, true);
}

/* Return the hold that precedes `token` in the ring of hard-linked leases that contains `h`. */
static struct hold *before(const struct lock_table *t, uint64_t token, struct hold *h)
{
    while (hold_twin(h) != token) {
        h = tokens_find(&t->tokens, hold_twin(h));
        assert(h != NULL);
    }
    return h;
}

/* Make the lease `made` a hard link of the lease `h`, by adding it to the ring of `h`. Both holds
 * must have file attributes (struct hold_file). */
void file_join(struct lock_table *t, struct hold *h, struct hold *made)
{
    uint64_t file = file_token(h);
    set(t, made, file, hold_twin(h) != 0 ? hold_twin(h) : h->token);
    set(t, h, file, made->token);
}

/* Remove a hold from its ring of hard-linked leases, because it is being released or no longer
 * covers the whole file. */
void file_leave(struct lock_table *t, struct hold *h)
{
    if (hold_twin(h) == 0)
        return;
    struct hold *last = before(t, h->token, h);
    uint64_t next = hold_twin(h) == last->token ? 0 : hold_twin(h);
    set(t, last, hold_file(last)->file_token, next);
    set(t, h, hold_file(h)->file_token, 0);
}

/* Update the ring of hard-linked leases after a hold got a new token.  `token` is the old one. */
void file_renumber(struct lock_table *t, const struct hold *h, uint64_t token)
{
    if (hold_twin(h) == 0)
        return;
    struct hold *last = before(t, token, tokens_find(&t->tokens, hold_twin(h)));
    set(t, last, hold_file(last)->file_token, h->token);
}

/* Verify the ring of hard-linked leases that contains `h`.  Return: NULL, or an error message. */
const char *file_check(const struct lock_table *t, const struct hold *h)
{
    unsigned n = 1;
    const struct hold *at = h;
    while (hold_twin(at) != 0 && hold_twin(at) != h->token) {
        at = tokens_find(&t->tokens, hold_twin(at));
        if (at == NULL || n++ == LOCK_LINKS_MAX || hold_twin(at) == 0 ||
            file_token(at) != file_token(h))
            return "corrupt lock table: a circular list of hard-linked leases is broken, too long, "
                   "or spans several files";
    }
    if (hold_twin(h) == h->token || file_token(h) >= t->next_token)
        return "corrupt lock table: a hold is linked to itself, or its file id was never issued";
    if (hold_twin(h) != 0 &&
        (h->ttl_ms == 0 || !hold_is_whole(h) || kind_is_posix((enum lock_kind)h->kind)))
        return "corrupt lock table: a hard-linked hold is not a lease, covers only a byte range, "
               "or is an fcntl lock";
    return NULL;
}
