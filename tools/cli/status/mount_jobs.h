/* Describes whether and when a mount stops its jobs, for `holdfast status` and `holdfast doctor`. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_MOUNT_JOBS_H
#define HOLDFAST_TOOLS_CLI_STATUS_MOUNT_JOBS_H

#include <stdint.h>

struct mount_jobs {
    char lost[16]; /* A signal name, "freeze" or "none"; empty if the status lacks it. */
    uint64_t ttl_ms, grace_ms; /* Of the running session, or else as configured. */
    uint64_t configured_ttl_ms, configured_grace_ms;
};

/* Parse the text of .holdfast/status. */
struct mount_jobs mount_jobs_parse(const char *status);

/* Return what happens to a job without the cluster, or NULL if unknown.  The caller frees it. */
char *mount_jobs_describe(const struct mount_jobs *j, const char *dir);

/* Return a warning if the running session predates the mount's options, or NULL.  The caller frees
 * it. */
char *mount_jobs_warning(const struct mount_jobs *j, const char *dir);

#define MOUNT_JOBS_REMEDY "when the mount has no holders, stop it and start it again"

#endif
