#include "fs/keeper_holders.h"

#include "fs/leases.h"
#include "fs/saved_parts.h"
#include "raftstore/base/log.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>

enum holder_kind { HOLDER_SESSION, HOLDER_KEPT_LEASE, HOLDER_LEASE };

struct holder {
    uint64_t deadline_boot_ns;
    enum holder_kind kind;
    unsigned n_heirs;
    struct process_id *heirs; /* Owned: the process that acquired, then its ancestors. */
};

bool holders_expect_signal(const struct options *o)
{
    return o->lost_signal != 0 || o->lost_freeze;
}

static void add(struct holders *h,
                enum holder_kind kind,
                uint64_t deadline_boot_ns,
                const uint32_t *pids,
                const uint64_t *starts,
                size_t n)
{
    if (n == 0)
        return;
    if (h->n == h->n_alloc) {
        h->n_alloc = h->n_alloc > 0 ? 2 * h->n_alloc : 64;
        h->list = xrealloc(h->list, h->n_alloc * sizeof h->list[0]);
    }
    struct holder *added = &h->list[h->n++];
    *added = (struct holder){.deadline_boot_ns = deadline_boot_ns, .kind = kind};
    added->heirs = saved_heirs_take(pids, n, starts, &added->n_heirs);
}

static void add_locker(struct holders *h, const Saved__Locker *m, uint64_t deadline_boot_ns)
{
    if (m != NULL && m->n_ranges > 0 && m->adopted == 0 && !m->lost &&
        m->n_heir_pids == m->n_heir_starts)
        add(h, HOLDER_SESSION, deadline_boot_ns, m->heir_pids, m->heir_starts, m->n_heir_pids);
}

static void add_lease(struct holders *h, const Saved__Lease *m)
{
    if (m == NULL || m->state != LEASE_LIVE || m->n_heir_pids != m->n_heir_starts)
        return;
    bool capped = m->cap_boot_ns != 0 && m->cap_boot_ns < m->until_boot_ns;
    add(h, m->keeper != NULL || m->has_succession ? HOLDER_KEPT_LEASE : HOLDER_LEASE,
        capped ? m->cap_boot_ns : m->until_boot_ns, m->heir_pids, m->heir_starts, m->n_heir_pids);
}

/* By deadline, and then by process, so that the session locks of one process are adjacent. */
static int compare(const void *a, const void *b)
{
    const struct holder *x = a, *y = b;
    if (x->deadline_boot_ns != y->deadline_boot_ns)
        return x->deadline_boot_ns < y->deadline_boot_ns ? -1 : 1;
    return (x->heirs[0].pid > y->heirs[0].pid) - (x->heirs[0].pid < y->heirs[0].pid);
}

void holders_load(struct holders *h, const struct options *o, const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    holders_clear(h);
    h->options = o;
    if (!holders_expect_signal(o))
        return;
    uint64_t session_boot_ns = client_records_deadline_boot_ns(records);
    arena_init(&arena);
    while (records_next(records, r.place, &r)) {
        if (r.kind == SAVED_LOCKER)
            add_locker(h,
                       (Saved__Locker *)pack_parse(&arena, &saved__locker__descriptor, r.content),
                       session_boot_ns);
        else if (r.kind == SAVED_LEASE)
            add_lease(h, (Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content));
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    if (h->n > 0)
        qsort(h->list, h->n, sizeof h->list[0], compare);
}

void holders_clear(struct holders *h)
{
    for (size_t i = 0; i < h->n; i++)
        free(h->list[i].heirs);
    free(h->list);
    *h = (struct holders){0};
}

/* Signal the nearest living heir, as the daemon does (lock_lost.h). */
static void signal_holder(const struct holders *h, size_t index, bool mount_ends)
{
    const struct holder *holder = &h->list[index];
    int number = h->options->lost_signal;
    if (h->options->lost_freeze) /* Only a session can be resumed. */
        number = holder->kind == HOLDER_SESSION && !mount_ends ? SIGSTOP : SIGKILL;
    if (index > 0 && holder->kind == HOLDER_SESSION && holder[-1].kind == HOLDER_SESSION &&
        process_equal(holder->heirs[0], holder[-1].heirs[0]))
        return;
    for (unsigned i = 0; i < holder->n_heirs; i++) {
        int r = process_signal(holder->heirs[i], number);
        if (r == -ESRCH)
            continue;
        LOG_WARN("signal for a lock that was lost without a daemon", "pid=%u signal=%d result=%d",
                 holder->heirs[i].pid, number, r);
        return;
    }
}

uint64_t holders_due_boot_ns(const struct holders *h)
{
    return h->n_signaled < h->n ? h->list[h->n_signaled].deadline_boot_ns : UINT64_MAX;
}

void holders_signal_expired(struct holders *h, uint64_t now_boot_ns)
{
    while (holders_due_boot_ns(h) <= now_boot_ns)
        signal_holder(h, h->n_signaled++, false);
}

void holders_signal_end(struct holders *h)
{
    for (size_t i = 0; i < h->n; i++) {
        bool frozen = h->options->lost_freeze && h->list[i].kind == HOLDER_SESSION;
        if (frozen || (i >= h->n_signaled && h->list[i].kind != HOLDER_LEASE))
            signal_holder(h, i, true);
    }
    holders_clear(h);
}
