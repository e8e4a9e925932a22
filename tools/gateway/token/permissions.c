/* Decides what an authenticated caller may do. */
#include "tools/gateway/token/authenticator_internal.h"

#include "raftstore/base/log.h"

#include <stdio.h>

static bool decide(const struct authenticator *a,
                   const struct authenticator_caller *caller,
                   enum policy_verb verb,
                   struct bytes path,
                   struct buf *explanation)
{
    if (!a->enabled)
        return true;
    struct policy_subject subject = {
        .kind = POLICY_TOKEN,
        .name = authenticator_caller_subject(caller),
    };
    if (caller->token != NULL) {
        subject.roles = (const char *const *)caller->token->claims.roles.names;
        subject.n_roles = caller->token->claims.roles.n;
    }
    const char *paths[LOGIN_PATHS_MAX + 1] = {NULL};
    if (caller->digest[0] != '\0') {
        const json_t *user = find_user(a, bytes_str(caller->name), caller->digest);
        for (size_t i = 0; i < LOGIN_PATHS_MAX; i++)
            paths[i] = json_string_value(json_array_get(json_object_get(user, "paths"), i));
        subject.paths = paths;
    }
    return policy_allows(a->policy, &subject, verb, path, explanation);
}

bool authenticator_allows(struct authenticator *auth,
                          const struct authenticator_caller *caller,
                          enum policy_verb verb,
                          struct bytes path,
                          struct authenticator_refusal *ret_refusal)
{
    if (decide(auth, caller, verb, path, NULL))
        return true;
    struct buf why = BUF_INIT;
    /* Evaluate the policy again, this time to get the reason for the denial. */
    (void)decide(auth, caller, verb, path, &why);
    LOG_INFO("denied", "subject=%s verb=%s path=%s why=%s",
             log_quote(bytes_str(authenticator_caller_subject(caller))), policy_verb_name(verb),
             log_quote(path), log_quote(buf_bytes(&why)));
    auth->counts.denied++;
    (void)authenticator_challenge(ret_refusal, 403, "insufficient_scope",
                                  "the policy does not allow this");
    (void)snprintf(ret_refusal->reason, sizeof ret_refusal->reason, "%.*s", (int)why.size,
                   why.size > 0 ? (const char *)why.data : "");
    buf_deinit(&why);
    return false;
}

bool authenticator_permits(const struct authenticator *auth,
                           const struct authenticator_caller *caller,
                           enum policy_verb verb,
                           struct bytes path)
{
    return decide(auth, caller, verb, path, NULL);
}

bool authenticator_may_read(const struct authenticator *auth,
                            const struct authenticator_caller *caller,
                            struct bytes path)
{
    return authenticator_permits(auth, caller, POLICY_READ, path);
}
