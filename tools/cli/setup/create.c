/* `holdfast cluster create`: bootstraps a single-node cluster and prints join tokens for other
 * hosts. */
#include "tools/cli/setup/invite.h"

#include "raftstore/tls/authority.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define DAYS    825
#define DAYS_CA 3650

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
    static const char *const traces[] = {MACHINE_NODE_CONF, MACHINE_NODE_TLS "/tls.crt"};
    if (access(MACHINE_AUTHORITY "/node-1/tls.crt", F_OK) == 0 &&
        access(MACHINE_NODE_TLS "/tls.key", F_OK) < 0)
        return cli_fail(EXIT_REFUSED,
                        "the cluster that was made here has lost this machine's node.  For another "
                        "cluster move its authority, " MACHINE_AUTHORITY ", away");
    if (access(MACHINE_AUTHORITY "/ca.key", F_OK) == 0)
        return EXIT_DONE;
    for (unsigned i = 0; i < sizeof traces / sizeof traces[0]; i++)
        if (access(traces[i], F_OK) == 0)
            return cli_fail(EXIT_REFUSED, "this machine belongs to a cluster already: it has %s",
                            traces[i]);
    if (!is_empty(MACHINE_NODE_DATA))
        return cli_fail(EXIT_REFUSED, "there is data of a node in " MACHINE_NODE_DATA
                                      ": move it away, if it is not needed any more");
    return EXIT_DONE;
}

static int make_authority(void)
{
    char *sentence = NULL;
    int code = machine_make_dir(MACHINE_AUTHORITY, 0700);
    if (code == EXIT_DONE && authority_create(MACHINE_AUTHORITY, DAYS_CA, &sentence) < 0)
        code = cli_fail(EXIT_CANT_WRITE, "%s", sentence);
    free(sentence);
    return code;
}

/* Create a key in `dir` and sign its certificate with the local CA. */
static int make_certificate(const char *kind, const char *name, const char *dir)
{
    struct buf request = BUF_INIT, crt = BUF_INIT, authority = BUF_INIT;
    struct identity identity;
    char *uri = xasprintf("holdfast:%s/%s", kind, name), *sentence = NULL;
    int code = EXIT_DONE;
    if (identity_parse(bytes_str(uri), &identity) < 0)
        code = cli_fail(EXIT_REFUSED,
                        "'%s' can't be the name of a machine here: give it one of letters, "
                        "digits, '.' and '-' ('hostnamectl hostname NAME')",
                        name);
    if (code == EXIT_DONE)
        code = machine_request(dir, &request);
    if (code == EXIT_DONE &&
        authority_sign(MACHINE_AUTHORITY, &identity, bytes_of(request.data, request.size), DAYS,
                       &crt, &sentence) < 0)
        code = cli_fail(EXIT_REFUSED, "%s", sentence);
    if (code == EXIT_DONE && authority_read(MACHINE_AUTHORITY, &authority, &sentence) < 0)
        code = cli_fail(EXIT_REFUSED, "%s", sentence);
    if (code == EXIT_DONE)
        code = machine_write_tls(dir, bytes_of(crt.data, crt.size),
                                 bytes_of(authority.data, authority.size));
    buf_deinit(&request);
    buf_deinit(&crt);
    buf_deinit(&authority);
    free(sentence);
    free(uri);
    return code;
}

static int make_certificates(void)
{
    char host[256] = "";
    (void)gethostname(host, sizeof host - 1);
    char *root = xasprintf("root@%s", host);
    int code = make_certificate("node", "1", MACHINE_NODE_TLS);
    if (code == EXIT_DONE)
        code = make_certificate("mount", host, MACHINE_MOUNT_TLS);
    if (code == EXIT_DONE)
        code = make_certificate("client", root, MACHINE_ROOT_TLS);
    free(root);
    return code;
}

/* Create the CA, certificates and data.  node.conf is written last and marks the setup as complete.
 */
static int make_cluster(const struct cli *cli)
{
    char *raft = NULL, *client = NULL, *member = NULL;
    int code = machine_need_program("holdfastd");
    if (code == EXIT_DONE)
        code = machine_need_user();
    if (code == EXIT_DONE)
        code = check_traces();
    if (code == EXIT_DONE)
        code = machine_addresses(cli->name, NULL, cli->port != 0 ? cli->port : MACHINE_PORT, &raft,
                                 &client);
    if (code == EXIT_DONE)
        code = make_authority();
    if (code == EXIT_DONE)
        code = make_certificates();
    if (code == EXIT_DONE) {
        member = xasprintf("1=%s,%s", raft, client);
        const char *const members[] = {member, NULL};
        code = machine_found(1, member);
        if (code == EXIT_DONE)
            code = machine_write_node(1, members, false, false);
    }
    free(member);
    free(client);
    free(raft);
    return code;
}

static int invite(const struct cli *cli, const struct machine_node *node, json_t *ret_list)
{
    static const enum identity_kind kinds[] = {IDENTITY_NODE, IDENTITY_MOUNT};
    int code = EXIT_DONE;
    for (unsigned i = 0; i < 2 && code == EXIT_DONE; i++) {
        json_t *one = NULL;
        code = invite_make(cli, node, kinds[i], &one);
        if (code == EXIT_DONE && !cli->json)
            invite_print(one);
        if (code == EXIT_DONE)
            (void)json_array_append_new(ret_list, one);
    }
    return code == EXIT_DONE ? invite_serve() : code;
}

int cli_cluster_create(struct cli *cli, int n, char **words)
{
    struct machine_node node = {0};
    (void)words;
    if (n != 1)
        return cli_fail(EXIT_USAGE, "cluster create [--name HOST] [--port N] [--for DURATION]");
    int code = machine_need_root("cluster create");
    int rv = code == EXIT_DONE ? machine_read_node(&node) : 0;
    if (code == EXIT_DONE && rv < 0) {
        code = make_cluster(cli);
        rv = code == EXIT_DONE ? machine_read_node(&node) : 0;
    }
    if (code == EXIT_DONE && (rv < 0 || access(MACHINE_AUTHORITY "/ca.key", F_OK) < 0))
        code = cli_fail(EXIT_REFUSED,
                        "this machine belongs to a cluster already: it has " MACHINE_NODE_CONF);
    if (code != EXIT_DONE) {
        machine_node_deinit(&node);
        return code;
    }
    json_t *invitations = json_array();
    int mounted = EXIT_DONE; /* Other hosts can join even if this mount fails. */
    code = machine_start_node(&node);
    if (code == EXIT_DONE)
        mounted = machine_mount(node.clients);
    if (code == EXIT_DONE && !cli->json)
        (void)printf("The cluster runs, with this machine as node %" PRIu64 ".%s\n", node.id,
                     mounted == EXIT_DONE ? "  Its locks are in " MACHINE_LOCKS "." : "");
    if (code == EXIT_DONE)
        code = invite(cli, &node, invitations);
    if (code == EXIT_DONE && cli->json)
        code = print_json(json_pack("{s:I, s:s, s:s, s:O}", "id", (json_int_t)node.id,
                                    "raft_address", node.raft, "client_address", node.client,
                                    "invitations", invitations));
    json_decref(invitations);
    machine_node_deinit(&node);
    return code != EXIT_DONE ? code : mounted;
}
