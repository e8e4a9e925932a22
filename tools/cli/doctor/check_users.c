/* Check of `holdfast doctor` that no login on this host undoes the separation of the cluster's
 * users. */
#include "tools/cli/doctor/doctor.h"
#include "tools/cli/setup/host/gateway.h"

#include "raftstore/auth/policy.h"

#include <stdlib.h>

#define JOIN_USER "app"
/* No rule names this lock, so only a rule for "/" allows it. */
#define ANY_LOCK "holdfast-doctor-any-lock"

static bool is_unconfined(const struct config_file *config, const char *name)
{
    const char *path = config_file_value(config, "policy");
    const struct policy_subject subject = {.kind = POLICY_TOKEN, .name = name};
    struct policy *policy = NULL;
    AUTO_FREE char *message = NULL;
    bool is_allowed = path != NULL && policy_load(path, &policy, &message) == 0 &&
                      policy_allows(policy, &subject, POLICY_ACQUIRE, bytes_str(ANY_LOCK), NULL);
    policy_free(policy);
    return is_allowed;
}

static void report(struct doctor *d, const char *passwords)
{
    AUTO_FREE char *file = advice_quote(passwords);
    AUTO_FREE char *reload = advice_reload(SERVICE_GATEWAY);
    doctor_report(d, "unconfined-user",
                  xasprintf("The cluster has users, but this host's gateway also accepts the local "
                            "user '" JOIN_USER "' in %s, which may use the locks of every team",
                            passwords),
                  xasprintf("give the clients of '" JOIN_USER "' their own logins with 'holdfast "
                            "user add NAME --path PATH', and then remove that user:" ADVICE_RUN
                            "sed -i '/^[[:space:]]*" JOIN_USER ":/d' %s" ADVICE_RUN "%s",
                            file, reload));
}

void doctor_users(struct doctor *d)
{
    struct config_file config;
    AUTO_FREE char *message = NULL;
    if (!d->has_users)
        return;
    /* If the file is missing or unreadable, it names no passwords. */
    (void)config_file_read(HOST_GATEWAY_CONF, &config, &message);
    AUTO_FREE char *password = gateway_password(&config, JOIN_USER);
    if (password != NULL && is_unconfined(&config, JOIN_USER))
        report(d, config_file_value(&config, "passwords"));
    config_file_deinit(&config);
}
