/* Finds the stored names that a mount's wait directories hide. */
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/lock_name.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

struct name_search {
    char *after;  /* The last path of the latest page if more follow, or NULL. */
    char *hidden; /* The first hidden path, or NULL. */
    size_t n_hidden;
};

static void on_page(void *arg, const struct client_reply *reply)
{
    struct name_search *s = arg;
    const Hf__QueryReply *q = reply->query;
    for (size_t i = 0; q != NULL && i < q->n_nodes; i++) {
        AUTO_FREE char *path = pack_text(q->nodes[i]->path);
        if (lock_name_has_wait(path) && s->n_hidden++ == 0)
            s->hidden = xstrdup(log_quote(bytes_str(path)));
        if (q->more && i + 1 == q->n_nodes)
            s->after = xstrdup(path);
    }
}

void doctor_names(struct doctor *d)
{
    struct name_search s = {.after = xstrdup("")};
    int status = d->cli->client != NULL ? 0 : -ENOTCONN;
    while (status == 0 && s.after != NULL) {
        AUTO_FREE char *after = s.after;
        Hf__Query query = HF__QUERY__INIT;
        query.what = HF__QUERY__WHAT__LIST_PREFIX;
        query.brief = true;
        query.after = pack_binary(bytes_str(after));
        s.after = NULL;
        status = cli_query(d->cli, &query, on_page, &s);
    }
    if (s.hidden != NULL)
        doctor_report(d, "wait-names",
                      xasprintf("mounts hide names that start with " LOCK_WAIT_PREFIX
                                ", and the cluster has %zu, such as %s",
                                s.n_hidden, s.hidden),
                      xstrdup("mount with the option nowaitdirs, and rename or remove them"));
    else if (status != 0)
        doctor_skipped(d, xasprintf("names that start with " LOCK_WAIT_PREFIX
                                    ": cannot list all names (%s)",
                                    strerror(-status)));
    free(s.hidden);
    free(s.after);
}
