#include "tools/gateway/http/subject_quota.h"

#include <stdlib.h>
#include <uthash.h>

struct share {
    UT_hash_handle hh;
    unsigned n;     /* Requests in flight; never 0. */
    char subject[]; /* NUL-terminated. */
};

bool share_take(struct gateway *gw, struct bytes subject, struct share **ret_share)
{
    struct share *s = NULL;
    if (gw->options->no_auth)
        return true;
    if (gw->shares != NULL)
        HASH_FIND(hh, gw->shares, subject.data, subject.size, s);
    if (s == NULL) {
        s = xcalloc(1, sizeof *s + subject.size + 1);
        memcpy(s->subject, subject.data, subject.size);
        HASH_ADD(hh, gw->shares, subject, subject.size, s);
    }
    if (s->n >= gw->options->connections_max / 2)
        return false;
    s->n++;
    *ret_share = s;
    return true;
}

void share_give(struct gateway *gw, struct share *s)
{
    if (s == NULL || --s->n > 0)
        return;
    HASH_DEL(gw->shares, s);
    free(s);
}
