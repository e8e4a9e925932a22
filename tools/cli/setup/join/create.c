/* `holdfast cluster create`: bootstraps a single-node cluster and prints join tokens for other
 * hosts. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/join/invite.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/setup.h"

#include "raftstore/tls/ca.h"

#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define DAYS 825

static bool is_empty(const char *dir)
{
    const struct dirent *entry;
    DIR *list = opendir(dir);
    bool empty = true;
    while (list != NULL && empty && (entry = readdir(list)) != NULL)
        empty = entry->d_name[0] == '.';
    if (list != NULL)
        (void)closedir(list);
    return empty;
}

/* Refuse to overwrite another setup's files.  If the CA exists, the files are from an earlier run
 * of this command. */
static int check_traces(void)
{
    if (access(HOST_CA_DIR "/node-1/tls.crt", F_OK) == 0 &&
        access(HOST_NODE_TLS "/tls.key", F_OK) < 0)
        return cli_fail(EXIT_REFUSED,
                        "this host's node was removed from the cluster that was created here.  To "
                        "create a new cluster, move the CA directory " HOST_CA_DIR " elsewhere");
    if (access(HOST_CA_DIR "/ca.key", F_OK) == 0)
        return EXIT_DONE;
    if (access(HOST_NODE_TLS "/tls.crt", F_OK) == 0)
        return cli_fail(EXIT_REFUSED,
                        "this host belongs to a cluster already: it has " HOST_NODE_TLS "/tls.crt");
    if (!is_empty(HOST_NODE_DATA))
        return cli_fail(EXIT_REFUSED, "node data already exists in " HOST_NODE_DATA
                                      ": move it elsewhere if it is no longer needed");
    return EXIT_DONE;
}

static int make_authority(uint64_t lifetime_ms)
{
    char *message = NULL;
    int code = host_make_dir(HOST_CA_DIR, 0700);
    if (code == EXIT_DONE && ca_create(HOST_CA_DIR, CA_ROOT_DAYS, &message) < 0)
        code = cli_fail(EXIT_CANT_WRITE, "%s", message);
    if (code == EXIT_DONE && lifetime_ms != 0) {
        char *text = xasprintf("%" PRIu64 "\n", lifetime_ms / 1000);
        code = cert_write(HOST_CA_DIR, CA_LIFETIME_FILE, text, 0644);
        free(text);
    }
    free(message);
    return code;
}

/* Create a key in `dir` and sign its certificate with the local CA. */
static int make_certificate(const char *kind, const char *name, const char *dir)
{
    struct buf request = BUF_INIT, crt = BUF_INIT, authority = BUF_INIT;
    struct identity identity;
    char *uri = xasprintf(IDENTITY_SCHEME "%s/%s", kind, name), *message = NULL;
    int code = EXIT_DONE;
    if (identity_parse(bytes_str(uri), &identity) < 0)
        code = cli_fail(EXIT_REFUSED,
                        "invalid host name '%s': use only letters, digits, '.' and '-'", name);
    if (code == EXIT_DONE)
        code = host_make_csr(dir, &request);
    if (code == EXIT_DONE &&
        ca_sign(HOST_CA_DIR, &identity, NULL, buf_bytes(&request), DAYS, &crt, &message) < 0)
        code = cli_fail(EXIT_REFUSED, "%s", message);
    if (code == EXIT_DONE && ca_read(HOST_CA_DIR, &authority, &message) < 0)
        code = cli_fail(EXIT_REFUSED, "%s", message);
    if (code == EXIT_DONE)
        code = host_write_tls(dir, buf_bytes(&crt), buf_bytes(&authority));
    buf_deinit(&request);
    buf_deinit(&crt);
    buf_deinit(&authority);
    free(message);
    free(uri);
    return code;
}

static int make_certificates(void)
{
    char host[256] = "";
    (void)gethostname(host, sizeof host - 1);
    char *root = xasprintf("root@%s", host);
    int code = make_certificate("node", "1", HOST_NODE_TLS);
    if (code == EXIT_DONE)
        code = make_certificate("mount", host, HOST_MOUNT_TLS);
    if (code == EXIT_DONE)
        code = make_certificate("client", root, HOST_ROOT_TLS);
    if (code == EXIT_DONE)
        code = host_identity_record(HOST_MOUNT_TLS);
    free(root);
    return code;
}

/* Create the CA, certificates and data.  node.conf is written last and marks the setup as complete.
 */
static int make_cluster(const struct cli_setup_options *opt)
{
    char *raft = NULL, *client = NULL, *member = NULL;
    int code = host_need_program("holdfastd");
    if (code == EXIT_DONE)
        code = host_need_user(HOST_NODE_USER);
    if (code == EXIT_DONE)
        code = check_traces();
    if (code == EXIT_DONE)
        code =
            host_addresses(opt->name, NULL, opt->port != 0 ? opt->port : HOST_PORT, &raft, &client);
    if (code == EXIT_DONE)
        code = make_authority(opt->cert_lifetime_ms);
    if (code == EXIT_DONE)
        code = make_certificates();
    if (code == EXIT_DONE)
        code = cert_authority_install();
    if (code == EXIT_DONE) {
        member = xasprintf("1=%s,%s", raft, client);
        const char *const members[] = {member, NULL};
        code = host_bootstrap(1, member);
        if (code == EXIT_DONE)
            code = host_write_node(1, members, false, false);
    }
    free(member);
    free(client);
    free(raft);
    return code;
}

/* Return true if an earlier run has succeeded.  A backup omits the invitations, so
 * the certificate of a second host counts too. */
static bool is_complete(void)
{
    glob_t mounts = {0};
    (void)glob(HOST_CA_DIR "/mount-*", 0, NULL, &mounts);
    bool has = mounts.gl_pathc > 1 || (access(HOST_MOUNT_CONF, F_OK) == 0 && host_is_mounted() &&
                                       access(HOST_CA_DIR "/invitations", F_OK) == 0);
    globfree(&mounts);
    return has;
}

static int invite(const struct cli *cli,
                  const struct cli_setup_options *opt,
                  const struct host_node *node,
                  json_t *ret_list)
{
    static const enum identity_kind kinds[] = {IDENTITY_NODE, IDENTITY_MOUNT};
    int code = EXIT_DONE;
    host_note_change();
    for (unsigned i = 0; i < 2 && code == EXIT_DONE; i++) {
        json_t *one = NULL;
        code = invite_make(opt, node, kinds[i], "", &one);
        if (code == EXIT_DONE && !cli->json)
            invite_print(one);
        if (code == EXIT_DONE)
            (void)json_array_append_new(ret_list, one);
    }
    return code == EXIT_DONE ? invite_serve() : code;
}

int cli_cluster_create(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct cli_setup_options *opt = &options->setup;
    struct host_node node = {0};
    (void)words;
    if (n != 1)
        return cli_fail(EXIT_USAGE,
                        "usage: holdfast cluster create [--name HOST] [--port N] [--for DURATION]");
    int code = host_need_root("cluster create");
    (void)umask(022); /* The services run as other users, and must read the new files. */
    if (code == EXIT_DONE)
        code = local_mount_need_idle();
    int rv = code == EXIT_DONE ? host_read_node(&node) : 0;
    host_watch_changes();
    if (code == EXIT_DONE && rv == 0 && join_is_removed_node())
        code = cli_fail(EXIT_REFUSED,
                        "cannot create a cluster: this host's node was removed from a cluster "
                        "that still runs.  Run 'holdfast cluster leave' first");
    if (code == EXIT_DONE && rv < 0 && !host_has_node_config()) {
        code = make_cluster(opt);
        rv = code == EXIT_DONE ? host_read_node(&node) : 0;
    }
    if (code == EXIT_DONE && (rv < 0 || node.id != 1 || access(HOST_CA_DIR "/ca.key", F_OK) < 0))
        code = cli_fail(EXIT_REFUSED,
                        "this host belongs to a cluster already: it has " HOST_NODE_CONF);
    if (code != EXIT_DONE) {
        host_node_deinit(&node);
        return code;
    }
    bool was_complete = is_complete();
    json_t *invitations = json_array();
    int mounted = EXIT_DONE; /* Other hosts can join even if this mount fails. */
    code = host_start_node(&node);
    if (code == EXIT_DONE)
        mounted = host_mount(node.clients);
    if (code == EXIT_DONE)
        code = cert_enable_renewal(cli);
    if (code == EXIT_DONE && !cli->json)
        (void)printf("The cluster is running, with this host as node %" PRIu64 ".%s\n", node.id,
                     mounted == EXIT_DONE ? "  Its locks are in " HOST_MOUNT_POINT "." : "");
    if (code == EXIT_DONE && !was_complete)
        code = invite(cli, opt, &node, invitations);
    else if (code == EXIT_DONE && !cli->json)
        (void)printf("To add a host, run 'holdfast cluster invite node', 'mount' or 'gateway'.\n");
    if (code == EXIT_DONE && cli->json)
        host_set_result(json_pack("{s:I, s:s, s:s, s:O}", "id", (json_int_t)node.id, "raft_address",
                                  node.raft, "client_address", node.client, "invitations",
                                  invitations));
    code = host_print_result(code);
    json_decref(invitations);
    host_node_deinit(&node);
    return code != EXIT_DONE ? code : mounted;
}
