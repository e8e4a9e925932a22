#include "tools/cli/status/mount_jobs.h"

#include "raftstore/base/buf.h"

#include <stdbool.h>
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

struct mount_jobs mount_jobs_parse(const char *status)
{
    struct mount_jobs j = {0};
    const char *lost = after(status, "\nlost=");
    (void)snprintf(j.lost, sizeof j.lost, "%.*s", (int)strcspn(lost, "\n"), lost);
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
    char kill[64] = "no SIGKILL follows";
    if (j->lost[0] == '\0')
        return NULL;
    if (strcmp(j->lost, "none") == 0)
        return xasprintf(
            "%s does not stop a job that loses its lock (see the mount option protect)", dir);
    if (j->configured_grace_ms != 0)
        (void)snprintf(kill, sizeof kill, "SIGKILL %.10gs later", seconds(j->grace_ms));
    bool is_frozen = strcmp(j->lost, "freeze") == 0;
    bool is_final = strcmp(j->lost, "KILL") == 0 || (is_frozen && j->configured_grace_ms == 0);
    return xasprintf("%s stops its jobs after %.10gs without the cluster (SIG%s%s%s); "
                     "'holdfast run' has its own --ttl",
                     dir, seconds(j->ttl_ms), is_frozen ? "STOP" : j->lost, is_final ? "" : "; ",
                     is_final ? "" : kill);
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
