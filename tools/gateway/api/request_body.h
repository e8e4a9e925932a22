/* The body of a POST: a JSON object with known members only, each of its type and in its bounds. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_REQUEST_BODY_H
#define HOLDFAST_TOOLS_GATEWAY_API_REQUEST_BODY_H

#include "tools/gateway/http/request.h"

enum field {
    FIELD_LOCK_ID,
    FIELD_OWNER_ID,
    FIELD_TTL,
    FIELD_MODE,
    FIELD_WAIT,
    FIELD_LIMIT,
    FIELD_LOCK_DELAY,
    FIELD_NOTE,
    FIELD_TOKEN,
    FIELD_REASON,
    FIELD_LOCK_IDS,
    FIELDS,
};
#define FIELD_BIT(field)   (1u << (field))
#define FIELD_LOCK_IDS_MAX 64u

struct fields {
    struct json_t *root;  /* Owns the texts; NULL: they are in the call's body. */
    unsigned present;     /* FIELD_BIT() of those that are there. */
    struct bytes lock_id; /* A valid one. */
    struct bytes lock_ids[FIELD_LOCK_IDS_MAX]; /* Likewise, no two the same. */
    unsigned n_lock_ids;                       /* Not 0 if there. */
    struct bytes owner_id;                     /* 1..CALL_OWNER_BYTES_MAX bytes. */
    struct bytes note;
    struct bytes reason; /* Empty: none. */
    uint64_t ttl_ms;
    uint64_t wait_ms;
    uint64_t lock_delay_ms;
    uint64_t token; /* Not 0 if there. */
    uint32_t limit; /* Likewise. */
    uint32_t mode;  /* enum wire_mode; exclusive if not there. */
};

/* Parse a call's body, which must last until fields_deinit().
 *
 * @required, @optional: FIELD_BIT()s; everything else is refused.
 * Return: true: fields_deinit() frees it.  False: the call is answered. */
bool fields_parse(struct call *call, unsigned required, unsigned optional, struct fields *ret);
void fields_deinit(struct fields *f);

#endif
