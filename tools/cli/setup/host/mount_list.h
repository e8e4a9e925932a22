/* Lists this host's Holdfast mounts: the active ones, and those in /etc/fstab or configured as services. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_MOUNT_LIST_H
#define HOLDFAST_TOOLS_CLI_SETUP_MOUNT_LIST_H

#include "tools/cli/setup/host/host.h"

#define MOUNT_LIST_MAX 64
/* These must match packaging/systemd. */
#define MOUNT_UNIT        "holdfast-mount@"
#define MOUNT_UNIT_FILES  "/etc/holdfast/mounts"
#define MOUNT_UNIT_SUFFIX ".conf"

struct listed_mount {
    char *dir, *source, *tls; /* Owned; `tls` is NULL if unknown. */
    char *unit;               /* Owned: NAME of holdfast-mount@NAME; NULL if not a service. */
    char *next_source;        /* Owned: node addresses for the next start; NULL if unknown. */
    bool is_mounted;
    bool is_in_fstab;         /* An fstab entry takes precedence over a service. */
    bool has_cluster_service; /* A service is configured to mount a cluster here. */
    bool has_invalid_file;    /* Set by `holdfast doctor`, if the service's file has errors. */
};

struct mount_list {
    struct listed_mount all[MOUNT_LIST_MAX];
    unsigned n;
};

/* Sends no request to any mount. */
void mount_list_read(struct mount_list *ret);
void listed_mount_deinit(struct listed_mount *m);
void mount_list_deinit(struct mount_list *list);

/* Run "systemctl VERB" for the mount's service.  Return: false if that fails, or without a service. */
bool mount_unit_control(const struct listed_mount *m, const char *verb);

/* ---- other_mounts.c: the mounts of this host's cluster, except /locks ---- */

/* List and unmount them.  Fail if one holds locks, is busy or would return from /etc/fstab.
 *
 * @purpose: completes "cannot ..." in the error message.
 * @ret: set also after a failure. */
[[nodiscard]] int other_mounts_stop(const char *purpose, struct mount_list *ret);

/* Start the services among them again if they were mounted, or disable them.  Both free the list. */
void other_mounts_restart(struct mount_list *list);
void other_mounts_disable(struct mount_list *list);

#endif
