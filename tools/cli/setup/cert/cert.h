/* Certificate renewal, listing and CA rotation for hosts that `cluster create` or `join` set up.
 *
 * The daemons only reload their files.  `holdfast cert renew` replaces the files with what it gets
 * from the nodes; raftstore/node/node_certificates.c describes the requests.  On a node's host it
 * also maintains the node's copy of the CA, and HOST_CA_DIR for `cluster invite` and `cert DIR`.
 *
 * Unless noted otherwise, an int result is EXIT_DONE, or another exit code after printing an error,
 * and the caller frees returned strings and JSON values. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_H

#include "tools/cli/setup/host/host.h"

#include "raftstore/tls/certificate.h"

#define CERT_AUTHORITY     HOST_NODE_TLS "/" CERTIFICATE_AUTHORITY_FILE
#define CERT_AUTHORITY_OLD CERT_AUTHORITY ".old" /* The CA of a cluster that the node has left. */
#define CERT_LOCK_FILE     "/etc/holdfast/.renew.lock"
#define CERT_DIRS_MAX      4u
#define CERT_INTERVAL_S    300 /* Longest time between two checks of the renewal service. */

/* ---- cert_files.c ---------------------------------------------------------------------------- */

int64_t cert_now_s(void);

/* Return the contents of DIR/NAME, or NULL if it cannot be read. */
char *cert_read(const char *dir, const char *name);
json_t *cert_read_json(const char *dir, const char *name);

/* Return a string field of a JSON object, or "", and an integer field, or 0. */
const char *cert_string(const json_t *o, const char *name);
json_int_t cert_integer(const json_t *o, const char *name);

/* Replace DIR/NAME atomically unless it has these contents.  An existing file keeps its owner and
 * mode, and a symbolic link is followed.  @mode: for a new file. */
[[nodiscard]] int cert_write(const char *dir, const char *name, const char *text, mode_t mode);

/* Find this host's certificate directories, the node's first, or only that of --tls.
 * Return: their number. */
unsigned cert_dirs(const struct cli *cli, const char *ret[CERT_DIRS_MAX]);

/* Lock this host's certificates, blocking if needed.  Calls may be nested.
 * Return: a descriptor for cert_unlock(). */
int cert_lock(void);
void cert_unlock(int fd);

/* Install the cluster's CAs as DIR/ca.crt, and remove the CRLs of other CAs. */
[[nodiscard]] int cert_write_trust(const char *dir, const char *trust);

/* Read or replace the node's copy of the CA.  Writing also updates HOST_CA_DIR. */
json_t *cert_authority_read(void);
[[nodiscard]] int cert_authority_write(const json_t *authority);

/* Give the node the CA in HOST_CA_DIR, unless the node has a CA or another CA issued its
 * certificate. */
[[nodiscard]] int cert_authority_install(void);

/* Return the directory in HOST_CA_DIR that records the certificate of `identity`. */
char *cert_record_dir(const struct identity *identity);

/* ---- cert_request.c -------------------------------------------------------------------------- */

/* Requests that are authenticated by one certificate directory. */
struct cert_client {
    struct cli *cli;
    const char *dir;
    json_t *nodes;       /* Object whose keys are the client addresses to contact. */
    json_t *unreachable; /* Borrowed object of addresses to skip; a timeout adds one. */
    char error[600];     /* Why the last request failed on a node. */
    int code;            /* The exit code for `error`. */
};

/* Collect the node addresses from this host's configuration and from the last renewal. */
void cert_client_init(struct cert_client *c, struct cli *cli, const char *dir, json_t *unreachable);
void cert_client_deinit(struct cert_client *c);

/* Add the members that the mount on /locks knows.  It follows a replacement of all nodes at once. */
void cert_client_ask_mount(struct cert_client *c);

/* Send a request concurrently to all nodes, or to the node at `only` unless that is NULL.  Members
 * that the responses name are added to c->nodes.
 * Return: an object that maps addresses to successful responses. */
json_t *
cert_request(struct cert_client *c, const char *only, const char *action, json_int_t generation);

/* Return the address of the response with the highest generation, or NULL if there is none. */
const char *cert_newest(json_t *responses);

/* ---- cert_renew.c ---------------------------------------------------------------------------- */

/* The installed generation and the last known members. */
#define CERT_STATE_FILE KNOWN_MEMBERS_FILE

/* Fetch CA changes, renew the certificates that are due, and report them to the nodes.  The caller
 * holds cert_lock(). */
int cert_refresh(struct cli *cli);

int cert_renew(struct cli *cli, const struct cli_admin_options *opt);

/* Finish `cluster create` or `join`: register with the nodes and enable the renewal service. */
int cert_enable_renewal(struct cli *cli);

/* ---- cert_list.c ----------------------------------------------------------------------------- */

/* Copy recently seen certificates to HOST_CA_DIR, so that this host does not give their names or
 * node IDs to joining hosts.  That directory is imported into the registry, so the caller removes
 * the unrecorded certificates from the "list" responses first. */
[[nodiscard]] int cert_record(json_t *responses);
[[nodiscard]] int cert_record_one(const char *pem);

int cert_list(struct cli *cli);

/* ---- cert_rotate.c --------------------------------------------------------------------------- */

int cert_rotate(struct cli *cli, const struct cli_admin_options *opt);

/* ---- cert_rejoin.c --------------------------------------------------------------------------- */

/* Return true if one of this host's certificates has expired. */
bool cert_has_expired(const struct cli *cli);

/* Return this host's certificates, for the field "certificates" of a join request. */
json_t *cert_rejoin_request(const struct cli *cli);

/* Respond to a join request that has the field "certificates", by renewing them.  The field
 * "moves" of the response is true if the host's node has to move to this cluster.
 *
 * @members: the cluster's members; NULL if the cluster is unreachable.
 * @rows: the result of identities_list(); NULL if the cluster has no registry.
 * @ret_log: receives key=value pairs that describe the outcome. */
json_t *cert_rejoin_respond(const json_t *request,
                            const json_t *members,
                            const json_t *rows,
                            char **ret_log);

/* Install the certificates of a response from cert_rejoin_respond().  The caller holds
 * cert_lock(). */
[[nodiscard]] int cert_rejoin_install(const json_t *response);

/* ---- cert_command.c -------------------------------------------------------------------------- */

/* `holdfast cert list`, `renew`, `revoke` and `rotate`. */
int cli_cert_verb(struct cli *cli, const struct cli_options *options, int n, char **words);

/* `holdfast cert DIR`: issues certificates with cli_cert(). */
int cli_cert_command(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
