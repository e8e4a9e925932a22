/* `holdfast backup restore`: starts a new one-node cluster on this host from a backup.
 *
 *     check the file, the host and that no old node runs --> confirm --> install a lost
 *     configuration --> create the data, waiting for old locks to expire --> check the old nodes
 *     again --> move the old data aside --> start
 *
 * The new cluster takes over (node_restore.h), so that an old node that returns stops.  An
 * interrupted restore starts over, unless its node already runs. */
#include "raftstore/base/json_set.h"
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/host/gateway.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/recovery/backup.h"
#include "tools/cli/setup/setup.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* In the data directory until the services have started.  It contains the backup's log index. */
#define UNFINISHED "restore-unfinished"

struct backup_restore {
    struct cli *cli;
    const struct cli_setup_options *opt;
    struct backup backup;
    struct host_node own;         /* Its id is 0 if this host's configuration is lost. */
    const struct host_node *node; /* `own`, which is newer, or else the node of the backup. */
    json_t *old_nodes;            /* Object whose keys are client addresses. */
    char index[32];
};

/* ---- Checks ---------------------------------------------------------------------------------- */

/* Return true if the backup knows the key or the CA of this host's node, or knows no keys. */
static bool is_same_cluster(const struct backup_restore *r)
{
    const json_t *rows = json_object_get(r->backup.state, "identities");
    char *trust = cert_read(r->own.tls, "ca.crt"),
         *previous = cert_read(HOST_CA_DIR, "previous.crt");
    char *pem = cert_read(r->own.tls, "tls.crt");
    struct certificate own;
    bool is_same =
        json_array_size(rows) == 0 || certificate_parse(pem, &own) < 0 || !own.is_private;
    for (size_t i = 0; i < json_array_size(rows) && !is_same; i++) {
        const char *crt = cert_string(json_array_get(rows, i), "certificate");
        is_same = strcmp(cert_string(json_array_get(rows, i), "key"), own.key) == 0 ||
                  certificate_issuer(crt, trust) >= 0 || certificate_issuer(crt, previous) >= 0;
    }
    free(pem);
    free(previous);
    free(trust);
    return is_same;
}

static int choose_node(struct backup_restore *r)
{
    struct tls_context *tls = NULL;
    char *message = NULL;
    if (host_read_node(&r->own) == 0 && tls_context_load(r->own.tls, &tls, &message) < 0)
        host_node_deinit(&r->own);
    tls_context_unref(tls);
    free(message);
    r->node = r->own.id != 0 ? &r->own : &r->backup.node;
    if (r->node->id == 0)
        return cli_fail(EXIT_REFUSED,
                        "cannot restore: the file is only a snapshot, and this host has no node "
                        "with certificates.  Put a node's " BACKUP_CONFIG_DIR " back, and retry");
    if (r->own.id == 0 && !host_has_address(&r->backup.node))
        return cli_fail(
            EXIT_REFUSED,
            "cannot restore: the backup is of the node at %s, which is not an address of this "
            "host.  Give this host that address, or restore on another former node",
            r->node->client);
    if (r->own.id == 0 || is_same_cluster(r))
        return host_need_standard_setup(r->node);
    char *leave = advice_leave();
    int code =
        cli_fail(EXIT_REFUSED,
                 "cannot restore: this host's node belongs to another cluster than the backup.  To "
                 "abandon this host's cluster, run this, and retry:" ADVICE_RUN "%s",
                 leave);
    free(leave);
    return code;
}

static void add_members(json_t *addresses, const json_t *state)
{
    const json_t *members = json_object_get(state, "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        json_set_bool(addresses, cert_string(json_array_get(members, i), "client"), true);
}

/* A node that accepts a connection runs, whether or not it would accept this host's certificate. */
static int need_no_old_node(const struct backup_restore *r)
{
    struct buf all = BUF_INIT;
    const char *address;
    json_t *value;
    json_object_foreach(r->old_nodes, address, value) {
        buf_printf(&all, "%s%s", all.size > 0 ? "," : "", address);
    }
    buf_add(&all, "", 1);
    char *running = probe_listeners((const char *)all.data);
    int code =
        running == NULL
            ? EXIT_DONE
            : cli_fail(EXIT_REFUSED,
                       "cannot restore: the old cluster still runs at %s, and could grant the same "
                       "locks.  To replace it with the backup, stop every node (%s) and retry",
                       running, advice_stop_other_node());
    free(running);
    buf_deinit(&all);
    return code;
}

/* The members may have changed since the backup, so this host's files count too. */
static int check_old_nodes(struct backup_restore *r)
{
    struct cert_client known;
    cert_client_init(&known, &(struct cli){0}, r->node->tls, NULL);
    r->old_nodes = json_incref(known.nodes);
    cert_client_deinit(&known);
    add_members(r->old_nodes, r->backup.state);
    json_t *old = join_node_runs(r->node) ? NULL : backup_inspect_data(HOST_NODE_DATA);
    add_members(r->old_nodes, old);
    json_decref(old);
    return need_no_old_node(r);
}

static int confirm(const struct backup_restore *r)
{
    (void)printf(
        "A new cluster will start here from the backup, with this host as node %" PRIu64 ".\n"
        "  - Later changes to leases and files are lost.\n"
        "  - Locks of flock, fcntl and 'holdfast run' are released.\n"
        "  - Later revocations and removals are undone, unless this host or a returning "
        "node knows them.\n"
        "  - Later changes to users are undone, unless this host knows them.\n"
        "  - Fencing tokens can decrease if there was a later restore or take-over, "
        "unless this host has its data.\n    Mounts and gateways may then need a restart.\n"
        "%s\n",
        r->node->id,
        r->own.id != 0 ? ""
                       : "  - Later CA rotations are undone.  To keep them, restore on a "
                         "surviving node instead.\n");
    return take_over_confirm(r->opt);
}

/* ---- Restore --------------------------------------------------------------------------------- */

/* Copy an unpacked file or directory into place.  Replaced files are kept as NAME.~N~. */
[[nodiscard]] static int install(const char *from, const char *to)
{
    /* Unlike -a, these options do not copy the SELinux labels of /tmp. */
    const char *const argv[] = {"cp", "-dpRT", "--backup=numbered", "--", from, to, NULL};
    AUTO_FREE char *parent = xstrdup(to);
    RETURN_IF_FAILED(host_make_dir(dirname(parent), 0755));
    if (access(from, F_OK) < 0 ||
        (host_run(argv) == 0 && host_run((const char *const[]){"sync", "-f", to, NULL}) == 0))
        return EXIT_DONE;
    return cli_fail(EXIT_CANT_WRITE, "cannot restore %s: fix the error above and retry", to);
}

[[nodiscard]] static int install_configuration(const struct backup *b)
{
    /* These files restrict access, so a surviving copy takes precedence. */
    const char *const kept[] = {HOST_NODE_TLS "/" CERTIFICATE_REVOKED_FILE, HOST_NODE_TLS "/ca.crl",
                                b->node.policy, NULL};
    const char *const paths[] = {BACKUP_CONFIG_DIR, HOST_NODE_OPTIONS, b->node.policy, NULL};
    char from[PATH_MAX], conf[PATH_MAX];
    for (unsigned i = 0; kept[i] != NULL; i++) {
        (void)snprintf(from, sizeof from, "%s/%s", b->dir, kept[i]);
        if (access(kept[i], F_OK) == 0 && unlink(from) < 0 && errno != ENOENT)
            return cli_fail(EXIT_CANT_WRITE, "cannot remove %s: %s", from, strerror(errno));
    }
    /* node.conf comes last, because it marks the configuration as complete. */
    (void)snprintf(from, sizeof from, "%s" HOST_NODE_CONF, b->dir);
    (void)snprintf(conf, sizeof conf, "%s/node.conf", b->dir);
    if (rename(from, conf) < 0 && errno != ENOENT)
        return cli_fail(EXIT_CANT_WRITE, "cannot rename %s: %s", from, strerror(errno));
    for (unsigned i = 0; paths[i] != NULL; i++) {
        (void)snprintf(from, sizeof from, "%s/%s", b->dir, paths[i]);
        if (paths[i] != b->node.policy || access(paths[i], F_OK) < 0)
            RETURN_IF_FAILED(install(from, paths[i]));
    }
    if (symlink("tls", HOST_ROOT_TLS) < 0 && errno != EEXIST)
        return cli_fail(EXIT_CANT_WRITE, "cannot create " HOST_ROOT_TLS ": %s", strerror(errno));
    return install(conf, HOST_NODE_CONF);
}

/* The restored registry omits the former members, whose certificates stay valid.  Copies in the CA
 * directory let `cert list` and `cert revoke` find them. */
static int record_former_members(const struct backup *b)
{
    const json_t *rows = json_object_get(b->state, "identities");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (strncmp(cert_string(row, "name"), "node/", strlen("node/")) == 0 &&
            access(HOST_CA_DIR, F_OK) == 0)
            RETURN_IF_FAILED(cert_record_one(cert_string(row, "certificate")));
    }
    return EXIT_DONE;
}

/* Stop the node, and build its new data next to the old. */
static int prepare_data(struct backup_restore *r)
{
    char wait[32];
    (void)snprintf(wait, sizeof wait, "%" PRIu64 "ms", r->opt->wait_ms);
    RETURN_IF_FAILED(host_stop_node(r->node)); /* Also keeps the node from starting at boot. */
    if (r->own.id == 0) {
        RETURN_IF_FAILED(backup_drop_unknown_owners(&r->backup));
        RETURN_IF_FAILED(install_configuration(&r->backup));
    }
    RETURN_IF_FAILED(record_former_members(&r->backup));
    if (host_data_swap_begun())
        RETURN_IF_FAILED(host_data_swap_keeping_old());
    RETURN_IF_FAILED(
        host_data_restore(r->node, r->backup.snapshot, r->opt->wait_given ? wait : NULL));
    return need_no_old_node(r);
}

static int replace_data(struct backup_restore *r)
{
    int code = prepare_data(r);
    if (code != EXIT_DONE) {
        (void)host_data_abort(); /* It prints its error, and a retry removes the leftover. */
        return code;
    }
    RETURN_IF_FAILED(host_data_swap_keeping_old());
    return cert_write(HOST_NODE_DATA, UNFINISHED, r->index, 0600);
}

/* Return true if a data directory is of the backup's cluster, and at least as new as the backup. */
static bool is_newer_data(const struct backup_restore *r, const char *dir)
{
    AUTO_FREE char *reverted = cert_read(dir, "reverted");
    AUTO_FREE char *diverged = cert_read(dir, "diverged");
    if (reverted != nullptr || diverged != nullptr) /* The data is known to lack entries. */
        return false;
    json_auto_t *old = backup_inspect_data(dir);
    json_auto_t *keys = json_object();
    const json_t *rows = json_object_get(r->backup.state, "identities");
    if (old == nullptr || cert_integer(old, "index") < cert_integer(r->backup.state, "index"))
        return false;
    for (size_t i = 0; i < json_array_size(rows); i++)
        json_set_bool(keys, cert_string(json_array_get(rows, i), "key"), true);
    (void)json_object_del(keys, "");
    rows = json_object_get(old, "identities");
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (json_object_get(keys, cert_string(json_array_get(rows, i), "key")) != nullptr)
            return true;
    return json_equal(json_object_get(old, "members"), json_object_get(r->backup.state, "members"));
}

/* `holdfastd --restore` makes the same check, but only after this command has changed the host. */
static int need_wait(const struct backup_restore *r)
{
    glob_t found = {};
    bool knows_wait = r->opt->wait_given;
    (void)glob(HOST_NODE_DATA "{,.*,/*}/meta.db", GLOB_BRACE, nullptr, &found);
    for (size_t i = 0; i < found.gl_pathc && !knows_wait; i++)
        knows_wait = is_newer_data(r, dirname(found.gl_pathv[i]));
    globfree(&found);
    return knows_wait ? EXIT_DONE
                      : cli_fail(EXIT_USAGE, "cannot restore: --wait is required, "
                                             "because " NODE_RESTORE_WAIT_ADVICE);
}

static int check_and_confirm(struct backup_restore *r)
{
    RETURN_IF_FAILED(check_old_nodes(r));
    RETURN_IF_FAILED(need_wait(r));
    if (r->own.id == 0)
        RETURN_IF_FAILED(backup_need_gnu_option("cp", "--backup=numbered", "coreutils"));
    return confirm(r);
}

[[nodiscard]] static int restore(struct backup_restore *r)
{
    RETURN_IF_FAILED(check_and_confirm(r));
    RETURN_IF_FAILED(host_make_data());
    int code, fd = open(HOST_NODE_DATA, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0)
        code = cli_fail(EXIT_REFUSED, "cannot lock " HOST_NODE_DATA ": another restore is running");
    else
        code = replace_data(r);
    if (fd >= 0)
        (void)close(fd);
    return code;
}

static int start_services(struct backup_restore *r)
{
    struct cli *cli = r->cli;
    const struct host_node *node = r->node;
    AUTO_FREE char *member = xasprintf("%" PRIu64 "=%s,%s", node->id, node->raft, node->client);
    RETURN_IF_FAILED(host_set_members(node->id, (const char *const[]){member, NULL}, false));
    free(cli->cluster);
    cli->cluster = xstrdup(node->client);
    cli->tls_dir = NULL;
    if (cert_has_expired(cli))
        RETURN_IF_FAILED(cert_renew(cli, &(struct cli_admin_options){.force = true}));
    RETURN_IF_FAILED(host_start_node(node));
    cli->tls_dir = node->tls;
    RETURN_IF_FAILED(cli_connect(cli, false));
    RETURN_IF_FAILED(cli_need_quorum(cli, "backup restore"));
    cli->tls_dir = NULL;
    if (access(HOST_MOUNT_CONF, F_OK) == 0) {
        host_mount_add_node(node->client);
        RETURN_IF_FAILED(host_mount(NULL, NULL));
    }
    if (access(HOST_GATEWAY_TLS, F_OK) == 0 && host_has_program("holdfast-gateway") &&
        getpwnam(HOST_GATEWAY_USER) != NULL)
        RETURN_IF_FAILED(host_start_gateway());
    return cert_enable_renewal(cli);
}

static void restore_deinit(struct backup_restore *r)
{
    r->cli->tls_dir = NULL; /* It may be borrowed from the node, which is freed next. */
    json_decref(r->old_nodes);
    host_node_deinit(&r->own);
    backup_close(&r->backup);
}

int cli_backup_restore(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    if (n != 2)
        return cli_fail(EXIT_USAGE,
                        "usage: holdfast backup restore FILE [--wait DURATION] [--yes]");
    AUTO(restore_deinit) struct backup_restore r = {.cli = cli, .opt = &options->setup};
    (void)umask(022); /* The services run as other users, and must read the new files. */
    RETURN_IF_FAILED(host_need_root("backup restore"));
    RETURN_IF_FAILED(host_need_user(HOST_NODE_USER));
    RETURN_IF_FAILED(backup_open(words[1], &r.backup));
    RETURN_IF_FAILED(choose_node(&r));
    (void)snprintf(r.index, sizeof r.index, "%lld\n", cert_integer(r.backup.state, "index"));
    AUTO_FREE char *unfinished = cert_read(HOST_NODE_DATA, UNFINISHED);
    if (unfinished != NULL && strcmp(unfinished, r.index) == 0 && join_node_runs(r.node))
        (void)printf(
            "An earlier attempt has restored the data.  Starting the remaining services.\n");
    else
        RETURN_IF_FAILED(restore(&r));
    RETURN_IF_FAILED(start_services(&r));
    (void)unlink(HOST_NODE_DATA "/" UNFINISHED);
    (void)printf(
        "The restore is complete, and locks can be acquired.\n\n"
        "On each other node, run as root:\n\n"
        "    holdfast cluster join %s\n\n"
        "A host that was reinstalled or has a newer CA needs a join token instead.\n"
        "For each node that does not return, run 'holdfast cert revoke node/ID'.\n"
        "Then check 'holdfast cert list' and 'holdfast user list', and take a new backup.\n",
        r.node->client);
    return EXIT_DONE;
}
