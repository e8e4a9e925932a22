/* A mount's descriptors, from one program to the next: when the keeper (supervisor.h) executes the program that was installed
 * meanwhile, and when systemd keeps them while it restarts the service (sd_listen_fds(3)). */
#ifndef HOLDFAST_FS_SUPERVISOR_LIVE_UPGRADE_H
#define HOLDFAST_FS_SUPERVISOR_LIVE_UPGRADE_H

#include <stdbool.h>
#include <stdint.h>

#define HANDOVER_MOUNT "holdfast-mount" /* Names for systemd: of /dev/fuse, */
#define HANDOVER_STATE "holdfast-state" /* and of the records (fs/state/record.h). */

/* How this program was called, so that another one can be called so. */
struct handover_call {
    char *program;     /* Absolute; NULL: unknown. */
    char *directory;   /* Where it was called; NULL: unknown. */
    int directory_fd;  /* The same, where its name leads into the mount; else -1. */
    char *const *argv; /* As main() got it. */
    bool by_mount;     /* mount_call() */
};

/* What came from the program before. */
struct handover {
    int fuse_fd;        /* -1: there is no mount to go on with. */
    int records_fd;     /* -1: none. */
    int socket_fd;      /* The mount's listening socket; -1: none. */
    bool by_program;    /* It has executed us; else systemd has them from it. */
    bool is_check;      /* Only say whether we could go on with them. */
    bool by_mount;      /* mount_call() was true for the program before. */
    int predecessor_fd; /* To the one that runs still (mount_takeover.h); -1: none. */
};

/* At the start of main(); takes it out of the environment. */
void handover_take(struct handover *ret);

void handover_call_init(struct handover_call *c, char *const *argv, bool by_mount);
void handover_call_deinit(struct handover_call *c);

/* @mount: where it will be mounted, absolute.  We are where the program was called. */
void handover_call_set_mount(struct handover_call *c, const char *mount);

/* Can the program that is installed now go on with this call and these records, which nobody changes meanwhile?  It says in
 * the log what is wrong.
 *
 * @limit_ms: so long it has to answer, and no longer than HANDOVER_CHECK_MS. */
bool handover_check(const struct handover_call *c, int records_fd, uint64_t limit_ms);
#define HANDOVER_CHECK_MS 3000u

/* In that program, where handover.is_check: could it go on with these records?  They stay as they are.
 *
 * Return: 0; negative errno, and the log says what is wrong. */
int handover_judge(int records_fd);

/* Become that program.  @socket_fd: -1: none.  Return: only if that fails; negative errno. */
int handover_execute(const struct handover_call *c, int fuse_fd, int records_fd, int socket_fd);

/* systemd has the descriptors while it restarts us, and no longer: programs that end because the mount has died would wait
 * for it, and systemd for them.  So who does not go on with them must say so. */
void handover_store(int fuse_fd, int records_fd);
void handover_unstore(void);

#endif
