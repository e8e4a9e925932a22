/* Internal interfaces of `holdfast dev`, which runs a temporary one-node cluster.
 *
 *     workspace.c     the temporary directories
 *     endpoints.c     the addresses of the node and the gateway
 *     programs.c      finds the daemons' executables
 *     service.c       starts and stops one daemon
 *     supervisor.c    a child process that owns the daemons
 *     environment.c   the variables that point clients at the cluster
 *     dev.c           main flow, and the user's command
 *
 * The supervisor runs in its own session and stops the cluster when its socket to the main process
 * closes.  The cluster is therefore removed even if SIGKILL hits the main process or its group. */
#ifndef HOLDFAST_TOOLS_CLI_DEV_DEV_H
#define HOLDFAST_TOOLS_CLI_DEV_DEV_H

#include "tools/cli/core/cli.h"

#include "raftstore/base/address.h"

#include <sys/types.h>

#define DEV_ADDRESS_BYTES 300 /* Fits the result of address_format(). */

/* ---- workspace.c ----------------------------------------------------------------------------- */

struct workspace {
    char *directory; /* Holds the node's data, the logs and the mount point. */
    /* Holds the mount's Unix socket.  Equal to `directory` unless that path is too long. */
    char *runtime;
    char *mount_point;
};

/* Create the directories.  Return: EXIT_DONE, or another exit code after printing an error. */
int workspace_create(struct workspace *w);
/* Detach any remaining mount and delete the directories, unless they are already gone. */
void workspace_remove(const struct workspace *w);
void workspace_deinit(struct workspace *w);

/* ---- endpoints.c ----------------------------------------------------------------------------- */

enum dev_endpoint { ENDPOINT_RAFT, ENDPOINT_CLIENT, ENDPOINT_GATEWAY, ENDPOINTS };

struct endpoints {
    char listen[ENDPOINTS][DEV_ADDRESS_BYTES];
    int reservations[ENDPOINTS]; /* Sockets that keep other processes off the ports, or -1. */
    struct address gateway;      /* The address at which local clients reach the gateway. */
    bool is_exposed;             /* The gateway also serves other hosts. */
};

/* Choose the addresses.  Call endpoints_deinit() even if this fails.
 *
 * @exposed: the value of --listen-unauthenticated, or NULL.
 * Return: EXIT_DONE, or another exit code after printing an error. */
int endpoints_init(struct endpoints *e, const char *exposed);
void endpoints_deinit(struct endpoints *e);

/* Return true if the gateway's /readyz reports that the cluster serves requests. */
bool endpoints_are_ready(const struct endpoints *e);

/* ---- programs.c ------------------------------------------------------------------------------ */

struct dev_program {
    const char *name;
    const char *build_directory; /* Relative to the root of a build tree. */
    const char *package;         /* The package that installs the program. */
};

/* Find a program, preferring the copy that was built or installed together with this one.
 *
 * Return: its path, which the caller frees, or NULL. */
char *dev_program_find(const struct dev_program *program);

/* ---- service.c ------------------------------------------------------------------------------- */

struct service {
    const struct dev_program *program;
    int stop_signal; /* Stops the daemon, also when the supervisor dies. */
    pid_t pid;       /* Also the process group; 0 if the daemon is not running. */
    int notify_fd;   /* Receives the daemon's readiness notification. */
    bool is_ready;
    char *log;     /* Path of the daemon's standard error. */
    char *failure; /* Why the daemon is not running; NULL if it has not failed. */
};

/* Start the daemon, or set s->failure.  @arguments: NULL-terminated, without the program name. */
void service_start(struct service *s, const struct workspace *w, const char *const *arguments);
/* Update s->is_ready and s->failure without blocking. */
void service_check(struct service *s);
/* Stop the daemon and its children, and wait for the daemon to exit. */
void service_stop(struct service *s);

/* ---- supervisor.c ---------------------------------------------------------------------------- */

/* One-byte messages from the supervisor to the main process. */
enum supervisor_report {
    SUPERVISOR_READY = 'r',
    SUPERVISOR_READY_MOUNTED = 'm',
    SUPERVISOR_FAILED = 'f', /* The supervisor has printed the cause. */
};

/* Fork the supervisor.  Shutting down the socket *ret_fd for writing stops the cluster.
 *
 * Return: the supervisor's PID, or a negative errno. */
pid_t supervisor_start(const struct workspace *w, const struct endpoints *e, int *ret_fd);

/* ---- environment.c --------------------------------------------------------------------------- */

/* Point this process's environment at the cluster.
 *
 * @mount_point: NULL if nothing is mounted.
 * Return: shell commands that make the same change; the caller frees them. */
char *environment_apply(const char *cluster, const char *url, const char *mount_point);

/* Remove all variables that would configure a daemon or connect it to another service. */
void environment_clear_for_daemon(void);

/* ---- The subcommand -------------------------------------------------------------------------- */

int cli_dev(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
