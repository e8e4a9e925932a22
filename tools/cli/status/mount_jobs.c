#include "tools/cli/status/mount_jobs.h"

#include "raftstore/base/buf.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Return the text that follows `prefix`, or "". */
static const char *after(const char *status, const char *prefix)
{
    const char *at = strstr(status, prefix);
    return at != NULL ? at + strlen(prefix) : "";
}

static uint64_t number_after(const char *status, const char *prefix)
{
    return strtoull(after(status, prefix), NULL, 10);
}

static double seconds(uint64_t ms)
{
    return (double)ms / 1000;
}

static void copy_after(const char *status, const char *prefix, char to[static 16])
{
    const char *value = after(status, prefix);
    (void)snprintf(to, 16, "%.*s", (int)strcspn(value, "\n"), value);
}

struct mount_jobs mount_jobs_parse(const char *status)
{
    struct mount_jobs j = {0};
    copy_after(status, "\nlost=", j.lost);
    j.has_noprotect = strstr(status, "\nprotect=no\n") != NULL;
    copy_after(status, "\nreader_refusal=", j.refusal);
    j.refuses_reader = j.refusal[0] != '\0' && strcmp(j.refusal, "none") != 0;
    if (!j.refuses_reader)
        copy_after(status, "\nlast_refusal=", j.refusal);
    j.ttl_ms = j.configured_ttl_ms = number_after(status, "\nconfigured_session_ttl_ms=");
    j.grace_ms = j.configured_grace_ms = number_after(status, "\nconfigured_grace_ms=");
    if (j.lost[0] != '\0' && number_after(status, "\nsession=") != 0) {
        j.ttl_ms = number_after(status, "\nsession_ttl_ms=");
        j.grace_ms = number_after(status, "\nsession_grace_ms=");
    }
    return j;
}

char *mount_jobs_describe(const struct mount_jobs *j, const char *dir)
{
    char kill[64] = "";
    if (j->lost[0] == '\0')
        return NULL;
    if (strcmp(j->lost, "none") == 0)
        return xasprintf("%s does not stop a job that loses its lock, %s", dir,
                         j->has_noprotect ? "because it has the option noprotect"
                                          : "until the mount and all nodes are upgraded");
    if (j->configured_grace_ms != 0 && strcmp(j->lost, "KILL") != 0)
        (void)snprintf(kill, sizeof kill, "; SIGKILL %.10gs later", seconds(j->grace_ms));
    return xasprintf("%s stops its jobs after %.10gs without the cluster (SIG%s%s); "
                     "'holdfast run' has its own --ttl",
                     dir, seconds(j->ttl_ms), j->lost, kill);
}

#define OR_NOPROTECT ", or give it the option noprotect, with which it stops no job"

char *mount_jobs_refusal(const struct mount_jobs *j, const char *dir, const char **ret_remedy)
{
    static const struct {
        const char *name, *cause, *remedy;
    } refusals[] = {
        {"pid_namespace", "it is outside the mount's PID namespace",
         "run the mount in the host's PID namespace ('docker run --pid host', or 'hostPID: "
         "true')" OR_NOPROTECT},
        {"proc", "the mount's /proc does not show it",
         "give the mount a /proc of its own PID namespace, without hidepid=" OR_NOPROTECT},
        {"permission", "the mount may not signal it",
         "run the mount as root with CAP_KILL" OR_NOPROTECT},
    };
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        if (strcmp(j->refusal, refusals[i].name) != 0)
            continue;
        *ret_remedy = refusals[i].remedy;
        return xasprintf("The mount %s %s that it could not stop after a loss, because %s", dir,
                         j->refuses_reader ? "refuses locks to this process, a caller"
                                           : "has refused a lock to a caller",
                         refusals[i].cause);
    }
    return NULL;
}

char *mount_jobs_warning(const struct mount_jobs *j, const char *dir)
{
    if (j->ttl_ms == j->configured_ttl_ms && j->grace_ms == j->configured_grace_ms)
        return NULL;
    return xasprintf("The running session of %s still has session_ttl=%.10gs,grace=%.10gs instead "
                     "of session_ttl=%.10gs,grace=%.10gs",
                     dir, seconds(j->ttl_ms), seconds(j->grace_ms), seconds(j->configured_ttl_ms),
                     seconds(j->configured_grace_ms));
}
