/* Passes a mount's descriptors to a new instance of mount.holdfast without unmounting.
 *
 * Either the supervisor (supervisor.h) executes the newly installed program, or systemd stores the
 * descriptors while it restarts the service (sd_listen_fds(3)). */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_LIVE_UPGRADE_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_LIVE_UPGRADE_H

#include "raftstore/options/config_file.h"

#include <stdint.h>

#define LIVE_UPGRADE_MOUNT "holdfast-mount" /* systemd's name for the /dev/fuse descriptor. */
#define LIVE_UPGRADE_STATE "holdfast-state" /* systemd's name for the saved state's memfd. */
/* systemd's name for the memfd with the configuration in use. */
#define LIVE_UPGRADE_CONFIG "holdfast-config"

/* How this program was invoked, so that the new version can be invoked in the same way. */
struct live_upgrade_call {
    char *program;   /* Absolute path of the executable; NULL if unknown. */
    char *directory; /* The initial working directory; NULL if unknown. */
    /* The initial working directory, kept open if the mount hides it; otherwise -1. */
    int directory_fd;
    struct buf config; /* The configuration file in use; empty if there is none. */
    char *const *argv; /* As passed to main(). */
    bool by_mount;     /* mount(8) started this program. */
};

/* The descriptors and flags inherited from the previous program. */
struct live_upgrade {
    int fuse_fd;     /* /dev/fuse; -1 if no mount was inherited. */
    int records_fd;  /* The memfd with the mount's saved state; -1: none. */
    int socket_fd;   /* The mount's listening socket; -1: none. */
    int config_fd;   /* The previous configuration, in a restart by systemd; otherwise -1. */
    bool by_program; /* The descriptors were inherited through exec, not from systemd. */
    bool is_check;   /* Only check that this version can resume the mount, then exit. */
    bool by_mount;   /* mount(8) started the previous program. */
    /* Socket to the running supervisor whose mount this process takes over; otherwise -1. */
    int predecessor_fd;
};

/* Find the descriptors that the previous program or systemd passed to this process, and unset the
 * environment variables that name them.  Call at the start of main(). */
void live_upgrade_take(struct live_upgrade *ret);

void live_upgrade_call_init(struct live_upgrade_call *c, char *const *argv, bool by_mount);
void live_upgrade_call_deinit(struct live_upgrade_call *c);

/* Remember the valid configuration in use, for a next process that finds the file invalid. */
void live_upgrade_call_set_config(struct live_upgrade_call *c, const struct config_file *config);

/* Keep the working directory open if it is at or below the absolute mount point `mount`.  Call
 * before changing directory. */
void live_upgrade_call_set_mount(struct live_upgrade_call *c, const char *mount);

/* Before a live upgrade, run the newly installed mount.holdfast in check mode, and return whether
 * it accepts the arguments and the mount's saved state.  That program logs any error.  The saved
 * state must not change during the call.
 *
 * @limit_ms: timeout of the check, capped at LIVE_UPGRADE_CHECK_MS. */
bool live_upgrade_check(const struct live_upgrade_call *c, int records_fd, uint64_t limit_ms);
#define LIVE_UPGRADE_CHECK_MS 3000u

/* Open a copy of the saved state, which the caller closes.  Return: 0, or a negative errno. */
struct records;
int live_upgrade_copy_records(int records_fd, struct records **ret);

/* In the new program: check that this version can read the saved state, without modifying it.
 *
 * Return: 0, or a negative errno after logging the error. */
int live_upgrade_check_records(int records_fd);

/* Replace this process with the installed program.  `socket_fd` may be -1.
 * Return: a negative errno; does not return on success. */
int live_upgrade_execute(const struct live_upgrade_call *c,
                         int fuse_fd,
                         int records_fd,
                         int socket_fd);

/* Add the mount's descriptors to systemd's descriptor store, or remove them.  They must be stored
 * only during a restart: otherwise processes would block on a dead mount while systemd waits for
 * them to exit.  A program that does not resume the mount must therefore remove them.
 *
 * Return: false, after logging an error, if systemd does not have them. */
bool live_upgrade_store(const struct live_upgrade_call *c, int fuse_fd, int records_fd);
void live_upgrade_unstore(void);

#endif
