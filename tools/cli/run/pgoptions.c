/* Passes fencing tokens to PostgreSQL in $PGOPTIONS, which libpq sends with every connection. */
#include "tools/cli/run/run.h"

/* Append the name of the PostgreSQL setting for a lock.  Setting names are case-insensitive and
 * allow only letters, digits, '_' and '$', so every byte outside [a-z0-9_] is encoded as "$XX".
 * This must match holdfast.setting_of() in packaging/postgresql/fencing.sql. */
static void add_setting(struct buf *out, const char *lock)
{
    buf_printf(out, "holdfast.token_");
    for (const unsigned char *c = (const unsigned char *)lock; *c != '\0'; c++) {
        bool plain = (*c >= 'a' && *c <= 'z') || (*c >= '0' && *c <= '9') || *c == '_';
        buf_printf(out, plain ? "%c" : "$%02x", *c);
    }
}

char *pgoptions_new(const char *before, const struct place *places, const struct cli_grant *grant)
{
    struct buf out = BUF_INIT;
    if (before != NULL && before[0] != '\0')
        buf_printf(&out, "%s ", before);
    for (unsigned i = 0; i < grant->n; i++) {
        buf_printf(&out, "%s-c ", i > 0 ? " " : "");
        add_setting(&out, places[grant->index[i]].path);
        buf_printf(&out, "=%llu", (unsigned long long)grant->token[i]);
    }
    buf_add(&out, "", 1);
    return (char *)out.data;
}
