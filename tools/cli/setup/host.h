/* What `holdfast cluster create` and `join` make of a machine: files, a node, a mount, services.
 *
 * Nothing that somebody else has written is changed.  Each step can be repeated and then does what is missing, so
 * a machine that failed on the way goes on where it stopped. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_HOST_H
#define HOLDFAST_TOOLS_CLI_SETUP_HOST_H

#include "tools/cli/core/cli.h"
#include "tools/cli/core/paths.h"

/* Ports: those of nodes, of clients, and of machines that join, from the first one on. */
#define MACHINE_PORT         7000u
#define MACHINE_PORT_CLIENTS 100u
#define MACHINE_PORT_JOIN    101u
#define MACHINE_PORT_MAX     (65535u - MACHINE_PORT_JOIN)

/* ---- host.c: files, users and services ------------------------------------------------------ */

/* Is this root?  All that follows needs it.  Return: EXIT_DONE; else a sentence is printed, as below. */
int machine_need_root(const char *what);

/* Write a file, unless it is there with the same text.
 *
 * Return: EXIT_REFUSED: it has another text, or can't be written. */
int machine_write(const char *path, const char *text, size_t size, mode_t mode);

/* Make a directory and those above it, if they are missing. */
int machine_make_dir(const char *path, mode_t mode);

/* Ask for a certificate: with the key in DIR/tls.key, which is made with its directory, if need be.
 *
 * @ret_request: PEM, appended. */
int machine_request(const char *dir, struct buf *ret_request);

/* Put a certificate and its authority's (PEM) beside the key, and give the directory to its users: the node's to
 * the node, others to root alone. */
int machine_write_tls(const char *dir, struct bytes crt, struct bytes authority);

bool machine_has_systemd(void);

/* Start a service, now and at each boot. */
int machine_start_service(const char *name);

/* Run a program and wait for it; its output goes to standard error.  Return: its exit status; -1: none. */
int machine_run(const char *const *argv);

/* Is a program installed that is needed here? */
int machine_need_program(const char *name);

/* Is there the user that nodes run as? */
int machine_need_user(void);

/* For a child process: become a program, also one that only root has in its path. */
void machine_exec(const char *const *argv) __attribute__((noreturn));

/* ---- host_node.c ---------------------------------------------------------------------------- */

/* The node of this machine, as node.conf has it. */
struct machine_node {
    uint64_t id;
    char *raft, *client; /* Owned: its own addresses. */
    char *tls;           /* Owned. */
    char *policy;        /* Owned; NULL = it has none. */
    char *clients;       /* Owned: addresses of all members that it names, as for --cluster. */
    char *others;        /* Owned: the same without its own; NULL = it names no other. */
    bool standby;        /* It stays one until an operator promotes it. */
    bool is_elsewhere;   /* Its data is not in MACHINE_NODE_DATA. */
};

/* Return: 0; -ENOENT: there is none; -EINVAL: not one that this program can make out. */
int machine_read_node(struct machine_node *ret);
void machine_node_deinit(struct machine_node *node); /* Safe on all zero. */

/* Its addresses, from what the machine is called.
 *
 * @name: --name; NULL: its host name, if that has an address that others can reach; else that address.
 * @near: an address of this machine by which it reaches others; NULL = not known.
 * @ret_raft, @ret_client: owned by the caller. */
int machine_addresses(
    const char *name, const char *near, unsigned port, char **ret_raft, char **ret_client);

/* Write node.conf.  It says `join`: a node whose disk was lost does not found a second cluster.
 *
 * @members: ID=RAFT,CLIENT, its own among them; ended by NULL.
 * @has_policy: that in MACHINE_POLICY.
 * @standby: it gets no vote unasked. */
int machine_write_node(uint64_t id, const char *const *members, bool has_policy, bool standby);

#define MACHINE_MEMBERS_MAX 16u /* So many --member options a node takes. */

/* Change who the members are in node.conf, whoever wrote it; its other lines stay. */
int machine_set_members(const char *const *members, bool standby);

/* Options of the service win over node.conf.  Is this one ("--policy") among them? */
bool machine_has_option(const char *option);

/* Is it a service as `cluster create` and `join` make it, all by node.conf? */
int machine_need_plain(const struct machine_node *node);

/* Make the directory of its data. */
int machine_make_data(void);

/* Start it, now and at each boot; without systemd it must run already. */
int machine_start_node(const struct machine_node *node);

/* Stop it, also for later boots; without systemd it must have stopped. */
int machine_stop_node(const struct machine_node *node);

/* Run a program as the node's user, and wait for it.  It ends with this process at the latest.
 *
 * Return: its exit status; -1: none. */
int machine_run_as_node(const char *const *argv);

/* Make the data of a cluster of this one node: it is started, and stopped when it serves.
 *
 * @member: ID=RAFT,CLIENT. */
int machine_found(uint64_t id, const char *member);

/* ---- host_data.c ---------------------------------------------------------------------------- */

/* Move the data of a stopped node aside, for a node that begins anew.
 *
 * @ret_aside: the directory where it is now; owned. */
int machine_data_leave(char **ret_aside);

/* A take-over, in this order; the node is stopped.  Make the data of a new cluster from the present data, which
 * waits for the holders of old locks.  Put it into the present data's place.  Remove the latter.
 *
 * @wait: --restore-wait; NULL = as long as leases last. */
int machine_data_make(const struct machine_node *node, const char *wait);
int machine_data_change(void);
int machine_data_forget(void);

/* Instead of changing: remove the new data. */
int machine_data_give_up(void);

/* Was a take-over interrupted when the new data was complete?  Was that in its place by then? */
bool machine_data_is_changing(void);
bool machine_data_is_changed(void);

/* ---- host_mount.c --------------------------------------------------------------------------- */

/* Mount the locks on /locks, now and at each boot.
 *
 * @source: HOST:PORT,... of nodes. */
int machine_mount(const char *source);

/* A node came into the cluster: this machine's mount must find it after its next start, too. */
void machine_mount_learn(const char *client);

/* The same where the node changed over to another cluster: these are its nodes.
 *
 * @source: HOST:PORT,... */
void machine_mount_change(const char *source);

#endif
