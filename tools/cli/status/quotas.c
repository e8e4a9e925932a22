#include "tools/cli/status/quotas.h"
#include "tools/cli/status/wrap.h"

#include <inttypes.h>
#include <stdio.h>

json_t *status_quotas_json(const Hf__Counts *counts)
{
    json_t *all = json_array();
    for (size_t i = 0; i < counts->n_quotas; i++) {
        const Hf__Quota *q = counts->quotas[i];
        json_t *users = json_array();
        for (size_t j = 0; j < q->n_users; j++)
            (void)json_array_append_new(users, json_pack("{sosI}", "user",
                                                         text_json(pack_bytes(q->users[j]->user)),
                                                         "used", (json_int_t)q->users[j]->used));
        (void)json_array_append_new(
            all, json_pack("{sssIsIso}", "name", lock_resource_name(q->resource), "quota",
                           (json_int_t)q->quota, "total", (json_int_t)q->total, "largest", users));
    }
    return all;
}

void status_quotas_print(const Hf__Counts *counts)
{
    for (size_t i = 0; i < counts->n_quotas; i++) {
        const Hf__Quota *q = counts->quotas[i];
        struct buf users = BUF_INIT;
        if (q->n_users == 0)
            continue;
        for (size_t j = 0; j < q->n_users; j++) {
            buf_printf(&users, "%s%" PRIu64 " by ", j > 0 ? ", " : "", q->users[j]->used);
            text_add(&users, pack_bytes(q->users[j]->user));
        }
        print_wrapped("quota %s: %" PRIu64 " per user; used: %.*s", lock_resource_name(q->resource),
                      q->quota, (int)users.size, (const char *)users.data);
        buf_deinit(&users);
    }
}
