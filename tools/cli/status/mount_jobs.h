/* Describes whether and when a mount stops its jobs, for `holdfast status` and `holdfast doctor`. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_MOUNT_JOBS_H
#define HOLDFAST_TOOLS_CLI_STATUS_MOUNT_JOBS_H

#include <stdint.h>

struct mount_jobs {
    char lost[16];             /* A signal name or "none"; empty if the status lacks it. */
    uint64_t ttl_ms, grace_ms; /* Of the running session, or else as configured. */
    uint64_t configured_ttl_ms, configured_grace_ms;
    bool has_noprotect;
    /* Why the mount refuses locks to this process, or else why it has refused the latest caller. */
    char refusal[16];
    bool refuses_reader;
};

/* Parse the text of .holdfast/status. */
struct mount_jobs mount_jobs_parse(const char *status);

/* Return what happens to a job without the cluster, or NULL if unknown.  The caller frees it. */
char *mount_jobs_describe(const struct mount_jobs *j, const char *dir);

/* Return a warning if the running session predates the mount's options, or NULL.  The caller frees
 * it. */
char *mount_jobs_warning(const struct mount_jobs *j, const char *dir);

/* Return why the mount refuses locks to callers that it could not stop, or NULL if it does not.  The
 * caller frees the result.
 *
 * @ret_remedy: receives a static string, unless the result is NULL. */
char *mount_jobs_refusal(const struct mount_jobs *j, const char *dir, const char **ret_remedy);

#define MOUNT_JOBS_REMEDY                                                                          \
    "upgrade all nodes, which then extend the session.  For shorter times, stop the mount while "  \
    "it has no holders, and start it again"

#endif
