/* Host setup for `holdfast cluster create` and `join`: files, node, mount and systemd services.
 *
 * Files written by the administrator are not overwritten.  Every step is idempotent, so an
 * interrupted setup resumes where it stopped.  Unless noted otherwise, functions return EXIT_DONE, or another
 * exit code after printing an error. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_HOST_H
#define HOLDFAST_TOOLS_CLI_SETUP_HOST_H

#include "tools/cli/core/cli.h"
#include "tools/cli/core/paths.h"

/* Default Raft port, and the offsets from it of the client port and the join port. */
#define HOST_PORT         7000u
#define HOST_PORT_CLIENTS 100u
#define HOST_PORT_JOIN    101u
#define HOST_PORT_MAX     (65535u - HOST_PORT_JOIN)

#define HOST_NODE_USER    "holdfastd"
#define HOST_GATEWAY_USER "holdfast-gateway"

/* ---- host.c: files, users and services ------------------------------------------------------- */

/* Fail unless the effective user is root.  @what: the subcommand, for the error message. */
int host_need_root(const char *what);

/* Create a file atomically, unless it already exists with the same contents.
 *
 * Return: EXIT_REFUSED if it exists with other contents; EXIT_CANT_WRITE if the write fails. */
[[nodiscard]] int host_write_file(const char *path, const char *text, size_t size, mode_t mode);

/* Write a configuration file.  An existing file is kept, and gets the options that it lacks. */
[[nodiscard]] int host_complete_config(const char *path, const char *text);

/* Create a directory and any missing parents. */
[[nodiscard]] int host_make_dir(const char *path, mode_t mode);

/* Create a certificate signing request for DIR/tls.key, creating the directory and key if needed.
 *
 * @ret_request: the PEM request is appended to this buffer. */
int host_make_csr(const char *dir, struct buf *ret_request);

/* Write a certificate and its CA certificate (both PEM) to `dir`, and restrict access: the node's
 * directory to root and the node's group, the gateway's to root and its group, any other to root. */
[[nodiscard]] int host_write_tls(const char *dir, struct bytes crt, struct bytes authority);

bool host_has_systemd(void);

/* Enable and start a systemd service. */
int host_start_service(const char *name);

/* Run a program with its stdout redirected to stderr, and wait for it.
 *
 * Return: its exit status; -1 if it could not be forked or was killed. */
int host_run(const char *const *argv);

/* Return the path of a program in $PATH or an sbin directory, or NULL.  The caller frees it. */
char *host_find_program(const char *name);
bool host_has_program(const char *name);
bool host_is_in_path(const char *name); /* Searches only $PATH. */

/* Fail unless the program is installed in $PATH or an sbin directory. */
int host_need_program(const char *name);

/* Fail unless the system user exists. */
int host_need_user(const char *name);

/* In a child process, execute a program from $PATH or an sbin directory.  Exits with 127 on
 * failure. */
[[noreturn]] void host_exec(const char *const *argv);

/* ---- host_changes.c -------------------------------------------------------------------------- */

/* Remember the host's files and services at the start of a command. */
void host_watch_changes(void);

/* Record a change that those do not show, such as one of the cluster. */
void host_note_change(void);

/* Keep a command's JSON result until its last step has run.  Takes ownership of `result`. */
void host_set_result(json_t *result);

/* Print that result, if any, with the field "changed". */
int host_print_result(void);

/* ---- host_identity.c: `dir` is HOST_MOUNT_TLS or HOST_GATEWAY_TLS ---------------------------- */

#define HOST_MACHINE_FILE "machine" /* Two lines: the host name and the machine ID at the join. */
/* The hardware addresses of the host's network interfaces at the join, one on each line. */
#define HOST_INTERFACES_FILE "interfaces"

[[nodiscard]] int host_identity_record(const char *dir);

/* Return false unless `dir` has a certificate from a CA that Holdfast created. */
bool host_identity_read(const char *dir, struct identity *ret);

/* Return true if several hosts use the certificate on purpose, each with host=:NAME. */
bool host_identity_is_shared(const char *dir);

/* Return true if the certificate was issued to another machine. */
bool host_identity_is_copy(const char *dir);

/* Remove the key, the certificates and their state, but not the directory. */
int host_identity_remove(const char *dir);

/* ---- host_node.c ----------------------------------------------------------------------------- */

/* This host's node, as configured in node.conf. */
struct host_node {
    uint64_t id;
    char *raft, *client; /* Owned: the node's Raft and client addresses. */
    char *tls;           /* Owned: certificate directory. */
    char *policy;        /* Owned: policy file; NULL = none. */
    char *clients;       /* Owned: comma-separated client addresses of all configured members. */
    /* Owned: comma-separated client addresses of the other members; NULL if there are none. */
    char *others;
    bool standby;      /* The node stays a standby until an operator promotes it. */
    bool is_elsewhere; /* The data directory is not HOST_NODE_DATA. */
    bool has_listen;   /* The node binds other addresses than it advertises. */
};

/* Read node.conf.  Return: 0, -ENOENT if it is missing, or -EINVAL if it is invalid or incomplete.
 */
int host_read_node(struct host_node *ret);
int host_read_node_file(const char *path, struct host_node *ret);
void host_node_deinit(struct host_node *node); /* Accepts a zeroed struct. */

/* Return true if node.conf defines a node, and does not only have options for a future one. */
bool host_has_node_config(void);

/* Return true if the node can listen on this host. */
bool host_has_address(const struct host_node *node);

/* Choose the node's Raft and client addresses.
 *
 * @name: --name; NULL = the host name if it resolves to a routable address, else an IP address.
 * @near: the local address of a connection to another host; NULL = unknown.
 * @ret_raft, @ret_client: freed by the caller. */
int host_addresses(
    const char *name, const char *near, unsigned port, char **ret_raft, char **ret_client);

/* Write node.conf.  It includes `join`, so that a node that loses its disk does not bootstrap a
 * second cluster.
 *
 * @members: NULL-terminated list of ID=RAFT,CLIENT, including this node.
 * @has_policy: use the policy in HOST_POLICY.
 * @standby: never promote the node automatically. */
[[nodiscard]] int
host_write_node(uint64_t id, const char *const *members, bool has_policy, bool standby);

#define HOST_MEMBERS_MAX LOCK_MEMBERS_MAX /* Maximum number of --member options of a node. */

/* Replace the id and the membership options in node.conf, even in a hand-written file.  Other lines
 * are kept. */
[[nodiscard]] int host_set_members(uint64_t id, const char *const *members, bool standby);

/* Return true if HOST_NODE_OPTIONS, which overrides node.conf, sets `option` (such as
 * "--policy"). */
bool host_has_option(const char *option);

/* Test, or fail unless, the node has the standard setup: configured by node.conf, with the default
 * data directory. */
bool host_has_standard_setup(const struct host_node *node);
int host_need_standard_setup(const struct host_node *node);

/* Create the node's data directory, owned by the node's user. */
[[nodiscard]] int host_make_data(void);

/* Enable and start the node's service.  Without systemd, fail unless the node is already running.
 */
int host_start_node(const struct host_node *node);

/* Disable and stop the node's service.  Without systemd, terminate the node's process, and fail if
 * a supervisor restarts it. */
[[nodiscard]] int host_stop_node(const struct host_node *node);

/* Run a program as the node's user and wait for it.
 *
 * Return: its exit status; -1 if it could not be forked or was killed. */
int host_run_as_node(const char *const *argv);

/* Bootstrap a single-node cluster: start the node, wait until it is ready, and stop it.
 *
 * @member: ID=RAFT,CLIENT. */
[[nodiscard]] int host_bootstrap(uint64_t id, const char *member);

/* ---- host_data.c ----------------------------------------------------------------------------- */

/* Create the data directory if it is missing, and fail unless its file system accepts a write. */
int host_data_need_writable(void);

/* Move a stopped node's data to a subdirectory, so that the node starts empty.
 *
 * @ret_aside: receives the path of the subdirectory, which the caller frees. */
[[nodiscard]] int host_data_move_aside(char **ret_aside);

/* The three steps of `cluster take-over`, called in order with the node stopped.  host_data_make()
 * creates the new cluster's data from the current data, which includes waiting for old locks to
 * expire.  host_data_swap() moves it into place, and host_data_remove_old() deletes the old data.
 *
 * @wait: value for --restore-wait; NULL = wait as long as leases last. */
[[nodiscard]] int host_data_make(const struct host_node *node, const char *wait);
[[nodiscard]] int host_data_swap(void);
int host_data_remove_old(void);

/* The corresponding steps of `backup restore`, which reads a snapshot and moves the old data aside. */
[[nodiscard]] int
host_data_restore(const struct host_node *node, const char *snapshot, const char *wait);
[[nodiscard]] int host_data_swap_keeping_old(void);

/* Abort `cluster take-over` by removing the data that was created for the new cluster. */
[[nodiscard]] int host_data_abort(void);

/* Detect an interrupted `cluster take-over`.  host_data_swap_begun() returns true once the new data
 * is complete, and host_data_swap_done() once it is also in place. */
bool host_data_swap_begun(void);
bool host_data_swap_done(void);

/* ---- host_mount.c ---------------------------------------------------------------------------- */

/* Mount Holdfast on /locks, now and, with systemd, at every boot.  An idle local mount is replaced.
 *
 * @source: comma-separated client addresses of the nodes.
 * @opt: --protect and --no-protect, or NULL.  Without either, the mount keeps its options.  If they
 * change, a running mount is mounted again, so it must be idle. */
int host_mount(const char *source, const struct cli_setup_options *opt);

/* Reject --protect together with --no-protect.  Return: an exit code. */
int host_mount_check_options(const struct cli_setup_options *opt);

/* Return true if the mount's line in /etc/fstab, or else its configuration, has `noprotect`. */
bool host_mount_is_unprotected(void);

/* Print whether and when the mount stops its jobs in an outage. */
void host_mount_print_protection(void);

bool host_is_mounted(void);

/* Unmount /locks and stop its service.  Fail without a change if the mount holds locks or is busy.
 *
 * @purpose: completes "cannot ..." in the error message. */
[[nodiscard]] int host_unmount_idle(const char *purpose);
int host_unmount_dir(const char *dir, const char *purpose); /* Any mount, without its service. */

/* Return true if the mount's configuration exists and has not been edited by hand. */
bool host_mount_config_is_generated(void);

/* Remove the mount's configuration, unless that was edited by hand. */
void host_mount_remove_config(void);

/* Fail if the administrator's own mount on /locks belongs, or may belong, to another cluster. */
int host_mount_check(const char *source);

/* Test whether the cluster at `source` lets a mount with the certificate directory `tls` start.
 *
 * Return: if the policy denies it, an owned message with the remedy; otherwise NULL. */
char *host_mount_denial(const char *source, const char *tls);

/* Add a new node's client address to the mount's configuration, unless that was edited by hand. */
void host_mount_add_node(const char *client);

/* Replace the node addresses in the mount's configuration, unless that was edited by hand.
 *
 * @source: comma-separated client addresses of the new cluster. */
void host_mount_set_nodes(const char *source);

/* ---- local_mount.c --------------------------------------------------------------------------- */

/* Fail if /locks is a local mount (source `local`) that local_mount_retire() cannot remove. */
[[nodiscard]] int local_mount_need_idle(void);

/* Unmount a local mount from /locks, and disable its line in /etc/fstab. */
[[nodiscard]] int local_mount_retire(void);

#endif
