#include "raftstore/telemetry/lock_losses.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/memory.h"
#include "raftstore/base/prometheus.h"
#include "raftstore/base/utf8.h"

#include <stdlib.h>
#include <sys/param.h>

#define OTHER "other"
/* The remaining slots are for the user "other", with each holder and reason. */
#define NAMED_MAX (LOCK_LOSSES_MAX - 2 * LOCK_LOSERS)

struct loss_series {
    struct buf user, host; /* Escaped, so that different names never give the same label. */
    enum lock_loser holder;
    bool is_broken;
    uint64_t wall_ns;
};

void lock_losses_deinit(struct lock_losses *t)
{
    for (unsigned i = 0; i < t->n; i++) {
        buf_deinit(&t->series[i].user);
        buf_deinit(&t->series[i].host);
    }
    free(t->series);
    *t = (struct lock_losses){0};
}

/* The result of a search for the series of a loss. */
struct series_search {
    struct loss_series *match;
    struct loss_series *oldest; /* Among the series that are no longer recent. */
    unsigned n_of_user;         /* The user's recent series. */
};

static struct series_search search(const struct lock_losses *t, const struct lock_loss *l)
{
    struct series_search found = {0};
    for (unsigned i = 0; i < t->n && found.match == NULL; i++) {
        struct loss_series *s = &t->series[i];
        bool is_recent = s->wall_ns + LOCK_LOSSES_RECENT_S * NS_PER_S > l->wall_ns;
        if (!is_recent && (found.oldest == NULL || s->wall_ns < found.oldest->wall_ns))
            found.oldest = s;
        if (!bytes_equal(buf_bytes(&s->user), l->user))
            continue;
        found.n_of_user += is_recent;
        if (s->holder == l->holder && s->is_broken == l->is_broken &&
            bytes_equal(buf_bytes(&s->host), l->host))
            found.match = s;
    }
    return found;
}

/* Find or create the series for a loss, and replace the names in `l` for which there is no room. */
static struct loss_series *series_of(struct lock_losses *t, struct lock_loss *l)
{
    struct series_search found = search(t, l);
    if (found.match == NULL && found.n_of_user >= LOCK_LOSSES_PER_USER) {
        l->host = bytes_str(OTHER);
        found = search(t, l);
    }
    if (found.match == NULL && found.oldest == NULL && t->n >= NAMED_MAX) {
        l->user = l->host = bytes_str(OTHER);
        found = search(t, l);
    }
    if (found.match != NULL)
        return found.match;
    if (t->n < NAMED_MAX)
        return &t->series[t->n++];
    if (found.oldest != NULL)
        return found.oldest;
    /* The reserve is used up only if users have taken over slots that "other" had earlier. */
    return t->n < LOCK_LOSSES_MAX ? &t->series[t->n++] : &t->series[t->n - 1];
}

void lock_losses_add(struct lock_losses *t, const struct lock_loss *loss)
{
    struct buf user = BUF_INIT, host = BUF_INIT;
    struct lock_loss l = *loss;
    if (t->series == NULL)
        t->series = xcalloc(LOCK_LOSSES_MAX, sizeof *t->series);
    utf8_escape(&user, loss->user);
    utf8_escape(&host, loss->host);
    l.user = buf_bytes(&user);
    l.host = buf_bytes(&host);
    struct loss_series *s = series_of(t, &l);
    s->user.size = s->host.size = 0;
    buf_add(&s->user, l.user.data, l.user.size);
    buf_add(&s->host, l.host.data, l.host.size);
    s->holder = l.holder;
    s->is_broken = l.is_broken;
    s->wall_ns = MAX(s->wall_ns, l.wall_ns);
    buf_deinit(&user);
    buf_deinit(&host);
}

void lock_losses_metrics(const struct lock_losses *t,
                         const char *name,
                         uint64_t now_wall_ns,
                         struct buf *out)
{
    static const char *const holders[LOCK_LOSERS] = {
        [LOSER_MOUNT] = "mount", [LOSER_RUN] = "run", [LOSER_LIBRARY] = "library"};
    struct prometheus p = {0};
    for (unsigned i = 0; i < t->n; i++) {
        const struct loss_series *s = &t->series[i];
        if (s->wall_ns + LOCK_LOSSES_KEPT_S * NS_PER_S <= now_wall_ns)
            continue;
        if (p.out == NULL) /* Some parsers reject a family without samples. */
            p = prometheus_begin(out, name, "gauge",
                                 "When the user last lost a lock that a program relied on.");
        prometheus_sample(&p, "");
        prometheus_label(&p, "user", buf_bytes(&s->user));
        prometheus_label(&p, "host", buf_bytes(&s->host));
        prometheus_label(&p, "holder", bytes_str(holders[s->holder]));
        prometheus_label(&p, "reason", bytes_str(s->is_broken ? "broken" : "expired"));
        prometheus_seconds(&p, s->wall_ns);
    }
}
