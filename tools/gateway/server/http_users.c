#include "tools/gateway/server/http_users.h"

#include "tools/gateway/codec/owner_id.h"

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

static void name_by_address(struct conn *c)
{
    struct in6_addr peer;
    char text[INET6_ADDRSTRLEN] = "";
    memcpy(&peer, c->peer, sizeof peer);
    if (IN6_IS_ADDR_V4MAPPED(&peer))
        (void)inet_ntop(AF_INET, &peer.s6_addr[12], text, sizeof text);
    else
        (void)inet_ntop(AF_INET6, &peer, text, sizeof text);
    user_label_set(&c->user, bytes_str(USER_ADDRESS_PREFIX), bytes_str(text));
}

void http_users_identify(const struct http_request *request)
{
    struct buf encoded = BUF_INIT;
    /* A wrong login counts toward its user only if that user exists, because an unknown name may be
     * a password that was typed into the wrong field. */
    struct bytes subject =
        request->caller != NULL
            ? request_subject(request)
            : authenticator_claimed_user(
                  request->gw->guard,
                  MHD_lookup_connection_value(request->mhd, MHD_HEADER_KIND, "Authorization"));
    request->conn->user.size = 0;
    if (subject.size == 0)
        return;
    owner_subject(subject, &encoded);
    user_label_set(&request->conn->user, bytes_str(USER_SUBJECT_PREFIX), buf_bytes(&encoded));
    buf_deinit(&encoded);
}

static void count(struct user_counts *counts, struct conn *c, enum user_measure measure)
{
    if (c->user.size == 0)
        name_by_address(c);
    user_counts_add(counts, user_label_bytes(&c->user), measure, 1);
}

/* Return true if the client's receive window is closed: output is queued, and none is in flight. */
static bool is_stalled(const struct conn *c)
{
    int unsent = 0, queued = 0;
    return ioctl(c->fd, SIOCOUTQNSD, &unsent) == 0 && unsent > 0 &&
           ioctl(c->fd, SIOCOUTQ, &queued) == 0 && queued == unsent;
}

void http_users_count(const struct http_request *request)
{
    struct user_counts *counts = &request->gw->user_counts;
    struct conn *c = request->conn;
    count(counts, c, USER_REQUESTS);
    /* A client library first tries without a ticket, and waits after the 409.  That refusal looks
     * like one of a loop, so it is counted, and taken back when the wait begins.
     * Status 404 is the ordinary response to a query for a free lock.  A failed readiness probe
     * reports the gateway's own state. */
    if (request->begins_wait)
        user_counts_take_back(counts, user_label_bytes(&c->user), USER_REFUSALS);
    else if (request->status >= 400 && request->status != 404 && request->kind != ENDPOINT_READY)
        count(counts, c, USER_REFUSALS);
    if (c->shut && is_stalled(c))
        count(counts, c, USER_STALLED);
}

void http_users_sample(struct user_counts *counts, struct conns *cs)
{
    struct conn *c;
    for (unsigned phase = 0; phase < PHASES; phase++) {
        TAILQ_FOREACH(c, &cs->by_phase[phase], link) {
            count(counts, c, USER_OPEN);
            if (c->request != NULL && c->request->state == REQUEST_STATE_RESPONDED && is_stalled(c))
                count(counts, c, USER_STALLED);
        }
    }
}
