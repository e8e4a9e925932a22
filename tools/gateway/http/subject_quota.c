#include "tools/gateway/http/subject_quota.h"

#include <stdlib.h>
#include <uthash.h>

struct subject_quota {
    UT_hash_handle hh;
    /* Number of this subject's requests in flight.  The entry is freed when it drops to 0. */
    unsigned n;
    unsigned n_streams;
    /* The authenticated subject, NUL-terminated; the hash table key. */
    char subject[];
};

bool subject_quota_acquire(struct gateway *gw,
                           struct bytes subject,
                           struct subject_quota **ret_quota)
{
    struct subject_quota *s = NULL;
    if (gw->options->no_auth)
        return true;
    if (gw->quotas != NULL)
        HASH_FIND(hh, gw->quotas, subject.data, subject.size, s);
    if (s == NULL) {
        s = xcalloc(1, sizeof *s + subject.size + 1);
        memcpy(s->subject, subject.data, subject.size);
        HASH_ADD(hh, gw->quotas, subject, subject.size, s);
    }
    if (s->n >= gw->options->connections_max / 2)
        return false;
    s->n++;
    *ret_quota = s;
    return true;
}

bool subject_quota_acquire_stream(const struct gateway *gw, struct subject_quota *s)
{
    if (s == NULL)
        return true;
    if (s->n_streams >= gateway_streams_max(gw) / 4)
        return false;
    s->n_streams++;
    return true;
}

void subject_quota_release(struct gateway *gw, struct subject_quota *s, bool is_stream)
{
    if (s == NULL)
        return;
    s->n_streams -= is_stream;
    if (--s->n > 0)
        return;
    HASH_DEL(gw->quotas, s);
    free(s);
}
