#include "fs/state/lease/lease_effect.h"

#include "fs/state/lease/auto_renew.h"
#include "raftstore/base/buf.h"

#include <stdlib.h>

struct lease_terms lease_terms_of(const struct lease *h)
{
    return (struct lease_terms){
        .is_renewed = auto_renew_is_active(h) || h->was_renewed,
        .may_be_directory = h->may_be_directory,
        .has_deadline = h->deadline != NULL,
        .deadline =
            h->deadline != NULL ? client_lease_state(h->deadline) : (struct client_lease_state){},
        .grace_ms = h->grace_ms,
        .keeper = h->holder != NULL ? h->holder->id : (struct process_id){},
    };
}

static struct lease_effect *
add(struct lease_table *t, enum lease_effect_type type, const char *path, uint64_t token)
{
    struct lease_effect *e = xmalloc(sizeof *e);
    *e = (struct lease_effect){.type = type, .path = xstrdup(path), .token = token};
    STAILQ_INSERT_TAIL(type < LEASE_UNHELD ? &t->losses : &t->commands, e, link);
    return e;
}

struct lease_effect *lease_effect_add(struct lease *h, enum lease_effect_type type)
{
    struct lease_effect *e = add(h->table, type, h->at->path, h->token);
    e->lease = h;
    lease_ref(h);
    return e;
}

static struct bytes copy(struct bytes text)
{
    return bytes_of(text.size > 0 ? xmemdup(text.data, text.size) : NULL, text.size);
}

void lease_effect_add_loss(struct lease *h, struct loss_cause cause)
{
    struct lease_effect *e = lease_effect_add(h, LEASE_LOST);
    (void)lease_job_describe(h); /* The end of the lease stops watching its helper processes. */
    e->terms = lease_terms_of(h);
    e->is_known = h->lost || h->is_reported;
    e->is_relied_on = e->terms.is_renewed || h->has_failed_renewal || cause.denial != NULL;
    e->cause = cause;
    e->cause.broken_by = copy(cause.broken_by);
    e->cause.break_reason = copy(cause.break_reason);
    e->cause.denial = cause.denial != NULL ? xstrdup(cause.denial) : NULL;
    if (!e->is_known)
        h->is_presumed_planned =
            !e->is_relied_on && (cause.reason == LOSS_EXPIRED || cause.reason == LOSS_UNKNOWN);
}

void lease_effect_add_late_release(struct lease_table *t, const char *path, uint64_t token)
{
    (void)add(t, LEASE_LATE_RELEASE, path, token);
}

struct lease_effect *lease_effect_take(struct lease_effects *queue)
{
    struct lease_effect *e = STAILQ_FIRST(queue);
    if (e != NULL)
        STAILQ_REMOVE_HEAD(queue, link);
    return e;
}

void lease_effect_free(struct lease_effect *e)
{
    if (e->lease != NULL)
        lease_unref(e->lease);
    free((void *)(uintptr_t)e->cause.broken_by.data);
    free((void *)(uintptr_t)e->cause.break_reason.data);
    free((void *)(uintptr_t)e->cause.denial);
    free(e->path);
    free(e);
}
