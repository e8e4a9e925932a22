#include "tools/cli/top/top_users.h"

#include "raftstore/base/json_set.h"

#include <inttypes.h>

void top_users_add(struct user_counts *sum, const Hf__Status *status)
{
    for (size_t i = 0; status != NULL && i < status->n_top_users; i++) {
        const Hf__TopUser *u = status->top_users[i];
        if (u->measure < USER_MEASURES)
            user_counts_add(sum, pack_bytes(u->user), (enum user_measure)u->measure, u->count);
    }
}

void top_users_line(const struct top_users *top, enum user_measure measure, struct buf *out)
{
    static const char *const headings[USER_MEASURES] = {
        [USER_REQUESTS] = "most requests in the last minute: ",
        [USER_REFUSALS] = "most refused in the last minute: ",
        [USER_OPEN] = "most open connections and files: ",
        [USER_STALLED] = "clients that do not read: ",
    };
    const char *before = headings[measure];
    for (const struct top_user *u = top->users; u < top->users + top->n; u++) {
        if (u->measure != measure)
            continue;
        buf_printf(out, "%s%" PRIu64 " by ", before, u->count);
        text_add(out, user_label_bytes(&u->name));
        before = ", ";
    }
}

json_t *top_users_json(const struct top_users *top)
{
    json_t *o = json_object();
    for (enum user_measure m = 0; m < USER_MEASURES; m++)
        json_set(o, user_measure_name(m), json_array());
    for (const struct top_user *u = top->users; u < top->users + top->n; u++)
        (void)json_array_append_new(json_object_get(o, user_measure_name(u->measure)),
                                    json_pack("{sosI}", "user",
                                              text_json(user_label_bytes(&u->name)), "used",
                                              (json_int_t)u->count));
    return o;
}
