/* Limits the request rates of subjects and their owners. */
#include "tools/gateway/token/authenticator_internal.h"

static bool take(struct authenticator *a,
                 struct rate_table *table,
                 struct bytes key,
                 struct rate_state *state,
                 struct authenticator_refusal *ret_refusal)
{
    struct rate_state now;
    bool granted = rate_take(table, key, clock_mono_ns(a->config.clock), &now);
    *state = state->limit == 0 ? now : *rate_tighter(state, &now);
    if (granted)
        return true;
    a->counts.rate_limited++;
    *ret_refusal = (struct authenticator_refusal){
        .status = 429,
        .detail = table == a->owners ? "too many requests for this owner_id"
                                     : "too many requests from this subject",
        .retry_after_s = now.retry_after_s,
    };
    return false;
}

bool authenticator_take_subject(struct authenticator *auth,
                                const struct authenticator_caller *caller,
                                struct rate_state *state,
                                struct authenticator_refusal *ret_refusal)
{
    return auth->subjects == NULL ||
           take(auth, auth->subjects, bytes_str(authenticator_caller_subject(caller)), state,
                ret_refusal);
}

/* Build the key "subject NUL owner_id" in the scratch buffer. Valid until the buffer's next use. */
static struct bytes owner_key(struct authenticator *auth,
                              const struct authenticator_caller *caller,
                              struct bytes owner_id)
{
    const char *subject = authenticator_caller_subject(caller);
    auth->key.size = 0;
    buf_add(&auth->key, subject, strlen(subject) + 1);
    buf_add(&auth->key, owner_id.data, owner_id.size);
    return buf_bytes(&auth->key);
}

bool authenticator_take_owner(struct authenticator *auth,
                              const struct authenticator_caller *caller,
                              struct bytes owner_id,
                              struct rate_state *state,
                              struct authenticator_refusal *ret_refusal)
{
    return auth->owners == NULL ||
           take(auth, auth->owners, owner_key(auth, caller, owner_id), state, ret_refusal);
}

void authenticator_charge(struct authenticator *auth,
                          const struct authenticator_caller *caller,
                          struct bytes owner_id,
                          unsigned times,
                          struct rate_state *subject,
                          struct rate_state *owner)
{
    uint64_t now_ns = clock_mono_ns(auth->config.clock);
    if (auth->subjects != NULL)
        rate_charge(auth->subjects, bytes_str(authenticator_caller_subject(caller)), times, now_ns,
                    subject);
    if (auth->owners != NULL)
        rate_charge(auth->owners, owner_key(auth, caller, owner_id), times, now_ns, owner);
}
