#include "tools/gateway/http/ratelimit_headers.h"

#include "raftstore/base/clock.h"
#include "tools/gateway/http/upkeep.h"

#include <stdio.h>

static const char *const names[REQUEST_RATES] = {
    [REQUEST_RATE_SUBJECT] = "subject",
    [REQUEST_RATE_OWNER] = "owner",
    [REQUEST_RATE_ADDRESS] = "bad-tokens",
};

static const struct rate_limit *limit_of(const struct options *o, unsigned rate)
{
    return rate == REQUEST_RATE_SUBJECT ? &o->rate_subject
           : rate == REQUEST_RATE_OWNER ? &o->rate_owner
                                        : &o->rate_failed;
}

/* Return the time to refill an empty token bucket, rounded up to seconds. */
static uint64_t window_s(const struct rate_limit *l)
{
    uint64_t ns = l->period_ns / l->number * l->burst;
    return ns > NS_PER_S ? (ns + NS_PER_S - 1) / NS_PER_S : 1;
}

static void add_number(struct MHD_Response *response, const char *name, uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    (void)MHD_add_response_header(response, name, text);
}

/* Return true if the RateLimit-Policy response header lists this rate limit.  For an authenticated
 * client, the subject and owner limits are listed if configured, even if this request did not count
 * against them, so that the header is the same in all responses. */
static bool applies(const struct http_request *request, unsigned rate)
{
    if (rate == REQUEST_RATE_ADDRESS || request->rates[rate].limit != 0)
        return request->rates[rate].limit != 0;
    return request->caller != NULL && !upkeep_hides_login(request) &&
           limit_of(request->gw->options, rate)->number != 0;
}

static void add_lists(const struct http_request *request, struct MHD_Response *response)
{
    char policy[200] = "", now[200] = "";
    size_t n_policy = 0, n_now = 0;
    for (unsigned i = 0; i < REQUEST_RATES; i++) {
        const struct rate_limit *l = limit_of(request->gw->options, i);
        const struct rate_state *r = &request->rates[i];
        if (!applies(request, i))
            continue;
        n_policy += (size_t)snprintf(policy + n_policy, sizeof policy - n_policy,
                                     "%s\"%s\";q=%llu;w=%llu", n_policy > 0 ? ", " : "", names[i],
                                     (unsigned long long)l->burst, (unsigned long long)window_s(l));
        if (r->limit != 0)
            n_now += (size_t)snprintf(
                now + n_now, sizeof now - n_now, "%s\"%s\";r=%llu;t=%llu", n_now > 0 ? ", " : "",
                names[i], (unsigned long long)r->remaining, (unsigned long long)r->next_s);
    }
    if (n_policy > 0)
        (void)MHD_add_response_header(response, "RateLimit-Policy", policy);
    if (n_now > 0)
        (void)MHD_add_response_header(response, "RateLimit", now);
}

void ratelimit_headers_add(const struct http_request *request, struct MHD_Response *response)
{
    const struct rate_state *subject = &request->rates[REQUEST_RATE_SUBJECT];
    const struct rate_state *owner = &request->rates[REQUEST_RATE_OWNER];
    const struct rate_state *r = subject->limit == 0 ? owner
                                 : owner->limit == 0 ? subject
                                                     : rate_tighter(subject, owner);
    if (r->limit != 0) {
        add_number(response, "RateLimit-Limit", r->limit);
        add_number(response, "RateLimit-Remaining", r->remaining);
        add_number(response, "RateLimit-Reset", r->reset_s);
    }
    add_lists(request, response);
}
