#include "tools/cli/status/quota_check.h"

#include <inttypes.h>

#define SYSTEM_SUFFIX ":system"

static bool is_nearly_full(uint64_t used, uint64_t limit)
{
    return used > 0 && used >= limit - limit / 5;
}

/* Return the usage of all users together, or 0 if the limit is not on the whole cluster. */
static uint64_t total_used(const Hf__Counts *c, uint32_t resource)
{
    switch (resource) {
    case LOCK_RESOURCE_HOLDS:
        return c->holds + c->waiters;
    case LOCK_RESOURCE_FILES:
        return c->files;
    case LOCK_RESOURCE_FILE_BYTES:
        return c->file_bytes;
    case LOCK_RESOURCE_DIRECTORIES:
        return c->directories;
    case LOCK_RESOURCE_SESSIONS:
        return c->sessions - c->lapsed;
    default:
        return 0;
    }
}

static const char *remedy_for(uint32_t resource)
{
    switch (resource) {
    case LOCK_RESOURCE_FILES:
    case LOCK_RESOURCE_FILE_BYTES:
        return "remove unused files";
    case LOCK_RESOURCE_DIRECTORIES:
        return "remove unused directories";
    case LOCK_RESOURCE_SESSIONS:
        return "stop unneeded holdfast commands";
    default:
        return "stop the leak and free its locks with 'holdfast break --user'";
    }
}

/* The quota on sessions does not limit the mounts and gateways of a host, which have a higher one. */
static bool is_exempt(uint32_t resource, struct bytes user)
{
    size_t n = strlen(SYSTEM_SUFFIX);
    return resource == LOCK_RESOURCE_SESSIONS && user.size >= n &&
           memcmp((const char *)user.data + user.size - n, SYSTEM_SUFFIX, n) == 0;
}

/* Add a problem whose message starts with `text`, and free `text`. */
static void add(json_t *problems, const Hf__Quota *q, struct buf *text)
{
    buf_printf(text, "; %s, or raise the quota (see --quota in holdfastd(8))",
               remedy_for(q->resource));
    (void)json_array_append_new(
        problems, json_pack("{ssso}", "problem", "quota", "text", text_json(buf_bytes(text))));
    buf_deinit(text);
}

static void check_user(json_t *problems, const Hf__Quota *q, const Hf__Usage *user)
{
    struct buf text = BUF_INIT;
    if (!is_nearly_full(user->used, q->quota) || is_exempt(q->resource, pack_bytes(user->user)))
        return;
    buf_printf(&text, "user ");
    text_add(&text, pack_bytes(user->user));
    buf_printf(&text, " uses %" PRIu64 " of the quota %s=%" PRIu64, user->used,
               lock_resource_name(q->resource), q->quota);
    add(problems, q, &text);
}

static void check_total(json_t *problems, const Hf__Quota *q, uint64_t used)
{
    struct buf text = BUF_INIT;
    if (!is_nearly_full(used, q->total))
        return;
    buf_printf(&text, "all users together use %" PRIu64 " of the total quota of %" PRIu64 " %s",
               used, q->total, lock_resource_name(q->resource));
    if (q->n_users > 0) {
        buf_printf(&text, ", and the largest is ");
        text_add(&text, pack_bytes(q->users[0]->user));
    }
    add(problems, q, &text);
}

void quota_check(json_t *problems, const Hf__Counts *counts)
{
    for (size_t i = 0; counts != NULL && i < counts->n_quotas; i++) {
        const Hf__Quota *q = counts->quotas[i];
        for (size_t k = 0; k < q->n_users; k++)
            check_user(problems, q, q->users[k]);
        check_total(problems, q, total_used(counts, q->resource));
    }
}
